package node

import "github.com/parlorchat/parlor/raftfsm"

// Requests leave pending in the order in which they came, for as long as all that wait can go at once. An import
// may have tens of thousands waiting, seconds of the group's work, and a visitor's message is not to stand behind
// them. So then those that are not bulk (command.Request.Bulk) have half of each portion to themselves. Each
// of the two kinds keeps its order, and bulk passes nobody.

// way is how far requests have been taken since the last rewind.
type way struct {
	number   uint64 // from 1
	next     uint64 // all below are taken
	ahead    uint64 // all below are, or are bulk
	underWay int    // taken, and without an outcome
	loads    byKind // of these
	window   load   // beyond which no more bulk is taken; the zero value: there is none
	owed     bool   // those that went ahead have left no room for the first in line
}

// saturated says whether bulk has to wait for outcomes.
func (w *way) saturated() bool { return w.window != load{} && !w.loads.bulk.within(w.window) }

// portion is requests that are taken together.
type portion struct {
	data  []byte
	items int
	load  load
}

// take appends encoded requests to dst, no more than most but at least one if
// any may go, and says how many and what they come to.
func (p *pending) take(dst []byte, most load) (out []byte, items int, taken load) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.carried = true
	into := portion{data: dst}
	if !p.way.owed && !p.loads.all().minus(p.way.loads.all()).within(most) {
		p.takeAhead(&into, most.half())
	}
	ahead := into.items
	full := p.takeInOrder(&into, most)
	p.way.owed = full && into.items == ahead
	if p.way.saturated() { // be it only by this portion: bulk has no use for the rest of it
		p.takeAhead(&into, most)
	}
	if into.items > 0 && p.untaken() > 0 {
		p.signal() // whoever takes next finds more
	}
	return into.data, into.items, into.load
}

// takeRest is take of what is not bulk.
func (p *pending) takeRest(dst []byte, most load) (out []byte, items int, taken load) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.carried = true
	into := portion{data: dst}
	p.takeAhead(&into, most)
	return into.data, into.items, into.load
}

// takeAhead takes what is not bulk.
func (p *pending) takeAhead(into *portion, most load) {
	w := &p.way
	for w.ahead = max(w.ahead, w.next); w.ahead < p.end; w.ahead++ {
		if s := p.slot(w.ahead); p.waits(s) && !s.req.Bulk && !p.takeOne(into, w.ahead, most) {
			return
		}
	}
}

// takeInOrder takes the first in line, and says whether it has ended at one that does not fit.
func (p *pending) takeInOrder(into *portion, most load) (full bool) {
	for w := &p.way; w.next < p.end; w.next++ {
		switch s := p.slot(w.next); {
		case !p.waits(s):
		case s.req.Bulk && w.saturated():
			return false
		case !p.takeOne(into, w.next, most):
			return true
		}
	}
	return false
}

// takeOne takes a request if it fits, which the first always does.
func (p *pending) takeOne(into *portion, seq uint64, most load) (fits bool) {
	s := p.slot(seq)
	more := into.load.plus(s.load)
	if into.items > 0 && !more.within(most) {
		return false
	}
	into.data = raftfsm.AppendItem(into.data, &raftfsm.Item{Origin: p.origin, Boot: p.boot, Seq: seq, DoneBelow: p.first, Request: s.req})
	into.items, into.load = into.items+1, more
	s.way = p.way.number
	p.way.underWay++
	p.way.loads.add(s.load, s.req.Bulk)
	return true
}

// landed is told of a request that is about to get its outcome.
func (p *pending) landed(s *slot) {
	if p.waits(s) {
		return
	}
	before := p.way.saturated()
	p.way.underWay--
	if p.way.loads.remove(s.load, s.req.Bulk); before && !p.way.saturated() {
		p.signal()
	}
}

// waits says whether there is a request in a slot that is still to be taken.
func (p *pending) waits(s *slot) bool { return s.call != nil && s.way != p.way.number }

// untaken is how many are.
func (p *pending) untaken() int { return p.count - p.way.underWay }

// queued is what they come to.
func (p *pending) queued() byKind {
	p.mu.Lock()
	defer p.mu.Unlock()
	return byKind{p.loads.bulk.minus(p.way.loads.bulk), p.loads.rest.minus(p.way.loads.rest)}
}

// hadBystander says whether a client has written anything but bulk since it was called last.
func (p *pending) hadBystander() bool { return p.bystander.Swap(false) }

// enough tells whether at least few requests wait to be taken. If not, arrived
// says so once they do, or once nothing that was taken is without an outcome.
func (p *pending) enough(few int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.few = few
	return p.untaken() >= few
}

// enoughBeside is enough for one in so many of those that were taken and have
// no outcome.
func (p *pending) enoughBeside(part int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.few = p.way.underWay / part
	return p.untaken() >= p.few
}

// narrow has bulk wait here while more than window of it is under way, until the next rewind.
func (p *pending) narrow(window load) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.way.window = window
}

// rewind makes everything without an outcome ready to be taken again.
func (p *pending) rewind() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.carried = false
	p.newWay(load{})
}

func (p *pending) newWay(window load) {
	p.way = way{number: p.way.number + 1, next: p.first, window: window}
	if p.count > 0 {
		p.signal()
	}
}
