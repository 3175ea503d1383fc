package raftfsm

import (
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage"
)

// LogBeside is the log of a member that runs, beside its table.
//
// raft 1.7.3 removes the whole log once it has installed a snapshot, and goes on
// as if it still had what came after the snapshot's end (hashicorp/raft#697): it
// stands for election with entries that it lacks, takes further ones behind the
// hole, or panics. So the process ends instead of removing them. At the next
// start Reconcile keeps what continues the table, and removes what contradicts
// it. The transport passes on no snapshot that the log continues.
type LogBeside struct {
	*LogStore
	db     *storage.DB
	stable raft.StableStore
}

// NewLogBeside wraps the log for raft. stable is what keeps that log's term and vote, without StableStore.
func NewLogBeside(logs *LogStore, db *storage.DB, stable raft.StableStore) LogBeside {
	return LogBeside{logs, db, stable}
}

// DeleteRange implements raft.LogStore. A checkpoint of this member's own makes
// nothing above it superfluous, and a leader overwrites nothing below it: a
// range on both sides of it is the log before a snapshot.
func (l LogBeside) DeleteRange(first, last uint64) error {
	if _, at := l.db.Checkpointed(); first <= at.Index && at.Index < last {
		return l.check("installing a snapshot", fmt.Errorf(
			"the log goes on to entry %d, the snapshot ends at %d: start this node again, it will bring them in line", last, at.Index))
	}
	return l.LogStore.DeleteRange(first, last)
}

// A log that was empty goes on from the table's last entry, which it does not have. To send a follower
// its first entry, raft must name that one's term, and the table tells it only until the next checkpoint.
// So it is noted in the stable store, with the term of the first entry. That ties the note to this log, whichever
// program has written it since: entries of the same index and term follow the same entry (raft's Log Matching).
const (
	keyOrigin    = "parlor-origin"
	originFormat = "entry %d of term %d, then term %d"
)

// StoreLog implements raft.LogStore.
func (l LogBeside) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (l LogBeside) StoreLogs(entries []*raft.Log) error {
	last, err := l.inner.LastIndex() // an append does not queue with readers
	if err != nil {
		return l.check("reading the log's last index", err)
	}
	if last == 0 && len(entries) > 0 {
		_, at := l.db.Checkpointed()
		note := fmt.Appendf(nil, originFormat, at.Index, at.Term, entries[0].Term)
		if err := l.stable.Set([]byte(keyOrigin), note); err != nil {
			return l.check("noting where the log begins", err)
		}
	}
	return l.LogStore.StoreLogs(entries)
}

// Origin gives the term of an entry, if it is the last one of the table that the log goes on from.
// It is not known once the entry behind it has been cut away.
func (l LogBeside) Origin(index uint64) (term uint64, ok bool) {
	err := l.read(func() error {
		note, err := l.stable.Get([]byte(keyOrigin))
		if err != nil {
			return l.check("reading where the log begins", err)
		}
		var noted, then uint64
		var first raft.Log
		_, err = fmt.Sscanf(string(note), originFormat, &noted, &term, &then)
		ok = err == nil && noted == index && l.getChecked(index+1, &first) == nil && first.Term == then
		return nil
	})
	return term, ok && err == nil
}
