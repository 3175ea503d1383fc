package resp

import (
	"cmp"
	"errors"
	"time"
)

// passage is a connection's way through the gate, with a long command or a long transaction.
type passage struct {
	claim   *claim // nil: it is not in
	whole   bool   // all that the claim is for has come
	inMulti bool
	queued  int    // bytes, since MULTI
	widen   func() // its socket, which is narrow from when it was held back until nobody is any more; else nil
}

// multiShare is which part of the gate a transaction takes at least until its EXEC has come, since it announces no
// length. So few come in side by side that there is memory for them if all turn out as long as the Store takes them.
const multiShare = 8

var errNoTurn = errors.New("a long command has to wait for its turn")

// passGate is called before more is read. Who has not logged in has no long commands to speak of, and must
// hold nobody up.
func (g *guardConn) passGate(wait bool) error {
	p := &g.passage
	if p.widen != nil && !g.gate.crowded() { // on a long line he would be slow for good
		p.widen()
		p.widen = nil
	}
	arrived, expected := g.parser.Progress()
	arrived, expected = p.queued+arrived, p.queued+expected
	if p.claim == nil && (expected < longCommand || !g.authenticated || !g.midway()) {
		return nil
	}
	if p.inMulti {
		expected = max(expected, g.gate.width/multiShare)
	}
	if p.claim != nil && g.gate.progress(p.claim, arrived, expected) {
		return nil
	}
	g.leaveGate()
	if p.claim = g.gate.try(arrived, expected); p.claim != nil {
		return nil
	}
	if !wait {
		return errNoTurn
	}
	return g.awaitTurn(arrived, expected)
}

// longestBackoff is the most that TCP waits before it sends again what was lost: TCP_RTO_MAX of Linux.
const longestBackoff = 2 * time.Minute

// awaitTurn holds the client back, for a time that does not count as his. Nor does as much again: a socket that
// becomes narrow drops what is on its way, and the sender tries again after twice as long each time.
func (g *guardConn) awaitTurn(arrived, expected int) error {
	if socket, ok := belowTLS(g.Conn).(interface{ Narrow(int) func() }); ok && g.passage.widen == nil {
		g.passage.widen = socket.Narrow(heldBackBuffer)
	}
	began := time.Now()
	if g.passage.claim = g.gate.await(arrived, expected, g.ended); g.passage.claim == nil {
		return errConnClosed
	}
	if waited := time.Since(began); g.midway() {
		g.started = cmp.Or(g.started, began).Add(waited + min(waited, longestBackoff))
	}
	return nil
}

// beginMulti, queued and endMulti follow a transaction.
func (g *guardConn) beginMulti() { g.passage.inMulti = true }

func (g *guardConn) queued(bytes int) { g.passage.queued += bytes }

func (g *guardConn) endMulti() {
	g.cameWhole(g.passage.queued)
	g.passage.inMulti, g.passage.queued = false, 0
}

// cameWhole is told of a command or a transaction that is complete. A claim is for the first after it was made.
func (g *guardConn) cameWhole(bytes int) {
	if p := &g.passage; p.claim != nil && !p.whole {
		g.gate.complete(p.claim, bytes)
		p.whole = true
	}
}

// answered is called when replies go. What was whole has been carried out then, or has begun to wait for
// something else than the group. A transaction keeps its place as long as more of it is there.
func (g *guardConn) answered() {
	if p := &g.passage; p.claim != nil && (p.whole || !g.midway()) {
		g.leaveGate()
	}
}

// leaveGate makes room for others.
func (g *guardConn) leaveGate() {
	if p := &g.passage; p.claim != nil {
		g.gate.leave(p.claim)
		p.claim, p.whole = nil, false
	}
}
