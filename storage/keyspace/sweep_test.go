package keyspace_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
)

// A sweep reads all that it removes, and nobody else writes meanwhile. Who has written the values has announced that
// much work, or he would write faster than they are taken away.
func TestLargeValuesCountForManyInASweep(t *testing.T) {
	const values, each = 5, 11
	large, hash := make([]byte, (each-1)*8<<10), b("hash")
	expireField := func(tx *keyspace.Tx, name []byte, at int64) error {
		_, err := tx.HExpire(hash, [][]byte{name}, func(int64) (int64, bool) { return at, true })
		return err
	}
	for way, write := range map[string]func(tx *keyspace.Tx, name []byte, at int64) error{
		"a key": func(tx *keyspace.Tx, name []byte, at int64) error { return tx.SetEx(name, large, at) },
		"a key that grows": func(tx *keyspace.Tx, name []byte, at int64) error {
			return errors.Join(tx.SetEx(name, b("v"), at), tx.SetEx(name, large, at))
		},
		"a key that is renewed and written anew": func(tx *keyspace.Tx, name []byte, at int64) error {
			return errors.Join(tx.SetEx(name, large, at-2), tx.SetEx(name, large, at), tx.SetKeepTTL(name, large))
		},
		"a key that is written anew with a time": func(tx *keyspace.Tx, name []byte, at int64) error {
			return errors.Join(tx.Set(name, large), tx.SetEx(name, large, at))
		},
		"a field that grows and is written anew": func(tx *keyspace.Tx, name []byte, at int64) error {
			err := errors.Join(tx.HSetEx(hash, [][]byte{name, large[:20<<10]}, at-1), tx.HSetEx(hash, [][]byte{name, large}, at))
			_, again := tx.HSetKeepTTL(hash, [][]byte{name, large})
			return errors.Join(err, again)
		},
		"a field that is written anew with a time": func(tx *keyspace.Tx, name []byte, at int64) error {
			_, err := tx.HSet(hash, name, large)
			return errors.Join(err, tx.HSetEx(hash, [][]byte{name, large}, at))
		},
		"a field": func(tx *keyspace.Tx, name []byte, at int64) error { return tx.HSetEx(hash, [][]byte{name, large}, at) },
		"a field that is given its time later": func(tx *keyspace.Tx, name []byte, at int64) error {
			_, err := tx.HSet(hash, name, large)
			return errors.Join(err, expireField(tx, name, at))
		},
	} {
		t.Run(way, func(t *testing.T) {
			s := &keyspacetest.State{Now: 1000}
			must(t, s, func(tx *keyspace.Tx) error {
				_, err := tx.HSet(hash, b("stays"), large)
				for i := range values {
					err = errors.Join(err, write(tx, fmt.Append(nil, i), int64(2000+i)))
				}
				if tx.Timed() != values*each {
					t.Errorf("%d are announced, want %d", tx.Timed(), values*each)
				}
				return err
			})
			s.Now = 3000
			var done []int
			for _, limit := range []int{1, each + 1, each, 100, 100} {
				must(t, s, func(tx *keyspace.Tx) error { done = append(done, tx.Sweep(limit)); return nil })
			}
			if want := []int{each, 2 * each, each, each, 0}; !slices.Equal(done, want) {
				t.Errorf("the sweeps did %v, want %v", done, want)
			}
			if err := s.Verify(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestACopyOfLargeFieldsAnnouncesTheirSweep(t *testing.T) {
	s := &keyspacetest.State{Now: 1000}
	must(t, s, func(tx *keyspace.Tx) error {
		_, err := tx.HSet(b("hash"), b("stays"), b("v"))
		return errors.Join(err, tx.HSetEx(b("hash"), [][]byte{b("large"), make([]byte, 80<<10)}, 2000))
	})
	must(t, s, func(tx *keyspace.Tx) error {
		err := tx.Copy(b("hash"), 0, b("copy"))
		if tx.Timed() != 11 {
			t.Errorf("%d are announced, want 11", tx.Timed())
		}
		return err
	})
}
