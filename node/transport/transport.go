// Package transport carries raft's requests between the members of a group, over the
// connections of package link.
//
// raft's own transport sends them, and wire.go receives them. Around these is what raft 1.7.3 does not do, or
// not well: heartbeats change nothing beside its loop (heartbeats.go), entries go out while this member's disk still writes them (ahead.go),
// followers hear at once what is committed (commits.go), but no faster than they can carry it out
// (receive.go), connections that have ended cost nothing (anew.go), nor do members that were away (away.go),
// slow lines (renewed.go) and long ones (longer.go), a leader knows until when it has led for sure (standing.go), a follower that has
// the table from which the log begins needs no other (origin.go), one that has nothing in common with the leader is brought back (astray.go),
// requests may come twice (already.go), and any majority elects a leader (votes.go, learners.go). Package simulation tries all of that together.
package transport

import (
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Transport is what raft sends its requests by. It passes them on to a Wire, and
// does besides what each file of this package is about.
type Transport struct {
	Wire
	member Member

	Standing standing

	ending sync.Once
	ended  chan struct{} // closed by Close

	receiving sync.Once
	received  chan raft.RPC                   // capacity 1: news and their request wake raft once
	beats     chan *raft.AppendEntriesRequest // capacity 1: a heartbeat that was answered, for raft
	arriving  atomic.Pointer[arriving]

	made         time.Time
	heard        atomic.Int64 // when a leader last was, as a time.Duration since made
	beaten       atomic.Int64 // when a heartbeat last went into beats, likewise
	leaderCommit atomic.Uint64

	work chan func() // for goroutines that have nothing to do: beside

	mu        sync.Mutex
	raft      standpoint // nil before Begin
	peers     map[raft.ServerID]*follower
	committed position // the last that is worth telling
}

// Member is what a Transport asks of the member that it works for.
type Member struct {
	// MayStand says whether the member may stand for election now, and Meet is called before
	// another one is asked for its vote. An error of either keeps the request from being sent.
	MayStand func() error
	Meet     func(id raft.ServerID) error
	// Overtake has the leader of a term write a checkpoint in it, beyond the end of a follower's
	// log if that can be reached, and remove the first entry of its own. It says whether
	// that was done; it may take seconds.
	Overtake func(term, end uint64) bool
	// Installed is told of a snapshot that raft has taken over, before the sender is.
	Installed func(index, term uint64)
	// Checkpoint is the last entry of the table on the member's disk.
	Checkpoint func() (index, term uint64)
	// Origin gives the term of an entry, if it is the last one of the table that the member's log goes on from.
	Origin func(index uint64) (term uint64, ok bool)
	// Following gives entries of the member's log that come right after some which are about to be sent, and may go with them.
	Following func(sent []*raft.Log) []*raft.Log
	// Takes is the last entry that the member's state machine may be given now, while it follows. It is
	// called for each append, by one goroutine.
	Takes func() uint64
	// Applied receives when the state machine has come further.
	Applied <-chan struct{}
	// Silence is longer than the time between two heartbeats, and shorter than that until an election.
	Silence time.Duration
	// Absence is after how long without a word a leader counts as gone: raft's HeartbeatTimeout.
	Absence time.Duration
}

// position is an entry of the log.
type position struct{ index, term uint64 }

// lastOf is the last entry that a follower has in common with the leader when it has taken a request.
func lastOf(args *raft.AppendEntriesRequest) position {
	if n := len(args.Entries); n > 0 {
		return position{args.Entries[n-1].Index, args.Entries[n-1].Term}
	}
	return position{args.PrevLogEntry, args.PrevLogTerm}
}

// follower is what this leader knows of another member's log, in one term.
type follower struct {
	base    raft.AppendEntriesRequest // without entries, as of its last append
	target  raft.ServerAddress
	matched position // its last entry that is known to be this leader's
	told    uint64   // commit index that it was sent, or is being sent
	telling bool

	sounding, soundAgain bool // a heartbeat of Sound is on its way; another one is to follow

	snapshot position // the last entry of the last snapshot that it was sent, or is being sent
	away     bool     // a request has failed, and it has not answered since

	conflict conflict

	// What goes to it ahead of raft, and what raft knows of it: ahead.go.
	claimed   uint64      // the last entry that raft was told it has
	end       uint64      // the last entry that it has, or is sent, or that waits; 0: it is not in step
	queue     []*raft.Log // entries that wait
	appending bool        // entries are on their way to it
	moved     *sync.Cond  // on Transport.mu: claimed, matched or appending is another
}

// New makes a member's Transport over w.
func New(m Member, w Wire) *Transport {
	return &Transport{
		Wire: w, member: m, peers: map[raft.ServerID]*follower{}, made: time.Now(),
		received: make(chan raft.RPC, 1), beats: make(chan *raft.AppendEntriesRequest, 1),
		work: make(chan func()), ended: make(chan struct{}),
	}
}

// Close is part of raft.WithClose.
func (t *Transport) Close() error {
	t.ending.Do(func() { close(t.ended) })
	return t.Wire.Close()
}

func (t *Transport) hasEnded() bool {
	select {
	case <-t.ended:
		return true
	default:
		return false
	}
}

// AppendEntries is part of raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if t.awaitWithheld(id, args); t.isDeposed(args.Term) {
		*resp = raft.AppendEntriesResponse{Term: args.Term + 1}
		return nil
	}
	if args.PrevLogEntry == 0 && len(args.Entries) == 0 { // a heartbeat
		_, err := t.ask(id, target, args, resp)
		return err
	}
	if hasStandIn(args) {
		return errStandIn
	}
	f := t.follower(id, target, args.RPCHeader, args.Term)
	if t.turnsAway(&f.conflict, args, resp) {
		return nil
	}
	if err := t.append(id, f, args, resp); err != nil {
		return t.onceBack(id, target, f, err)
	}
	f.conflict.note(args, resp)
	return nil
}

