package keyspace_test

import (
	"bytes"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
	"github.com/parlorchat/parlor/testdata/long"
)

// variety has a key of each type, small and large.
func variety(t testing.TB) *keyspacetest.State {
	s := &keyspacetest.State{Now: 1000}
	err := s.Write(func(tx *keyspace.Tx) error {
		for _, n := range []int{3, 90} {
			name := func(kind string) []byte { return fmt.Appendf(nil, "%s%d", kind, n) }
			var members, pairs [][]byte
			var scored []keyspace.Scored
			for i := range n {
				m := fmt.Appendf(nil, "m%d", i)
				members, pairs = append(members, m), append(pairs, m, m)
				scored = append(scored, keyspace.Scored{Member: m, Score: float64(i)})
			}
			_, err1 := tx.HSetAll(name("hash"), pairs)
			err2 := tx.HSetEx(name("timed"), pairs, 5000)
			_, err3 := tx.SAddAll(name("set"), members)
			_, err4 := tx.ZAddAll(name("zset"), scored)
			_, err5 := tx.LPush(name("list"), false, members)
			for _, err := range []error{err1, err2, err3, err4, err5} {
				if err != nil {
					return err
				}
			}
		}
		if err := tx.SetEx(b("string"), b("value"), 9000); err != nil {
			return err
		}
		for i := range 3 {
			if err := tx.XAdd(b("stream"), keyspace.StreamID{Ms: uint64(i + 1)}, [][]byte{b("f"), b("v")}); err != nil {
				return err
			}
		}
		if _, err := tx.XGroupCreate(b("stream"), b("group"), keyspace.StreamID{}, 0); err != nil {
			return err
		}
		g, err := tx.XGroup(b("stream"), b("group"))
		if err != nil {
			return err
		}
		if _, err := g.Join(b("consumer")); err != nil {
			return err
		}
		g.Give(keyspace.Pending{ID: keyspace.StreamID{Ms: 1}, Consumer: b("consumer"), Delivered: 1, Count: 1})
		g.Close()
		tx.Select(3)
		if err := tx.Set(b("gone"), b("v")); err != nil {
			return err
		}
		tx.Flush()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Verify(); err != nil {
		t.Fatal(err)
	}
	return s
}

// What a row of garbage names is removed without another look: half the number
// of a room would name all rooms.
func TestVerifyFindsGarbageWithoutAWholeName(t *testing.T) {
	for _, key := range []string{"g", "g\x00\x00\x01", "r", "r\xf1\x01"} {
		s := variety(t)
		s.Rows.Set(b(key), b("m"))
		if err := s.Verify(); err == nil || !strings.Contains(err.Error(), fmt.Sprintf("row %q names no", key)) {
			t.Errorf("a row %q: %v", key, err)
		}
	}
}

func TestVerifyFindsRowsOfAnotherTypeThanTheirKeys(t *testing.T) {
	s := variety(t)
	s.Rows.Collect()
	var member []byte
	s.Rows.Ascend(b("e"), b("f"), func(k, _ []byte) bool { member = bytes.Clone(k); return false })
	for _, kind := range b("hfzxlb") {
		s.Rows.Mark()
		s.Rows.Set(append([]byte{kind}, member[1:]...), nil)
		if err := s.Verify(); err == nil || !strings.Contains(err.Error(), "belongs to no key") {
			t.Errorf("a set has a row %q: %v", kind, err)
		}
		s.Rows.Rollback()
	}
}

// Whatever row is lost, has another value, or stands under another key as well.
func TestVerifyAndAuditMissNoRow(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := variety(t)
	s.Rows.Collect() // nobody cares about garbage
	var rows []storage.Row
	s.Rows.Ascend(nil, nil, func(k, v []byte) bool {
		rows = append(rows, storage.Row{Key: k, Value: v})
		return true
	})
	for _, r := range rows {
		longer := func(b []byte) []byte { return append(slices.Clip(b), 1) }
		elsewhere := slices.Clone(r.Key)
		elsewhere[1] ^= 0x40 // another room, or object
		for what, damage := range map[string]func(){
			"lost":                      func() { s.Rows.Delete(r.Key) },
			"longer":                    func() { s.Rows.Set(r.Key, longer(r.Value)) },
			"under another name":        func() { s.Rows.Delete(r.Key); s.Rows.Set(longer(r.Key), r.Value) },
			"under another name, too":   func() { s.Rows.Set(longer(r.Key), r.Value) },
			"with another owner, again": func() { s.Rows.Set(elsewhere, r.Value) },
		} {
			s.Rows.Mark()
			if damage(); s.Verify() == nil || s.Audit() == nil {
				t.Errorf("row %q is %s, and nothing is found", r.Key, what)
			}
			s.Rows.Rollback()
		}
	}
}

func TestVerifyNamesTheKeyThatAnIndexLacks(t *testing.T) {
	s := variety(t)
	s.Rows.Ascend([]byte{'t'}, nil, func(k, _ []byte) bool {
		if !bytes.HasSuffix(k, b("string")) {
			return true
		}
		s.Rows.Delete(k)
		return false
	})
	if err := s.Verify(); err == nil || !strings.Contains(err.Error(), `key "string": not in the expiry index`) {
		t.Error(err)
	}
}

// effort counts what is asked of rows.
type effort struct {
	storage.Reader
	lookUps, bytes int
}

func (e *effort) Get(key []byte) ([]byte, bool) {
	e.lookUps++
	return e.Reader.Get(key)
}

func (e *effort) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	e.Reader.Ascend(from, to, func(k, v []byte) bool {
		e.bytes += len(k) + len(v)
		return fn(k, v)
	})
}

// Where a table is larger than memory, each look-up waits for the disk, and what is read twice comes from it twice.
func TestVerifyReadsInOrderAndOnce(t *testing.T) {
	s := &keyspacetest.State{Now: 1000}
	err := s.Write(func(tx *keyspace.Tx) (err error) {
		for i := 0; i < 10_000 && err == nil; i++ {
			name := fmt.Appendf(nil, "%0200d", i)
			_, err = tx.ZAddAll(b("zset"), []keyspace.Scored{{Member: name, Score: float64(i)}})
			err = errors.Join(err, tx.SetEx(name, name, 9000))
		}
		return err
	})
	all, used := &effort{Reader: &s.Rows}, &effort{Reader: &s.Rows}
	all.Ascend(nil, nil, func(_, _ []byte) bool { return true })
	if err := errors.Join(err, keyspace.Verify(used, s.Hash)); err != nil {
		t.Fatal(err)
	}
	if used.lookUps > 0 || used.bytes > all.bytes*11/10 {
		t.Errorf("%d look-ups, and %d bytes read of %d", used.lookUps, used.bytes, all.bytes)
	}
	for _, beside := range []string{"z\xff", "m\x7f"} { // behind what is leapt over
		s.Rows.Mark()
		s.Rows.Set(b(beside+"12345678"), b("v"))
		if s.Verify() == nil {
			t.Errorf("a row that begins with %q is not found", beside)
		}
		s.Rows.Rollback()
	}
}

// Rows that a disk or somebody changed are found by Verify, which neither
// panics over them nor takes memory that they only promise.
func FuzzVerify(f *testing.F) {
	var keys [][]byte
	variety(f).Rows.Ascend(nil, nil, func(k, v []byte) bool {
		keys = append(keys, append([]byte{}, k...))
		if n := len(keys) - 1; n%40 == 0 || k[0] == 'x' || k[0] == 'm' {
			for _, part := range []int{len(v), len(v) / 2, min(len(v), 1), 0} {
				f.Add(uint16(n), append([]byte{}, k...), append([]byte{}, v[:part]...), false)
			}
			f.Add(uint16(n), append([]byte{}, k[:len(k)/2]...), append([]byte{}, v...), true)
		}
		return true
	})
	f.Fuzz(func(t *testing.T, n uint16, key, value []byte, remove bool) {
		s := variety(t)
		if remove {
			s.Rows.Delete(keys[int(n)%len(keys)])
		}
		if len(key) > 0 && len(key) <= storage.MaxKey {
			s.Rows.Set(key, value)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_ = s.Verify()
		runtime.ReadMemStats(&after)
		if got, most := after.TotalAlloc-before.TotalAlloc, uint64(2<<20+200*len(value)); got > most {
			t.Fatalf("a row of %d bytes took %d bytes of memory", len(value), got)
		}
	})
}
