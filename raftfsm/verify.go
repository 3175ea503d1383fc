package raftfsm

import (
	"fmt"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Verify reads all rows of a table and checks that they agree with each other
// and with the hash in the state: that of the keys and of the requests that
// were carried out. For what it takes, see keyspace.Verify.
func Verify(rows storage.Reader, state storage.State) error {
	keys, err := hashOfKeys(rows, state)
	if err != nil {
		return err
	}
	return keyspace.Verify(rows, keys)
}

// Audit is a storage.Audit. For how it differs from Verify, see keyspace.Audit.
func Audit(rows storage.Reader, state storage.State) (storage.Auditor, error) {
	keys, err := hashOfKeys(rows, state)
	if err != nil {
		return nil, err
	}
	return keyspace.NewAudit(rows, keys), nil
}

// hashOfKeys checks the state machine's own rows, and gives the hash of the state without them.
func hashOfKeys(rows storage.Reader, state storage.State) (keys storage.Hash, err error) {
	keys = state.Hash
	rows.Ascend([]byte{systemRow}, []byte{systemRow + 1}, func(key, value []byte) bool {
		if len(key) != len(historyRow([16]byte{})) || key[1] != repeatRow {
			err = fmt.Errorf("row %q is none of the state machine's", key)
			return false
		}
		if err = new(history).decode(value); err != nil {
			err = fmt.Errorf("row %q: %w", key, err)
			return false
		}
		keys = keys.Sub(storage.RowHash(key, value))
		return true
	})
	return keys, err
}
