package node

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/command"
)

// readIndexer finds the index that a read must wait for to miss nothing that
// was committed before it was asked. One round is under way at a time; all
// who ask meanwhile share the next one.
type readIndexer struct {
	round func() (uint64, error)
	wake  chan struct{} // capacity 1
	// answered passes rounds with readers on to tellReaders. It has room: a round
	// must not wait until those of the one before have been told.
	answered chan *readRound

	mu     sync.Mutex
	next   *readRound
	closed bool
}

type readRound struct {
	done    chan struct{}
	index   uint64
	err     error
	readers []*reader // who do not wait for done
}

// reader is to be told when this member has caught up.
type reader struct {
	done  func(error)
	after func()
	told  atomic.Bool
	limit atomic.Pointer[time.Timer]
}

// tell may be called any number of times, each followed by after.
func (r *reader) tell(err error) {
	if r.told.CompareAndSwap(false, true) {
		if limit := r.limit.Load(); limit != nil {
			limit.Stop()
		}
		r.done(err)
	}
}

func (r *reader) giveUp() {
	r.tell(errUnconfirmed)
	r.after()
}

func newReadIndexer(round func() (uint64, error)) *readIndexer {
	return &readIndexer{round: round, wake: make(chan struct{}, 1), answered: make(chan *readRound, 64)}
}

// join gives the round that comes next, with a reader in it if there is one;
// nil: there will be none.
func (ri *readIndexer) join(reader *reader) *readRound {
	ri.mu.Lock()
	defer ri.mu.Unlock()
	if ri.closed {
		return nil
	}
	if ri.next == nil {
		ri.next = &readRound{done: make(chan struct{})}
		select {
		case ri.wake <- struct{}{}:
		default:
		}
	}
	if reader != nil {
		ri.next.readers = append(ri.next.readers, reader)
	}
	return ri.next
}

func (ri *readIndexer) index(ctx context.Context) (uint64, error) {
	r := ri.join(nil)
	if r == nil {
		return 0, errUnconfirmed
	}
	select {
	case <-r.done:
		return r.index, r.err
	case <-ctx.Done():
		return 0, errUnconfirmed
	}
}

// serve makes rounds while somebody asks, until ctx ends. One goroutine does it
// all: the stack that a round needs would have to grow in each new one.
func (ri *readIndexer) serve(ctx context.Context) {
	for {
		select {
		case <-ri.wake:
		case <-ctx.Done():
			ri.close()
			return
		}
		if r := ri.take(false); r != nil {
			r.index, r.err = ri.round()
			close(r.done)
			if len(r.readers) > 0 {
				ri.answered <- r
			}
		}
	}
}

// take begins the next round; nil: nobody asks.
func (ri *readIndexer) take(last bool) *readRound {
	ri.mu.Lock()
	defer ri.mu.Unlock()
	r := ri.next
	ri.next, ri.closed = nil, last
	return r
}

func (ri *readIndexer) close() {
	if r := ri.take(true); r != nil {
		r.err = errUnconfirmed
		close(r.done)
		if len(r.readers) > 0 {
			ri.answered <- r
		}
	}
	close(ri.answered)
}

// tellReaders tells those who do not wait that this member has caught up, until
// no more rounds are made.
func (n *Node) tellReaders() {
	for r := range n.reads.answered {
		err := r.err
		if err == nil {
			ctx, cancel := context.WithTimeout(n.ctx, n.opt.Timing.Propose)
			err = n.WaitApplied(ctx, r.index)
			cancel()
		}
		inTurns(r.readers, func(one *reader) { one.tell(err) }, func(one *reader) { one.after() })
	}
}

// readRound is a round of those who call ReadIndex.
func (n *Node) readRound() (uint64, error) {
	ctx, cancel := context.WithTimeout(n.ctx, n.opt.Timing.Propose)
	defer cancel()
	point, err := n.askReadPoint(ctx, readPointArgs{})
	return point.Index, err
}

// askReadPoint asks until there is an answer or ctx ends.
func (n *Node) askReadPoint(ctx context.Context, args readPointArgs) (readPoint, error) {
	n.metrics.readRounds.Inc()
	for {
		r := n.routes.get()
		point, err := n.readPointBy(ctx, r, args)
		if err == nil {
			n.leaderApplied.Store(cmp.Or(point.Applied, point.Index))
			return point, nil
		}
		select {
		case <-r.changed:
		case <-time.After(routeBackoff):
		case <-ctx.Done():
			return readPoint{}, errUnconfirmed
		}
	}
}

