package keyspace_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
)

// coldRows count how often the disk would be waited for if each row had a page of its own.
type coldRows struct {
	*keyspacetest.Rows
	inMemory map[string]bool
	waits    int
}

func (c *coldRows) Cold() bool { return true }

func (c *coldRows) Load(keys [][]byte) {
	c.waits++
	for _, key := range keys {
		c.inMemory[string(key)] = true
	}
}

func (c *coldRows) Get(key []byte) ([]byte, bool) {
	if !c.inMemory[string(key)] {
		c.Load([][]byte{key})
	}
	return c.Rows.Get(key)
}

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
	cold := &coldRows{Rows: &s.Rows, inMemory: map[string]bool{}}
	done := keyspace.NewWriter(cold, 3000, s.Index+1, &s.Hash).Sweep(10 * each)
	if err := errors.Join(err, s.Verify()); err != nil || done != 2*each || cold.waits > done/20 {
		t.Errorf("%d keys and fields are removed, with %d waits; %v", done, cold.waits, err)
	}
}
