package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// pending holds the requests of this member that have no outcome yet, in the
// order of their sequence numbers.
//
// Requests are taken by whoever carries them to the log (take.go): the batcher if this
// member leads, the stream to the leader if not. Nobody reports back what
// became of a request: it is done when this member's own state machine has
// applied it. When the way to the log breaks, rewind makes everything without
// an outcome ready to be taken again, under the same numbers; the state
// machine carries out each request once, however often it comes.
type pending struct {
	origin [16]byte
	boot   uint64
	limits Limits
	table  *command.Table
	level  func() int // the group's feature level
	futile *futile
	// foreign is called when a request of this start has run that this process
	// knows nothing of.
	foreign func()
	// doubtful: this member may be too far behind to hear of outcomes in time, as when
	// a request that was taken has ended without one. See holdUntilCurrent.
	doubtful atomic.Bool
	// bystander: a request has come that is neither bulk nor upkeep. See hadBystander.
	bystander atomic.Bool

	mu      sync.Mutex
	ring    []slot // of sequence number s: ring[s & (len-1)]
	first   uint64 // lowest number without an outcome
	end     uint64 // number of the request that comes next
	loads   byKind // of requests without an outcome
	count   int    // of requests without an outcome
	way     way
	closed  bool
	carried bool          // somebody has come to take requests since the last rewind or hold
	few     int           // less than so many are not worth taking: see enough
	arrived chan struct{} // capacity 1: there is something to take

	finished []*call       // whose results are still to be told
	telling  chan struct{} // capacity 1: there are some
	ended    chan struct{} // closed when no more results will come
}

// slot is one request. Without a call it has its outcome or was given up.
type slot struct {
	call     *call
	pos      int // in the call
	req      command.Request
	load     load   // its bytes: at most
	deadline int64  // Unix nanoseconds
	way      uint64 // number of the last one that it was taken on; 0: none
}

// sent says whether it may be in a log somewhere.
func (s *slot) sent() bool { return s.way > 0 }

// call is one Propose or Submit. All but done is guarded by pending.mu until it
// has its results.
type call struct {
	results []command.Result
	first   uint64 // number of its first request that was taken in
	last    uint64
	left    int                    // without an outcome
	done    chan struct{}          // closed when it has its results; nil if they are told
	tell    func([]command.Result) // nil if somebody waits for done
	told    func()                 // for after tell, when others have been told as well
}

func newPending(origin [16]byte, boot uint64, table *command.Table, limits Limits) *pending {
	return &pending{
		origin: origin, boot: boot, table: table, limits: limits, level: func() int { return command.FirstLevel }, foreign: func() {},
		futile: newFutile(), ring: make([]slot, 1024), first: 1, end: 1, way: way{number: 1, next: 1},
		arrived: make(chan struct{}, 1), telling: make(chan struct{}, 1), ended: make(chan struct{}),
	}
}

func (p *pending) slot(seq uint64) *slot { return &p.ring[seq&uint64(len(p.ring)-1)] }

// add takes requests in. Those that are refused have their reason in the
// results; a call with nothing left is done at once.
func (p *pending) add(reqs []command.Request, deadline time.Time) *call {
	c := &call{results: make([]command.Result, len(reqs)), done: make(chan struct{})}
	p.takeIn(c, reqs, deadline)
	return c
}

// start is add for one who does not wait: tell is called with the results, by
// tellAll, and told afterwards. It gives nil if nothing was taken in.
func (p *pending) start(reqs []command.Request, deadline time.Time, tell func([]command.Result), told func()) *call {
	c := &call{results: make([]command.Result, len(reqs)), tell: tell, told: told}
	if p.takeIn(c, reqs, deadline) {
		return c
	}
	return nil
}

