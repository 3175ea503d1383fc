package node

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/raftfsm"
)

// leadership is what this member is as a leader. It counts as one only after
// an entry of its own term was applied: by then it knows everything that
// earlier leaders had committed.
type leadership struct {
	term    atomic.Uint64 // that it leads in, 0 if it does not
	barrier atomic.Uint64 // index of its own first entry in that term

	mu     sync.Mutex
	reign  *reign
	duties []*duty
	wg     sync.WaitGroup
	closed bool
}

// reign is one uninterrupted time of leading.
type reign struct {
	term   uint64
	ctx    context.Context
	cancel context.CancelFunc
}

// duty is something that only the leader does.
type duty struct {
	fn    func(ctx context.Context)
	start chan context.Context // capacity 1
}

// add registers a duty; it begins at once if this member leads.
func (l *leadership) add(fn func(ctx context.Context)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return
	}
	d := &duty{fn: fn, start: make(chan context.Context, 1)}
	l.duties = append(l.duties, d)
	l.wg.Add(1)
	go func() {
		defer l.wg.Done()
		for ctx := range d.start {
			if ctx.Err() == nil {
				d.fn(ctx)
			}
		}
	}()
	if l.reign != nil {
		d.start <- l.reign.ctx
	}
}

// begin starts the duties. Whoever takes up an office may be late: one of an earlier
// term does not stand in the way of the present one.
func (l *leadership) begin(term, barrier uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed || l.reign != nil && l.reign.term >= term {
		return
	}
	l.endLocked()
	l.barrier.Store(barrier)
	l.term.Store(term)
	ctx, cancel := context.WithCancel(context.Background())
	l.reign = &reign{term: term, ctx: ctx, cancel: cancel}
	for _, d := range l.duties {
		select {
		case <-d.start: // of a reign that was over before the duty began
		default:
		}
		d.start <- ctx
	}
}

// context ends with the present reign; nil if there is none.
func (l *leadership) context() context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reign == nil {
		return nil
	}
	return l.reign.ctx
}

// end stops the duties; it does not wait for them.
func (l *leadership) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.endLocked()
}

// endIn is end, if it is a term's reign that goes on.
func (l *leadership) endIn(term uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reign != nil && l.reign.term == term {
		l.endLocked()
	}
}

func (l *leadership) endLocked() {
	l.term.Store(0)
	if l.reign != nil {
		l.reign.cancel()
		l.reign = nil
	}
}

// close stops the duties for good and waits for them.
func (l *leadership) close() {
	l.end()
	l.mu.Lock()
	if !l.closed {
		l.closed = true
		for _, d := range l.duties {
			close(d.start)
		}
	}
	l.mu.Unlock()
	l.wg.Wait()
}

// followLeadership turns raft's word into ours, until stop. raft waits for
// its word to be taken, so nothing here may wait for raft.
func (n *Node) followLeadership(stop <-chan struct{}) {
	for {
		select {
		case leads := <-n.notify:
			n.lead.end()
			if leads {
				n.background(func() { n.takeOffice(n.raft.CurrentTerm()) })
			}
		case <-stop:
			n.lead.end()
			return
		}
	}
}

// takeOffice applies this leader's own first entry and begins its duties. The
// entry also sets the group's clock. One who is in quarantine hands over instead.
func (n *Node) takeOffice(term uint64) {
	lost := func() bool {
		return n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term || n.Quarantined() != nil
	}
	if n.Quarantined() != nil {
		n.resign()
		return
	}
	n.takeUpTime(term)
	first := n.writeNothing()
	if err := n.await(first); err != nil {
		n.log.Info("lost the leadership before it began", "term", term, "err", err)
		return
	}
	if lost() {
		return
	}
	barrier := first.Index()
	n.log.Info("leading the group", "term", term, "index", barrier)
	n.metrics.elected.Inc()
	n.lead.begin(term, barrier)
	n.trans.Commit(barrier, term)
	if lost() {
		n.lead.endIn(term) // it was lost between the look and the beginning
	}
}

// writeNothing appends an entry without commands to the log of this leader.
func (n *Node) writeNothing() raft.ApplyFuture {
	return n.raft.ApplyLog(raft.Log{Data: raftfsm.EncodeParts(n.clock.now(), newSeed(), 0, nil)}, 0)
}