func (n *Node) readPointBy(ctx context.Context, r route, args readPointArgs) (point readPoint, err error) {
	switch r.leader {
	case "":
		return point, errUnconfirmed
	case n.id.NodeID:
		if point, err = n.leaderReadPoint(ctx, args, n.leaderReadIndex); err == nil {
			n.readTime.hear(n.clock.now(), 0)
		}
		return point, err
	}
	patience := 2 * n.opt.Timing.Election
	if args.Settled { // it takes as long as a write, and who asks anew waits for a later one
		patience = n.opt.Timing.Propose
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	go func() {
		select {
		case <-r.changed:
			cancel()
		case <-ctx.Done():
		}
	}()
	asked := time.Now()
	err = n.calls.call(ctx, r.leader, callReadPoint, args, &point)
	if e := (*fault.Error)(nil); errors.As(err, &e) && e.Code == fault.Invalid { // an older version
		point.Clock = n.readClock()
		err = n.calls.call(ctx, r.leader, callReadIndex, nil, &point.Index)
		return point, err
	}
	if err == nil {
		n.readTime.hear(point.Clock, time.Since(asked))
	}
	return point, err
}

// readPointArgs are not looked at by older versions.
type readPointArgs struct {
	Settled bool `json:"settled,omitempty"` // see SettleTime
}

// readPoint is what a read must not be before: a log index, and a time, in ms
// since 1970: what has expired for one reader is not there for the next one on
// another member.
type readPoint struct {
	Index   uint64 `json:"index"`
	Clock   int64  `json:"clock"`
	Applied uint64 `json:"applied,omitempty"` // by the leader, for KeepsUp; 0: his version does not tell
}

// soleReadIndex is the index as of now if this member is the only one: no
// other can have committed anything, so nobody is asked. All readers are here
// then, and one time is enough for those of a millisecond.
func (n *Node) soleReadIndex() (index uint64, ok bool) {
	term := n.lead.term.Load()
	if term == 0 {
		return 0, false
	}
	index = max(n.raft.CommitIndex(), n.lead.barrier.Load())
	if !n.alone(term, index) || n.lead.term.Load() != term || n.raft.CurrentTerm() != term {
		return 0, false
	}
	n.readTime.keepUp(n.clock.now)
	return index, true
}

// solitude remembers whether this member is the only one, for who asks before
// every read.
type solitude struct {
	changes atomic.Uint64 // entries about the membership that the state machine was given
	known   atomic.Pointer[soleness]
}

// soleness is what was found in a term, after so many changes.
type soleness struct {
	term, changes uint64
	sole          bool
}

// alone says whether this member, which leads in a term, is the only one by all
// that is committed up to an index. That is enough for who has the commit index:
// while a membership of more is not committed, nobody else can lead without this
// member's vote, and it does not give that in its own term.
func (n *Node) alone(term, index uint64) bool {
	seen := n.Applied() >= index // before changes is looked at: they are counted before they are applied
	changes := n.solitude.changes.Load()
	if k := n.solitude.known.Load(); seen && k != nil && k.term == term && k.changes == changes {
		return k.sole
	}
	sole := len(n.servers()) == 1
	n.solitude.known.Store(&soleness{term, changes, sole})
	return sole
}

// leaderReadIndex is the index as of now, if this member still leads after a
// majority has said so. The index is taken first: whatever is committed later
// the read need not see.
func (n *Node) leaderReadIndex() (uint64, error) {
	term := n.lead.term.Load()
	if term == 0 {
		return 0, errNotLeader
	}
	asked := n.trans.Standing.Now()
	index := max(n.raft.CommitIndex(), n.lead.barrier.Load())
	if err := n.confirmLead(term, asked); err != nil {
		return 0, err
	}
	if n.lead.term.Load() != term || n.raft.CurrentTerm() != term {
		return 0, errNotLeader
	}
	return index, nil
}

var errNotLeader = fault.New(fault.NotLeader, "this member does not lead the group")

// readIndexFor serves a follower; many of its reads share one call.
func (n *Node) readIndexFor(peer string) (uint64, error) {
	if n.lead.term.Load() == 0 || !n.follows(peer) {
		return 0, errNotLeader
	}
	n.news.want()
	return n.leaderRound.index(n.ctx)
}

func (n *Node) answerReadIndex(_ context.Context, peer string, _ []byte) (any, error) {
	return n.readIndexFor(peer)
}

// answerReadPoint is answerReadIndex with the time.
func (n *Node) answerReadPoint(ctx context.Context, peer string, body []byte) (any, error) {
	var args readPointArgs
	if err := json.Unmarshal(body, &args); err != nil {
		return nil, fault.New(fault.Invalid, "the call cannot be read")
	}
	return n.leaderReadPoint(ctx, args, func() (uint64, error) { return n.readIndexFor(peer) })
}

// confirmLead returns nil if this member has led the group, in a term, at a moment after asked, a time of
// Standing.Now: most voters have taken a request that was sent later. It fails when the member has stepped down.
func (n *Node) confirmLead(term, asked uint64) error {
	again := time.NewTicker(n.opt.Timing.Heartbeat / 10) // the voters may become others
	defer again.Stop()
	for first := true; ; first = false {
		changed := n.routes.get().changed
		if n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term {
			return errNotLeader
		}
		yes, news := n.trans.Standing.Holds(n.id.NodeID, n.servers(), term, asked)
		if yes {
			return nil
		}
		if first { // if these heartbeats are lost, raft's own do as well
			n.trans.Sound(term)
		}
		select {
		case <-news:
		case <-again.C:
		case <-changed:
		case <-n.ctx.Done():
			return errClosed
		}
	}
}

// errUnconfirmed is what a read is told that no leader has confirmed in time.
// It is command.ErrNoLeader, said of a read.
var errUnconfirmed error = unconfirmed{command.ErrUnconfirmed}

type unconfirmed struct{ said *fault.Error }

func (u unconfirmed) Error() string { return u.said.Error() }

// Unwrap gives what a client is told.
func (u unconfirmed) Unwrap() error { return u.said }

// Is makes it known for what it is to those who do not care what was asked.
func (u unconfirmed) Is(target error) bool { return target == error(command.ErrNoLeader) }
