package keyspace_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
)

// What expires is what nobody has used for long.
func TestASweepWaitsForTheDiskOnceForManyRows(t *testing.T) {
	const each = 500
	s := &keyspacetest.State{Now: 1000}
	err := s.Write(func(tx *keyspace.Tx) error {
		_, err := tx.HSet(b("hash"), b("stays"), b("v"))
		for i := range each {
			name := fmt.Append(nil, i)
			err = errors.Join(err, tx.SetEx(name, name, 2000), tx.HSetEx(b("hash"), [][]byte{name, name}, 2000))
		}
		return err
	})
	cold := s.Rows.OnDisk(1)
	done := keyspace.NewWriter(cold, 3000, s.Index+1, &s.Hash).Sweep(10 * each)
	if err := errors.Join(err, s.Verify()); err != nil || done != 2*each || cold.Waits > done/20 {
		t.Errorf("%d keys and fields are removed, with %d waits; %v", done, cold.Waits, err)
	}
}

// SPOP takes the same members on nodes whose program draws no numbers early.
func TestNumbersThatAreDrawnEarlyAreTheSame(t *testing.T) {
	tx := keyspace.NewReader(new(keyspacetest.Rows).OnDisk(1), 0)
	for _, n := range []int64{0, 1, 2, 64, 100} {
		plain, early := rand.New(rand.NewPCG(1, 2)), tx.Drawing(b("absent"), 1000, n, rand.New(rand.NewPCG(1, 2)))
		for i := range 300 {
			if plain.Uint64() != early.Uint64() {
				t.Fatalf("for %d elements, number %d is another", n, i)
			}
		}
	}
}

// weighed rows count the bytes that are looked up.
type weighed struct {
	*keyspacetest.ColdRows
	bytes int
}

func (w *weighed) Get(key []byte) ([]byte, bool) {
	value, ok := w.ColdRows.Get(key)
	w.bytes += len(value)
	return value, ok
}

// As by a transaction of thousands of "ZADD string no-number member".
func TestALongStringIsNotReadForEachMemberThatIsWantedOfIt(t *testing.T) {
	const size = 1 << 20
	s := &keyspacetest.State{}
	if err := s.Write(func(tx *keyspace.Tx) error { return tx.Set(b("string"), make([]byte, size)) }); err != nil {
		t.Fatal(err)
	}
	rows := &weighed{ColdRows: s.Rows.OnDisk(1)}
	tx := keyspace.NewWriter(rows, 0, s.Index+1, &s.Hash)
	for range 100 {
		tx.Load([]keyspace.Wanted{{Key: b("string"), Elements: [][]byte{b("member")}}})
	}
	if rows.bytes > 2*size {
		t.Errorf("it was read %d times", rows.bytes/size)
	}
}
