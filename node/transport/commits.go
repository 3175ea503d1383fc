package transport

import "github.com/hashicorp/raft"

// raft tells followers what is committed with the next entries, or after
// CommitTimeout if none follow, and a follower's clients wait for that: 5 to 10 ms if
// it is 5 ms, at which an idle group sends 130 empty appends a second to each
// follower. So they are told here, when the member says.
//
// What is sent is what raft would send then: an append without entries, after
// the last entry that the follower has taken from this leader in this term.
// That entry is in both logs, and so is all before it. The commit index in it
// is never above that entry: what the follower's log has behind
// it another leader may have written. So whenever it arrives, late or
// after others, it says nothing wrong: in another term it is refused, and a
// commit index that is not news changes nothing. A leader that has lost its
// office unawares only repeats what was true.

// Commit has the followers hear that an entry is committed, given by its
// index and its term. It must be this member's state machine that says so,
// and no entry after it should be on its way, which would say it for free.
func (t *Transport) Commit(index, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committed = position{index, term}
	for id, f := range t.peers {
		t.tell(id, f)
	}
}

// tell sends news to a follower, if there are any; the caller holds mu.
// Entries of the term in which this leader filled the follower's log are its
// own, and what is committed by one of them is committed in that log.
func (t *Transport) tell(id raft.ServerID, f *follower) {
	if f.telling || f.base.Term != t.committed.term {
		return
	}
	index := min(t.committed.index, f.matched.index)
	if index <= f.told {
		return
	}
	f.told, f.telling = index, true
	args := f.base
	args.PrevLogEntry, args.PrevLogTerm = f.matched.index, f.matched.term
	args.LeaderCommitIndex = index
	target := f.target
	t.beside(func() { t.send(id, target, f, &args) })
}

// send does not look at the answer: if it was lost, raft says it again after
// Timing.Commit, and a newer term shows in the next heartbeat.
func (t *Transport) send(id raft.ServerID, target raft.ServerAddress, f *follower, args *raft.AppendEntriesRequest) {
	var resp raft.AppendEntriesResponse
	_ = t.Wire.AppendEntries(id, target, args, &resp)
	t.mu.Lock()
	defer t.mu.Unlock()
	f.telling = false
	if t.peers[id] == f {
		t.tell(id, f)
	}
}