// takeIn says whether any of the requests was taken in. A call of which none
// was is done.
func (p *pending) takeIn(c *call, reqs []command.Request, deadline time.Time) bool {
	var few [64]load
	loads, total, bulk, awaited := few[:0], 0, false, false
	for i := range reqs {
		l, err := p.check(&reqs[i])
		if loads, c.results[i].Err = append(loads, l), err; err != nil {
			continue
		}
		total, bulk, awaited = total+l.bytes, bulk || reqs[i].Bulk, awaited || !reqs[i].Bulk && !reqs[i].Upkeep
		c.left++
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.admit(c.left, total, bulk); err != nil {
		for i := range c.results {
			if c.results[i].Err == nil {
				c.results[i].Err = err
			}
		}
		c.left = 0
	}
	if c.left == 0 {
		if c.done != nil {
			close(c.done)
		}
		return false
	}
	p.grow(c.left)
	c.first = p.end
	for i := range reqs {
		if c.results[i].Err != nil {
			continue
		}
		*p.slot(p.end) = slot{call: c, pos: i, req: reqs[i], load: loads[i], deadline: deadline.UnixNano()}
		p.end++
		p.loads.add(loads[i], reqs[i].Bulk)
	}
	c.last = p.end - 1
	p.count += c.left
	if awaited {
		p.bystander.Store(true)
	}
	if p.untaken() >= p.few {
		p.signal()
	}
	return true
}

// check refuses what must not get into the log: a command that a state machine
// does not know stops it, and with it the whole group. Of others it gives the load.
func (p *pending) check(r *command.Request) (load, error) {
	l := load{bytes: itemSize(r), commands: len(r.Commands)}
	if l.bytes > p.limits.RequestBytes {
		return l, command.ErrTooLarge
	}
	if len(r.Commands) == 0 {
		return l, errNoCommand
	}
	if !databasesExist(r) {
		return l, errNoDatabase
	}
	for _, c := range r.Commands {
		if len(c) == 0 {
			return l, errNoCommand
		}
		spec := p.table.Find(c[0])
		if spec == nil {
			return l, fault.New("ERR", fmt.Sprintf("unknown command '%.64s'", c[0]))
		}
		if spec.Level > command.FirstLevel && spec.Level > p.level() {
			return l, command.ErrLevel(spec, p.level())
		}
		if spec.Is(command.Copies) {
			l.copies++
		}
	}
	return l, p.futile.check(r)
}

// databasesExist says whether all databases that a request names exist, and
// whether it changes them before commands that it has.
func databasesExist(r *command.Request) bool {
	ok := r.DB < keyspace.Databases
	for _, w := range r.Watches {
		ok = ok && w.DB < keyspace.Databases
	}
	for _, s := range r.Selects {
		ok = ok && s.DB < keyspace.Databases && s.Before >= 0 && s.Before < len(r.Commands)
	}
	return ok
}

var errNoDatabase = fault.New("ERR", "DB index is out of range")

var errNoCommand = fault.New("ERR", "a request without a command, nothing was changed")

// reserveShare is by which part of them requests that are not bulk may go beyond the limits on what waits.
const reserveShare = 8

// admit refuses what would be too much. One call alone is never too much, it
// could not be split.
func (p *pending) admit(count, bytes int, bulk bool) error {
	mostCount, mostBytes := p.limits.WaitingRequests, p.limits.WaitingBytes
	if !bulk {
		mostCount, mostBytes = mostCount+mostCount/reserveShare, mostBytes+mostBytes/reserveShare
	}
	switch {
	case p.closed:
		return command.ErrClosing
	case p.count == 0:
		return nil
	case p.count+count > mostCount, p.loads.all().bytes+bytes > mostBytes:
		return command.ErrBusy
	case p.end-p.first > 4*uint64(p.limits.WaitingRequests):
		// One request is stuck while many pass it: bound the ring as well.
		return command.ErrBusy
	}
	return nil
}

// grow makes room for n more slots.
func (p *pending) grow(n int) {
	size := len(p.ring)
	for int(p.end-p.first)+n > size {
		size *= 2
	}
	if size == len(p.ring) {
		return
	}
	ring := make([]slot, size)
	for s := p.first; s < p.end; s++ {
		ring[s&uint64(size-1)] = *p.slot(s)
	}
	p.ring = ring
}

func (p *pending) signal() {
	select {
	case p.arrived <- struct{}{}:
	default:
	}
}

// hold says that no requests are to go to another member until this one is known to be current.
func (p *pending) hold() {
	p.doubtful.Store(true)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.carried = false
}

// Done is called by the state machine, in the order of the log, when it has
// carried out a request of any member.
func (p *pending) Done(origin [16]byte, boot, seq uint64, r command.Result) {
	if boot != p.boot || origin != p.origin {
		return
	}
	p.mu.Lock()
	if seq >= p.end {
		p.mu.Unlock()
		p.foreign()
		return
	}
	defer p.mu.Unlock()
	if seq < p.first {
		return
	}
	if s := p.slot(seq); s.call != nil {
		p.finish(s, r)
		p.advance()
	}
}

// eager is raftfsm.Config.Eager. With bulk an entry is long, and its first clients can be answered and ask again
// while it runs. Answers to single commands are cheaper all together.
func (p *pending) eager() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.way.loads.bulk.commands > 0
}

