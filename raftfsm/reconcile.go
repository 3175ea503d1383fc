package raftfsm

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage"
)

// ErrTableOld: the table lacks entries that the log does not have any more.
var ErrTableOld = errors.New("entries between table and log are missing")

// ErrUncompared: the entry at which the log meets the table cannot be read. Nothing was changed.
var ErrUncompared = errors.New("log and table cannot be compared")

// CheckReach looks whether log and table still reach to where they have been:
// files may be gone, or older ones in their place. Such a member has forgotten
// what it has acknowledged, and raft and Reconcile would take it for one that lags.
// known is an entry that the member has had by what it keeps elsewhere.
//
// A log may end below the table only if that came from another member: raft empties
// the log then, and may be interrupted.
func CheckReach(db *storage.DB, log interface {
	raft.LogStore
	raft.StableStore
}, known uint64) error {
	last, err := log.LastIndex()
	if err != nil {
		return fmt.Errorf("looking where the log ends: %w", err)
	}
	had := db.Logged()
	if _, at := db.Checkpointed(); at.Index < known {
		had = max(had, known)
	}
	if last < had {
		return fmt.Errorf("%w: it ends at entry %d, and this member has had entry %d", ErrLogDamaged, last, had)
	}
	if last == 0 {
		return nil
	}
	var l raft.Log
	if err := log.GetLog(last, &l); err != nil {
		return fmt.Errorf("reading log entry %d: %w", last, err)
	}
	term, err := log.GetUint64(KeyTerm)
	if err == nil && term < l.Term {
		err = fmt.Errorf("%w: entry %d is of term %d, and the file %s knows of term %d only", ErrLogDamaged, last, l.Term, metaFile, term)
	}
	return err
}

// Reconcile makes the log fit the table. It must be called before raft is
// started.
//
// A node that crashes after a snapshot was installed and before raft reset
// its log has a log that ends below the table, or one that contradicts it;
// raft would never get another entry into such a log. The table is right:
// what it holds is committed. Nothing committed can be in a log that ends
// below it, or in one that has an entry of another term where the table ends,
// or of an earlier term above that: it went on from a restore which the group has not taken.
//
// Any other log that begins above the table's end lacks entries that the table needs:
// that is ErrTableOld.
func Reconcile(db *storage.DB, logs raft.LogStore) error {
	_, at := db.Checkpointed()
	first, err := logs.FirstIndex()
	if err != nil {
		return fmt.Errorf("comparing log and table: %w", err)
	}
	last, err := logs.LastIndex()
	if err != nil {
		return fmt.Errorf("comparing log and table: %w", err)
	}
	if useless, err := Superseded(logs, first, last, at); !useless {
		return err
	}
	if err := logs.DeleteRange(first, last); err != nil {
		return fmt.Errorf("removing log entries %d to %d, which the table at %d has overtaken: %w", first, last, at.Index, err)
	}
	return nil
}

// Superseded says whether Reconcile removes a log with these bounds beside a table of that checkpoint. Its errors are the same.
func Superseded(logs raft.LogStore, first, last uint64, at storage.Meta) (bool, error) {
	if last == 0 || last < at.Index {
		return last > 0, nil
	}
	var l raft.Log
	switch err := logs.GetLog(max(first, at.Index), &l); {
	case err == nil && (l.Term < at.Term || l.Term > at.Term && l.Index == at.Index):
		return true, nil
	case first > at.Index+1:
		return false, errors.Join(fmt.Errorf("%w: the log begins at entry %d, the table ends at %d", ErrTableOld, first, at.Index), err)
	case err != nil:
		return false, fmt.Errorf("%w: %w", ErrUncompared, err)
	}
	return false, nil
}
