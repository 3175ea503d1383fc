package transport

import (
	"runtime"

	"github.com/hashicorp/raft"
)

// raft 1.7.3 sends an entry to the followers when the leader's own disk has it,
// so that a write waits for two disks, one after the other. Here the entry goes
// to followers that are in step while the leader's disk still writes it (section
// 10.2.1 of Ongaro's dissertation), and when raft comes to send it, it is told
// what became of that.
//
// What is sent is what raft would send a moment later: the entry's place and
// term are settled before it is stored. raft itself still counts this member
// only when its disk has the entry, and a follower only when raft has been told
// that the follower has it, so nothing is committed any sooner than on a majority
// of disks. A leader that dies before its own disk has an entry which others
// have is a member like any other that lacks it; it never leads again in that
// term, so no other entry will have that place and term.
//
// A change of the membership does not go ahead. If it took the other one's vote in a group of two, and the
// leader died without it, neither could be elected: the one has no vote, the other the shorter log.
// Nor does the first entry of a term, which not all may have yet (learners.go).
//
// The answer that raft gets may be as old as this member's append took. raft's lease
// takes it for one of now; reads ask standing.go, which knows when each request was
// sent.

// AheadLimit is how many entries a follower is sent of which raft has not
// asked yet: a member that raft sends nothing any more is soon left alone.
const AheadLimit = 8

// standpoint is what raft itself knows.
type standpoint interface {
	CurrentTerm() uint64
	CommitIndex() uint64
	State() raft.RaftState
	LeaderWithID() (raft.ServerAddress, raft.ServerID)
	GetConfiguration() raft.ConfigurationFuture
}

// Begin has entries sent ahead, and heartbeats taken, from now on.
func (t *Transport) Begin(r standpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.raft = r
}

// standpoint is nil before Begin.
func (t *Transport) standpoint() standpoint {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.raft
}

// Ahead is told of entries that are about to be stored, by who stores them. He keeps his
// processor of the runtime while the disk writes, and if no other is free, those who send
// would begin when it is done. So they come first.
func (t *Transport) Ahead(entries []*raft.Log) {
	if t.queueAhead(entries) {
		runtime.Gosched()
	}
}

// queueAhead says whether it has woken anybody to send the entries. Whether they are
// this leader's own is known by the term of the last: a successor may bring him back some
// of his own, together with later ones.
func (t *Transport) queueAhead(entries []*raft.Log) (woken bool) {
	first, last := entries[0], entries[len(entries)-1]
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.raft == nil || bearsOnElections(first) { // such an entry comes alone
		return false
	}
	for id, f := range t.peers {
		if f.base.Term != last.Term || f.end+1 != first.Index || last.Index-f.claimed > AheadLimit {
			continue
		}
		f.queue = append(f.queue, entries...)
		f.end = last.Index
		if !f.appending {
			f.appending, woken = true, true
			t.beside(func() { t.sendAhead(id, f) })
		}
	}
	return woken
}

// InStep says whether a follower is sent what this member stores next while the disk
// still writes it: raft has heard that it has all up to last.
func (t *Transport) InStep(id raft.ServerID, last uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.peers[id]
	return f != nil && f.claimed == last && f.end == last
}

// sendAhead sends a follower what waits for it, until nothing does or
// something goes wrong, which raft will find out for itself.
func (t *Transport) sendAhead(id raft.ServerID, f *follower) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(f.queue) > 0 {
		if f.queue[0].Index != f.matched.index+1 { // a snapshot has overtaken them; raft's receiver would store them behind it
			f.queue, f.end = nil, 0
			break
		}
		args := f.base
		args.PrevLogEntry, args.PrevLogTerm = f.matched.index, f.matched.term
		args.Entries, f.queue = f.queue, nil
		args.LeaderCommitIndex = min(t.committedIn(args.Term), args.Entries[len(args.Entries)-1].Index)
		t.mu.Unlock()
		taken, _ := t.exchange(id, f, &args, new(raft.AppendEntriesResponse))
		t.mu.Lock()
		if !taken {
			f.queue, f.end = nil, 0
		}
		f.moved.Broadcast()
	}
	f.appending = false
	f.moved.Broadcast()
}

// committedIn gives what is committed, if it is this member that has led since
// a term began; 0: unknown. In a later term it could be the word of another
// leader, on another log than the follower's.
func (t *Transport) committedIn(term uint64) uint64 {
	index := t.raft.CommitIndex()
	if t.raft.CurrentTerm() != term {
		return 0
	}
	return index
}

// claim waits for what goes to a follower ahead of raft, and says whether the
// follower has what raft is about to send it. If not, the caller is the only
// one to send it entries until it calls release.
func (t *Transport) claim(f *follower, args *raft.AppendEntriesRequest) (has bool) {
	last := args.Entries[len(args.Entries)-1].Index
	t.mu.Lock()
	defer t.mu.Unlock()
	for {
		if args.PrevLogEntry == f.claimed && last <= f.matched.index {
			f.claimed = last
			return true
		}
		if !f.appending {
			f.appending = true
			if args.PrevLogEntry < f.claimed { // raft goes back: the follower has not what it said
				f.matched = position{}
			}
			f.queue, f.end = nil, last
			return false
		}
		f.moved.Wait()
	}
}

// release ends what claim has begun. taken says whether the follower has taken
// the entries, of which last is the last.
func (t *Transport) release(id raft.ServerID, f *follower, taken bool, last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if taken {
		f.claimed = last
	} else {
		f.queue, f.end = nil, 0
	}
	if len(f.queue) > 0 {
		t.beside(func() { t.sendAhead(id, f) })
		return
	}
	f.appending = false
	f.moved.Broadcast()
}
