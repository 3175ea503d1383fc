package keyspace_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
)

// loseAndMend takes ranges of rows away, and says why they do not come back. It leaves the state as it was.
func loseAndMend(s *keyspacetest.State, spare storage.Reader, lost ...storage.Range) error {
	s.Rows.Mark()
	defer s.Rows.Rollback()
	for _, key := range rowKeys(s) {
		if storage.Ranges(lost).Has(key) {
			s.Rows.Delete(key)
		}
	}
	lacking, err := keyspace.Mend(&s.Rows, spare, lost)
	if err != nil {
		return err
	}
	for _, r := range lacking {
		s.Rows.Insert(r.Key, r.Value)
	}
	return s.Verify()
}

func rowKeys(s *keyspacetest.State) (keys [][]byte) {
	s.Rows.Ascend(nil, nil, func(k, _ []byte) bool { keys = append(keys, k); return true })
	return keys
}

func prefixed(prefix string) storage.Range {
	return storage.Range{From: b(prefix), To: storage.EndOf(b(prefix))}
}

func TestAnyRowsComeBackFromABackupThatHasThem(t *testing.T) {
	t.Parallel()
	s, backup := variety(t), variety(t)
	s.Rows.Collect()
	keys := append(rowKeys(s), nil)
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var lost []storage.Range
		for at := rng.IntN(100); at < len(keys)-1; at += 1 + rng.IntN(200) {
			from := keys[at]
			at = min(at+1+rng.IntN(100), len(keys)-1)
			lost = append(lost, storage.Range{From: from, To: keys[at]})
		}
		if err := loseAndMend(s, &backup.Rows, lost...); err != nil {
			t.Fatalf("%q: %v", lost, err)
		}
	}
	if err := loseAndMend(s, &backup.Rows, storage.Range{}); err != nil {
		t.Errorf("all rows: %v", err)
	}
}

func TestWhatATableHasTwiceNeedsNoBackup(t *testing.T) {
	t.Parallel()
	s := variety(t)
	keys := rowKeys(s)
	zset := string(keys[len(keys)-1][:9])
	for _, half := range []string{"0", "1"} {
		if err := loseAndMend(s, nil, prefixed("k"), prefixed("t"), prefixed("w"), prefixed(zset+half)); err != nil {
			t.Error(err)
		}
	}
	if got, want := fmt.Sprint(loseAndMend(s, nil, prefixed(zset))), `rows are missing of "zset90" (database 0)`; got != want {
		t.Errorf("both halves: %s", got)
	}
}

func TestABackupBringsBackNothingThatHasChangedSince(t *testing.T) {
	t.Parallel()
	s, backup := variety(t), variety(t)
	err := s.Write(func(tx *keyspace.Tx) error {
		tx.Delete(b("list3"))
		_, _, err1 := tx.LPop(b("list90"), true, 5)
		_, _, err2 := tx.LPop(b("list90"), false, 5)
		_, err3 := tx.HSet(b("hash90"), b("m7"), b("later"))
		tx.Delete(b("set3"))
		return errors.Join(err1, err2, err3, tx.Set(b("string"), b("later")))
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		lost []storage.Range
		want string
	}{
		"a list that has become shorter": {[]storage.Range{prefixed("l")}, "<nil>"},
		"keys around deleted ones":       {[]storage.Range{prefixed("m\x00hash3"), prefixed("m\x00list3"), prefixed("m\x00set")}, "<nil>"},
		"a field with another value":     {[]storage.Range{prefixed("h")}, `rows are missing of "hash90" (database 0)`},
		"a key with another value":       {[]storage.Range{prefixed("m\x00string")}, `rows are missing of "string" (database 0)`},
	} {
		if got := fmt.Sprint(loseAndMend(s, &backup.Rows, c.lost...)); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