// issued is the number that the next request will have.
func (p *pending) issued() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.end
}

// finish gives a request its outcome.
func (p *pending) finish(s *slot, r command.Result) {
	p.landed(s)
	c := s.call
	c.results[s.pos] = r
	p.loads.remove(s.load, s.req.Bulk)
	p.count--
	*s = slot{}
	if c.left--; c.left > 0 {
		return
	}
	if c.tell == nil {
		close(c.done)
		return
	}
	p.finished = append(p.finished, c)
	select {
	case p.telling <- struct{}{}:
	default:
	}
}

// tellAll tells those who do not wait their results, until abandon has made the
// last ones.
func (p *pending) tellAll() {
	var calls []*call
	for on := true; on; {
		select {
		case <-p.telling:
		case <-p.ended:
			on = false
		}
		p.mu.Lock()
		calls, p.finished = p.finished, calls[:0]
		p.mu.Unlock()
		inTurns(calls, func(c *call) { c.tell(c.results) }, func(c *call) { c.told() })
		clear(calls)
	}
}

// advance moves first past what has its outcome. When nothing is under way any
// more, nobody waits for more to come.
func (p *pending) advance() {
	for p.first < p.end && p.slot(p.first).call == nil {
		p.first++
	}
	p.way.next = max(p.way.next, p.first)
	if p.few > 0 && p.way.underWay == 0 {
		p.few = 0
		if p.count > 0 {
			p.signal()
		}
	}
}

// giveUp ends the requests of a call whose caller does not wait any longer.
func (p *pending) giveUp(c *call) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := max(c.first, p.first); s <= c.last && s < p.end; s++ {
		if slot := p.slot(s); slot.call == c {
			p.finish(slot, command.Result{Err: p.outcomeOf(slot)})
		}
	}
	p.advance()
}

// outcomeOf is the reason why a request ends without an outcome.
func (p *pending) outcomeOf(s *slot) error {
	switch {
	case s.sent():
		p.doubtful.Store(true)
		return command.ErrUnknownOutcome
	case p.carried && !p.closed: // its turn has not come
		return command.ErrBusy
	}
	return command.ErrNoLeader
}

// expire ends the requests whose deadline has passed, and lets futile ones be tried again.
func (p *pending) expire(now time.Time) {
	p.futile.expire(now)
	p.mu.Lock()
	defer p.mu.Unlock()
	t := now.UnixNano()
	for s := p.first; s < p.end; s++ {
		if slot := p.slot(s); slot.call != nil && slot.deadline <= t {
			p.finish(slot, command.Result{Err: p.outcomeOf(slot)})
		}
	}
	p.advance()
}

// afterSnapshot is how long requests wait once the state has jumped ahead.
const afterSnapshot = time.Second

// skipped is called when a snapshot has taken the place of part of the log.
// What it holds of our requests was carried out without our hearing of it, and
// is not carried out again. The rest will be done soon: nobody needs to wait
// for the deadline.
func (p *pending) skipped() {
	p.mu.Lock()
	defer p.mu.Unlock()
	soon := time.Now().Add(afterSnapshot).UnixNano()
	for s := p.first; s < p.end; s++ {
		if slot := p.slot(s); slot.call != nil && slot.sent() {
			slot.deadline = min(slot.deadline, soon)
		}
	}
	p.newWay(p.way.window)
}

// shut refuses new requests from now on.
func (p *pending) shut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
}

// abandon ends everything: nobody will carry it to the log any more.
func (p *pending) abandon() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for s := p.first; s < p.end; s++ {
		if slot := p.slot(s); slot.call != nil {
			p.finish(slot, command.Result{Err: p.outcomeOf(slot)})
		}
	}
	p.advance()
	select {
	case <-p.ended: // it was abandoned before
	default:
		close(p.ended)
	}
}

// load says how much waits.
func (p *pending) load() (count, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count, p.loads.all().bytes
}

// wait returns the results of a call, or what is known of it when ctx ends.
func (p *pending) wait(ctx context.Context, c *call) []command.Result {
	select {
	case <-c.done:
	case <-ctx.Done():
		p.giveUp(c)
		<-c.done
	}
	return c.results
}

// itemSize is about what a request takes in the log, rather more.
func itemSize(r *command.Request) int {
	n := 64
	for _, c := range r.Commands {
		n += 4
		for _, a := range c {
			n += 4 + len(a)
		}
	}
	for _, w := range r.Watches {
		n += 20 + len(w.Key)
	}
	n += 8 * len(r.Selects)
	return n
}
