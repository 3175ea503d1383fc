package node

import (
	"sync"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// effects hands what the commands of the log did to keys to those who follow
// it. The apply goroutine only adds to lists; each follower has a goroutine of
// its own. While nobody follows nothing is recorded.
type effects struct {
	mu     sync.Mutex
	all    map[*effectsFollower]struct{}
	closed bool
	wg     sync.WaitGroup
}

const (
	// effectsBacklog is how many bytes may wait for a follower, besides his largest entry.
	effectsBacklog = 64 << 20
	// effectsRound is of how many entries he is told in a row at most.
	effectsRound = 16
)

type effectsFollower struct {
	fn    func(index uint64, effects []command.Effect)
	after func()
	lag   time.Duration
	wake  chan struct{} // capacity 1
	stop  chan struct{}

	mu      sync.Mutex
	queue   []entryEffects
	bytes   int // of queue
	largest int // of an entry, since queue was empty
}

// entryEffects is what one entry did; nil effects: it is not known.
type entryEffects struct {
	index   uint64
	effects []command.Effect
	bytes   int
	at      time.Time
}

func newEffects() *effects { return &effects{all: map[*effectsFollower]struct{}{}} }

// Effects calls fn with what each entry of the log did to keys, in order, on a
// goroutine of its own, until cancel is called. effects is nil if that is not
// known: anything may have happened. So it is once fn is behind by more than lag,
// or by more than 64 MiB and an entry. What a read that begins after Effects
// has returned does not see is told. after is called behind fn, on the same goroutine: once for
// a few entries, if they have waited together. cancel does not wait for a call that is under way.
func (n *Node) Effects(lag time.Duration, fn func(index uint64, effects []command.Effect), after func()) (cancel func()) {
	f := &effectsFollower{fn: fn, after: after, lag: lag, wake: make(chan struct{}, 1), stop: make(chan struct{})}
	e := n.effects
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return func() {}
	}
	e.all[f] = struct{}{}
	n.fsm.Record(true)
	e.wg.Go(f.run)
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if _, ok := e.all[f]; !ok {
			return
		}
		delete(e.all, f)
		f.end()
		n.fsm.Record(len(e.all) > 0)
	}
}

// Visible is the index of the last entry of the log whose effects View and Walk
// show from now on. It may be ahead of Applied by the entries that are being
// announced.
func (n *Node) Visible() uint64 { return n.fsm.Applied() }

// ExpiredKeys is how many keys this member has removed since its start because
// their time had come.
func (n *Node) ExpiredKeys() int64 { return n.fsm.Expired() }

// tell is called on the apply goroutine.
func (e *effects) tell(index uint64, what []command.Effect) {
	x := entryEffects{index: index, effects: what, at: time.Now()}
	for i := range what {
		x.bytes += what[i].Size()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for f := range e.all {
		f.add(x)
	}
}

// close ends all followers and waits for them.
func (e *effects) close() {
	e.mu.Lock()
	e.closed = true
	for f := range e.all {
		delete(e.all, f)
		f.end()
	}
	e.mu.Unlock()
	e.wg.Wait()
}

// add does not count the largest entry: it was in memory anyway, and to have one is not to be behind.
func (f *effectsFollower) add(x entryEffects) {
	f.mu.Lock()
	f.queue, f.bytes, f.largest = append(f.queue, x), f.bytes+x.bytes, max(f.largest, x.bytes)
	if x.effects == nil || f.bytes-f.largest > effectsBacklog {
		f.giveUp()
	}
	f.mu.Unlock()
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// giveUp puts "anything" in the place of all that waits. The caller holds mu.
func (f *effectsFollower) giveUp() {
	f.queue, f.bytes, f.largest = []entryEffects{{index: f.queue[len(f.queue)-1].index}}, 0, 0
}

// next takes the first entry that waits, if there is one.
func (f *effectsFollower) next() (x entryEffects, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.queue) == 0 {
		f.largest = 0
		return x, false
	}
	if first := &f.queue[0]; len(first.effects) > 0 && time.Since(first.at) > f.lag {
		f.giveUp()
	}
	x, f.queue[0] = f.queue[0], entryEffects{}
	f.queue, f.bytes = f.queue[1:], f.bytes-x.bytes
	return x, true
}

// end is for one who is given no more. What waits is not told.
func (f *effectsFollower) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.queue = nil
	close(f.stop)
}

func (f *effectsFollower) run() {
	for {
		select {
		case <-f.wake:
		case <-f.stop:
			return
		}
		for f.round() {
		}
	}
}

// round tells of some entries, and says whether there were any.
func (f *effectsFollower) round() (told bool) {
	for range effectsRound {
		x, ok := f.next()
		if !ok {
			break
		}
		f.fn(x.index, x.effects)
		told = true
	}
	if told {
		f.after()
	}
	return told
}