// append sends a request of raft's, unless its entries have gone ahead.
func (t *Transport) append(id raft.ServerID, f *follower, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(args.Entries) == 0 {
		_, err := t.exchange(id, f, args, resp)
		return err
	}
	last := args.Entries[len(args.Entries)-1].Index
	if t.claim(f, args) {
		*resp = raft.AppendEntriesResponse{RPCHeader: args.RPCHeader, Term: args.Term, LastLog: last, Success: true}
		return nil
	}
	taken, err := t.deliver(id, f, t.longer(id, f, args), resp)
	t.release(id, f, taken, last)
	return err
}

// InstallSnapshot is part of raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if t.isDeposed(args.Term) {
		*resp = raft.InstallSnapshotResponse{Term: args.Term + 1}
		return nil
	}
	f := t.follower(id, target, args.RPCHeader, args.Term)
	has, err := t.ask(id, target, askFor(args), new(raft.AppendEntriesResponse))
	if err != nil {
		return t.onceBack(id, target, f, err)
	}
	if !has && t.holdsBack(&f.conflict, args) {
		return errOvertaking
	}
	t.mu.Lock()
	f.snapshot = position{args.LastLogIndex, args.LastLogTerm}
	t.mu.Unlock()
	if has {
		*resp = *asInstalled(args)
	} else if err := t.Wire.InstallSnapshot(id, target, args, resp, data); err != nil {
		return t.onceBack(id, target, f, err)
	}
	if resp.Success {
		t.mu.Lock()
		f.claimed, f.conflict = args.LastLogIndex, conflict{}
		t.mu.Unlock()
	}
	return nil
}

// isDeposed says whether this member has ceased to lead in the term of a request. raft does not wait for the
// goroutines that send them: one that is late reads the successor's entries and commit index, and sends them as
// its own; and heartbeats go on for as long as a snapshot does. An answer with a later term ends that.
func (t *Transport) isDeposed(term uint64) bool {
	r := t.standpoint()
	return r != nil && (r.State() != raft.Leader || r.CurrentTerm() != term)
}

// ask sends a request, and says whether the member has taken it from a leader
// in office.
func (t *Transport) ask(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (taken bool, err error) {
	sent := t.Standing.Now()
	err = anew(func() error { return t.Wire.AppendEntries(id, target, args, resp) })
	taken = err == nil && resp.Success && resp.Term == args.Term
	if taken {
		t.Standing.take(id, args.Term, sent)
	}
	return taken, err
}

// follower gives what is known of a member in the term of a request. A new
// term begins with nothing, and a late request of an earlier one takes nothing away.
func (t *Transport) follower(id raft.ServerID, target raft.ServerAddress, header raft.RPCHeader, term uint64) *follower {
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.peers[id]
	f := known
	if f == nil || f.base.Term != term {
		f = &follower{base: raft.AppendEntriesRequest{RPCHeader: header, Term: term}, moved: sync.NewCond(&t.mu)}
	}
	if known == nil || known.base.Term < term {
		t.peers[id] = f
	}
	f.target = target
	return f
}

// exchange sends a request that says something of the log, and notes what the
// follower is told and what it has then.
func (t *Transport) exchange(id raft.ServerID, f *follower, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (taken bool, err error) {
	t.mu.Lock()
	f.told = max(f.told, args.LeaderCommitIndex)
	target := f.target
	t.mu.Unlock()
	if taken, err = t.ask(id, target, args, resp); !taken {
		return false, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := lastOf(args); last.index > f.matched.index {
		f.matched = last
	}
	if t.peers[id] == f {
		t.tell(id, f)
	}
	return true, nil
}

// Acked is the last entry that a follower has acknowledged to this leader in a
// term; 0: none.
func (t *Transport) Acked(id raft.ServerID, term uint64) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if f := t.peers[id]; f != nil && f.base.Term == term {
		return f.matched.index
	}
	return 0
}

// Needs says from which entry on each follower needs this leader's log: the last one
// that raft knows it to have, or that of the snapshot that it is sent; 0: not known. Those who are away are
// left out, and all if this member does not lead.
func (t *Transport) Needs() map[raft.ServerID]uint64 {
	peers := t.led()
	t.mu.Lock()
	defer t.mu.Unlock()
	needs := map[raft.ServerID]uint64{}
	for id, f := range peers {
		if !f.away {
			needs[id] = max(min(f.matched.index, f.claimed), f.snapshot.index)
		}
	}
	return needs
}

// led gives the followers of this leader in its term; none if it does not lead.
func (t *Transport) led() map[raft.ServerID]*follower {
	t.mu.Lock()
	peers := maps.Clone(t.peers)
	t.mu.Unlock()
	maps.DeleteFunc(peers, func(id raft.ServerID, f *follower) bool { return !t.sendsTo(id, f.base.Term) })
	return peers
}

// beside runs f on another goroutine, on one that has done so before if there
// is: a new one begins with a small stack, and that it has to grow for what TLS
// needs is a tenth of what it costs to send a few words.
func (t *Transport) beside(f func()) {
	select {
	case t.work <- f:
		return
	default:
	}
	go func() {
		for {
			f()
			select {
			case f = <-t.work:
			case <-t.ended:
				return
			}
		}
	}()
}
