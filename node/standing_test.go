package node

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/transport"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage/command"
)

// lines are the lines between members, of which some are slow or cut.
type lines struct {
	mu    sync.Mutex
	slow  map[raft.ServerID]chan raft.ServerID // who gets no answers for a while, and where it is told that one to a heartbeat is there
	cut   map[raft.ServerID]bool               // who hears nothing
	still raft.ServerID                        // who sends nothing, and hears heartbeats only
	held  chan struct{}                        // closed when answers that are held may go on
}

// line is a member's end of them.
type line struct {
	transport.Wire
	lines *lines
	self  func() raft.ServerID
}

// join puts a member's end there.
func (w *lines) join(t *testing.T, o *Options) {
	dir := o.Dir
	o.wire = func(inner transport.Wire) transport.Wire {
		return &line{inner, w, sync.OnceValue(func() raft.ServerID {
			id, err := folder.ReadIdentity(dir)
			must(t, err)
			return raft.ServerID(id.NodeID)
		})}
	}
}

// mend lets everything through.
func (w *lines) mend() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.slow)
	clear(w.cut)
	w.still = ""
	if w.held != nil {
		close(w.held)
		w.held = nil
	}
}

var errCut = errors.New("the line is cut")

func (l *line) loses(to raft.ServerID, heartbeat bool) bool {
	l.lines.mu.Lock()
	defer l.lines.mu.Unlock()
	return l.lines.cut[to] || l.lines.still == l.self() || l.lines.still == to && !heartbeat
}

func (l *line) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	heartbeat := args.PrevLogEntry == 0 && len(args.Entries) == 0
	if l.loses(id, heartbeat) {
		return errCut
	}
	err := l.Wire.AppendEntries(id, target, args, resp)
	l.lines.mu.Lock()
	arrived, held := l.lines.slow[l.self()], l.lines.held
	l.lines.mu.Unlock()
	if arrived != nil {
		if heartbeat {
			arrived <- id
		}
		<-held
		if resp.Term > args.Term { // the request was late, too, and would bring word of a successor
			return errCut
		}
	}
	return err
}

func (l *line) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if l.loses(id, false) {
		return errCut
	}
	return l.Wire.RequestVote(id, target, args, resp)
}

// depose has another member stand for election, and waits until it leads. The
// leader need not know.
func (g *group) depose(leader, by *Node) {
	g.t.Helper()
	id := raft.ServerID(by.id.NodeID)
	to, err := leader.book.ServerAddr(id)
	must(g.t, err)
	must(g.t, leader.trans.Wire.TimeoutNow(id, to, &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, new(raft.TimeoutNowResponse)))
	g.wait("the other member to lead", by.IsLeader)
}

// A leader's line is slow. While answers to its heartbeats are under way,
// another member takes over and is written to. A reader comes to the first one,
// which hears of no other leader, and then the answers arrive: they were given
// before, and say nothing of who leads now.
func TestAnAnswerThatWasUnderWayIsNoLicenceToRead(t *testing.T) {
	t.Parallel()
	w := &lines{slow: map[raft.ServerID]chan raft.ServerID{}, cut: map[raft.ServerID]bool{}}
	g := form(t, 3, func(o *Options) {
		w.join(t, o)
		// Nobody gives up meanwhile.
		o.Timing.Heartbeat, o.Timing.Election = slowness*5*time.Second, slowness*5*time.Second
	})
	t.Cleanup(w.mend)
	old := g.members[g.leader()]
	other := g.members[g.follower()]
	g.do(old, "SET", "x", "before")
	self := raft.ServerID(old.id.NodeID)
	// While an answer is under way, its member is sent nothing more, and another one
	// would not vote for it.
	g.wait("the leader to have the answers of both", func() bool {
		for _, n := range g.members {
			if n != old && old.trans.Acked(raft.ServerID(n.id.NodeID), old.raft.CurrentTerm()) < old.raft.LastIndex() {
				return false
			}
		}
		return true
	})

	arrived := make(chan raft.ServerID, 100)
	w.mu.Lock()
	w.slow[self], w.held = arrived, make(chan struct{})
	w.mu.Unlock()
	heartbeat := func() raft.ServerID { return receive(t, "the answer to a heartbeat", arrived) }
	for first := heartbeat(); heartbeat() == first; {
	}

	w.mu.Lock()
	w.cut[self] = true // it hears nothing of what comes
	w.mu.Unlock()
	g.depose(old, other)
	g.do(other, "SET", "x", "after")

	if !old.IsLeader() {
		t.Fatal("the first leader knows already")
	}
	before, read := old.trans.Standing.Now(), make(chan string, 1)
	go func() {
		index, err := old.readRound() // ReadIndex may wait behind a round in which the member asks the time
		if err == nil {
			err = old.WaitApplied(t.Context(), index)
		}
		if err != nil {
			t.Error(err)
		}
		read <- get(t, old, "x")
	}()
	g.wait("the reader to ask", func() bool {
		before++ // by this look itself
		return old.trans.Standing.Now() > before
	})
	w.mu.Lock()
	close(w.held)
	w.held = make(chan struct{})
	w.mu.Unlock()
	heartbeat() // so raft has had the answers, and has sent another heartbeat
	w.mend()

	if got := receive(t, "the reader", read); got != "after" {
		t.Errorf("%q was read, %q had been acknowledged", got, "after")
	}
}

// A leader stands still, and another one is elected. The first that he hears of it is a heartbeat,
// and then he goes on with an entry that he was about to write.
func TestALeaderWhoHasStoodStillKeepsNoEntryOfHisOwn(t *testing.T) {
	t.Parallel()
	w := new(lines)
	g := form(t, 3, func(o *Options) {
		w.join(t, o)
		o.Timing.Heartbeat, o.Timing.Election = slowness*5*time.Second, slowness*5*time.Second
	})
	t.Cleanup(w.mend)
	old, other := g.members[g.leader()], g.members[g.follower()]
	g.do(old, "SET", "x", "before")
	g.converge()
	w.mu.Lock()
	w.still = raft.ServerID(old.id.NodeID)
	w.mu.Unlock()
	term := old.raft.CurrentTerm()
	g.depose(old, other)
	g.wait("a heartbeat of his successor", func() bool { return old.raft.CurrentTerm() > term })

	item := raftfsm.AppendItem(nil, &raftfsm.Item{Boot: 1, Seq: 1, Request: command.Request{Commands: []command.Args{command.New("SET", "x", "his own")}}})
	if err := old.raft.Apply(raftfsm.EncodeParts(0, 1, 1, [][]byte{item}), 0).Error(); err == nil {
		t.Error("his entry is committed")
	}
	w.mend()
	g.allHave("before")
}
