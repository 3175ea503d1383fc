package resp

import "time"

// lane is what an event loop keeps from one connection to the next: replies that go out
// together, and writes that go in together. Only that loop uses it.
//
// While its clients do nothing but write a command or two at a time, the loop of a small
// machine goes in step with the log: it gathers all that has come, sends it, and reads on
// when that is answered. What comes meanwhile would wait for the disk anyway, and in its
// socket it wakes no thread. See "In step with the log" in DESIGN.md.
type lane struct {
	server   *Server
	turn     turn
	convoy   *convoy // being gathered; nil: none is
	gathered int     // its commands

	only     bool          // there is no other loop
	steady   int           // convoys since the loop has served anything but short writes
	crowded  bool          // the last of them was of several connections
	behind   bool          // it has stopped waiting for a convoy, and not heard of it since
	answered chan struct{} // capacity 1: the convoy that it waits for, or did, is
	limit    *time.Timer
}

const (
	// steadyAfter is after how many convoys with nothing else between a loop goes in step.
	steadyAfter = 16
	// shortWrites is how many commands of a connection are no pipeline yet. Pipelines are
	// better parsed while those before them are carried out.
	shortWrites = 4
	// bulkyWrites is from how many bytes on the writes of a connection go by themselves:
	// a convoy is answered, or refused, as a whole.
	bulkyWrites = 8 << 10
	// A convoy goes when it has so many commands: in step, and otherwise.
	fullInStep, fullConvoy = 256, 64
	// longestStep is how long a loop waits at most.
	longestStep = 4 * time.Millisecond
)

// newLanes gives those of n loops.
func (s *Server) newLanes(n int) []lane {
	lanes := make([]lane, n)
	for i := range lanes {
		lanes[i] = lane{server: s, only: n == 1, answered: make(chan struct{}, 1), limit: time.NewTimer(longestStep)}
	}
	return lanes
}

func (l *lane) inStep() bool { return l.only && l.steady == steadyAfter }

// breakStep is called when the loop serves anything but short writes.
func (l *lane) breakStep() { l.steady = 0 }

// gather has the writes that a connection has collected go with the next convoy. Who may pass bulk does not go with it.
func (l *lane) gather(s *session, v volume) {
	bulky := v.bytes >= bulkyWrites
	if bulky || l.convoy != nil && l.convoy.bulk() != (s.bulkTurn != nil) {
		l.send()
	}
	if bulky || v.commands > shortWrites {
		l.breakStep()
	}
	if l.convoy == nil {
		l.convoy, l.gathered = l.server.newConvoy(), 0
	}
	l.convoy.join(s)
	if l.gathered += v.commands; bulky || l.gathered >= fullInStep || l.gathered >= fullConvoy && !l.inStep() {
		l.send()
	}
}

// send sends what was gathered, and says whether the Store has taken anything.
func (l *lane) send() bool {
	c := l.convoy
	if c == nil {
		return false
	}
	l.convoy, l.steady, l.crowded = nil, min(l.steady+1, steadyAfter), len(c.members) > 1
	return c.send()
}

// turned is eventloop.Hooks.Turned.
func (l *lane) turned() {
	if !l.inStep() {
		l.send()
	}
	l.turn.end(l.server.flusher)
}

// lull is eventloop.Hooks.Lull.
func (l *lane) lull() (waited bool) {
	if !l.worthWaiting() {
		l.send()
		return false
	}
	l.convoy.answered = l.answered
	if !l.send() {
		return false
	}
	l.limit.Reset(l.server.longestStep)
	select {
	case <-l.answered:
	case <-l.limit.C:
		l.behind = true
	}
	return true
}

// worthWaiting says whether the loop is to wait for what it has gathered. A node that
// is not current without asking has others to send to while its disk writes.
func (l *lane) worthWaiting() bool {
	if l.convoy == nil || len(l.convoy.members) == 1 && !l.crowded {
		return false
	}
	select {
	case <-l.answered:
		l.behind = false
	default:
	}
	return !l.behind && l.server.store.Current()
}
