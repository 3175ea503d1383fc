package resp

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Clients can send long commands much faster than a group stores them. A server that reads whatever comes holds
// a part of each, and then ends or refuses most: it is busy with bytes that it throws away. So long commands
// take turns. Who finds no room at the gate is not read, and TCP holds its client up.

const (
	// longCommand is from how many bytes on a command passes the gate.
	longCommand = maxReadBuffer
	// Those who are in hold nobody up if less than gatePace bytes come from all of them in gatePeriod.
	gatePeriod = 200 * time.Millisecond
	gatePace   = 1 << 20
	// Those who are slow keep what they have sent. For each gate's width of that the others are
	// judged over gatePatience periods more, up to twice that many.
	gatePatience = 25
	// heldBackBuffer is how many bytes the system is to take from a client that is held back, and while others are: what
	// Linux begins with. Left to itself it comes to take whole commands, which count against a container's memory too.
	heldBackBuffer = 64 << 10
)

// gate bounds the bytes of long commands, from when they begin to come in until they are answered. A
// transaction is one command to it (passage.go). Others bound replies (exit.go), work (laborious.go), costly preparations (prepare.go) and what the Store is given (bulk.go).
// Any goroutine may call it.
//
// Those who wait get the same share of bytes each, so that a command of 100 KB does not stand behind a hundred of
// 10 MB: they are let in in the order in which they would be through if all were read side by side (fair
// queueing; Demers, Keshav and Shenker, 1989).
type gate struct {
	width   int
	periods int                            // over which the pace is judged at least
	later   func(periods int, look func()) // calls it after so many, but in tests
	stats   *Stats

	mu      sync.Mutex
	taken   int                 // by the claims that are let in and not slow
	coming  map[*claim]struct{} // let in, and not complete
	waiting []*claim            // by due
	shared  int64               // bytes that one who had always waited would have had so far
	came    int                 // bytes since watch
	pace    int                 // bytes that have to come until look; 0: it is not going to be called
}

// claim is a long command's place at the gate. Its fields are guarded by the gate.
type claim struct {
	bytes   int           // that the command is expected to have
	arrived int           // of them
	tried   bool          // it has been in since watch
	slow    bool          // it takes nothing of the gate
	slowAt  int           // arrived, when it was found to be
	due     int64         // shared, when it would be through
	in      chan struct{} // closed when it is let in; nil: it has not waited
}

// newGate makes a gate that judges the pace over so many gatePeriods.
func newGate(width, periods int, stats *Stats) *gate {
	later := func(periods int, look func()) { time.AfterFunc(time.Duration(periods)*gatePeriod, look) }
	return &gate{width: width, periods: periods, later: later, stats: stats, coming: map[*claim]struct{}{}}
}

// try lets a command in if it need not wait; else it gives nil. It is told what progress is told.
func (g *gate) try(arrived, bytes int) *claim {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waiting) > 0 || !g.fits(bytes) {
		return nil
	}
	c := &claim{bytes: bytes, arrived: arrived}
	g.letIn(c)
	return c
}

// crowded says whether anybody waits.
func (g *gate) crowded() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.waiting) > 0
}

// await lets a command in when it is its turn. It gives nil if giveUp is closed before.
func (g *gate) await(arrived, bytes int, giveUp <-chan struct{}) *claim {
	c := g.join(arrived, bytes)
	g.stats.HeldBack.Add(1)
	defer g.stats.HeldBack.Add(-1)
	select {
	case <-c.in:
		return c
	case <-giveUp:
		g.leave(c)
		return nil
	}
}

// join puts a claim among those that wait.
func (g *gate) join(arrived, bytes int) *claim {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := &claim{bytes: bytes, arrived: arrived, due: g.shared + int64(bytes-arrived), in: make(chan struct{})}
	behind, _ := slices.BinarySearchFunc(g.waiting, c.due+1, func(w *claim, due int64) int { return cmp.Compare(w.due, due) })
	g.waiting = slices.Insert(g.waiting, behind, c)
	g.advance()
	return c
}

// progress is told how many bytes of a command have come, and how many it is expected to have by now. It says
// false if the claim is to be left for a new one: many who have paused may go on at once. Others never wait
// again, though they turn out longer, since all might wait for each other.
func (g *gate) progress(c *claim, arrived, bytes int) (goOn bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.came, c.arrived = g.came+arrived-c.arrived, arrived
	g.count(c, bytes, c.slow)
	g.advance()
	return !c.slow || arrived-c.slowAt < gatePace
}

// flowed is progress for claims that stay as they are, however slow they have been.
func (g *gate) flowed(bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.came += bytes
}

// resize makes the gate so many bytes wide.
func (g *gate) resize(width int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.width = width
	g.advance()
}

// complete is told that all of a command has come, with so many bytes. These count however slowly they came.
func (g *gate) complete(c *claim, bytes int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.coming, c)
	g.count(c, bytes, false)
	g.advance()
}

// leave ends a claim, whether it waits or is in.
func (g *gate) leave(c *claim) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.in != nil && !isClosed(c.in) {
		g.waiting = slices.DeleteFunc(g.waiting, func(w *claim) bool { return w == c })
	} else {
		delete(g.coming, c)
		g.count(c, 0, false)
	}
	g.advance()
}

// look keeps clients who are slow or have stopped from holding the gate. It is called while anybody waits. They
// are judged together: on a line that they share, each would be the slower the more are let in.
func (g *gate) look() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for c := range g.coming {
		if c.tried && !c.slow && g.came < g.pace {
			g.count(c, c.bytes, true)
			c.slowAt = c.arrived
		}
	}
	g.pace = 0
	g.advance()
}

// fits says whether there is room for so many bytes. One command alone is never too long.
func (g *gate) fits(bytes int) bool { return g.taken == 0 || g.taken+bytes <= g.width }

func (g *gate) letIn(c *claim) {
	g.coming[c] = struct{}{}
	g.taken += c.bytes
}

// count changes what a claim that is in takes.
func (g *gate) count(c *claim, bytes int, slow bool) {
	if !c.slow {
		g.taken -= c.bytes
	}
	if c.bytes, c.slow = bytes, slow; !slow {
		g.taken += bytes
	}
}

// advance lets in those for whom there is room.
func (g *gate) advance() {
	for len(g.waiting) > 0 && g.fits(g.waiting[0].bytes) {
		c := g.waiting[0]
		g.shared += int64(c.bytes/len(g.waiting) + 1)
		g.waiting[0], g.waiting = nil, g.waiting[1:]
		g.letIn(c)
		close(c.in)
	}
	if len(g.waiting) > 0 && g.pace == 0 {
		g.watch()
	}
}

// watch begins the time that the next look is about. If a program with many connections stands still, each of them
// that is let in brings what its socket holds, and stops. At a steady rate they would soon have to be evicted.
func (g *gate) watch() {
	stuck := 0
	for c := range g.coming {
		if c.tried = true; c.slow {
			stuck += c.arrived
		}
	}
	periods := g.periods + min(stuck/(g.width/gatePatience+1), 2*gatePatience)
	g.came, g.pace = 0, periods*gatePace
	g.later(periods, g.look)
}
