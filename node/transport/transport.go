// Package transport carries raft's requests between the members of a group, over the
// connections of package link.
//
// raft's own transport does the encoding. Around it is what raft 1.7.3 does not do, or
// not well: entries go out while this member's disk still writes them (ahead.go),
// followers hear at once what is committed (commits.go, receive.go), connections that
// have ended cost nothing (anew.go), nor do members that were away (away.go) and slow
// lines (renewed.go), and a leader knows until when it has led for sure (standing.go).
package transport

import (
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// Transport is what raft sends its requests by. It passes them on to a Wire, and
// does besides what each file of this package is about.
type Transport struct {
	Wire
	serves func() error
	meet   func(id raft.ServerID) error

	Standing standing

	beats sync.RWMutex  // held by who handles a heartbeat
	ended chan struct{} // closed by Close, with beats held

	receiving sync.Once
	received  chan raft.RPC // capacity 1: news and their request wake raft once

	work chan func() // for goroutines that have nothing to do: beside

	mu        sync.Mutex
	raft      standpoint // nil: nothing is sent ahead of it
	peers     map[raft.ServerID]*follower
	committed position // the last that is worth telling
}

// Wire is what raft asks of a *raft.NetworkTransport.
type Wire interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// NewWire is raft's own transport.
func NewWire(book *Book, streams *Streams, log hclog.Logger) Wire {
	return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider: book,
		Logger:                log,
		Stream:                streams,
		MaxPool:               keptConnections,
		MaxRPCsInFlight:       1, // pipelining has an open deadlock and gains nothing with batches
		Timeout:               requestTimeout,
	})
}

// position is an entry of the log.
type position struct{ index, term uint64 }

// follower is what this leader knows of another member's log, in one term.
type follower struct {
	base    raft.AppendEntriesRequest // without entries, as of its last append
	target  raft.ServerAddress
	matched position // its last entry that is known to be this leader's
	told    uint64   // commit index that it was sent, or is being sent
	telling bool

	// What goes to it ahead of raft, and what raft knows of it: ahead.go.
	claimed   uint64      // the last entry that raft was told it has
	end       uint64      // the last entry that it has, or is sent, or that waits; 0: it is not in step
	queue     []*raft.Log // entries that wait
	appending bool        // entries are on their way to it
	moved     *sync.Cond  // on Transport.mu: claimed, matched or appending is another
}

// New makes a Transport over w. serves says whether this member may stand for
// election now; meet is called before another one is asked for its vote. An error of
// either keeps the request from being sent.
func New(serves func() error, meet func(raft.ServerID) error, w Wire) *Transport {
	return &Transport{Wire: w, serves: serves, meet: meet, peers: map[raft.ServerID]*follower{}, received: make(chan raft.RPC, 1), work: make(chan func()), ended: make(chan struct{})}
}

// AppendEntries is part of raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	n := len(args.Entries)
	if args.PrevLogEntry == 0 && n == 0 { // a heartbeat
		_, err := t.ask(id, target, args, resp)
		return err
	}
	f := t.follower(id, target, args)
	if n == 0 {
		_, err := t.exchange(id, f, args, resp)
		return t.onceBack(id, target, args.RPCHeader, args.Term, err)
	}
	if t.claim(f, args) {
		*resp = raft.AppendEntriesResponse{RPCHeader: args.RPCHeader, Term: args.Term, LastLog: args.Entries[n-1].Index, Success: true}
		return nil
	}
	taken, err := t.exchange(id, f, args, resp)
	t.release(id, f, taken, args.Entries[n-1].Index)
	return t.onceBack(id, target, args.RPCHeader, args.Term, err)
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
// term begins with nothing.
func (t *Transport) follower(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest) *follower {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.peers[id]
	if f == nil || f.base.Term != args.Term {
		f = &follower{base: raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term}, moved: sync.NewCond(&t.mu)}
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
	last := position{args.PrevLogEntry, args.PrevLogTerm}
	if n := len(args.Entries); n > 0 {
		last = position{args.Entries[n-1].Index, args.Entries[n-1].Term}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if last.index > f.matched.index {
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
