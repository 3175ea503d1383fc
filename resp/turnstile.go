package resp

import (
	"runtime"
	"time"
)

// The runtime lets all goroutines that can run have their turn before one that the network has woken. If those of a
// thousand pipelines can, each step of a write waits for all of them, and so does a heartbeat: the leader loses its
// office to his readers. So they wait at a turnstile instead, which lets a few through for each round of the others.
// Who is through holds nothing, and so may wait for whatever he has to.

const (
	// stint is how long after it has passed the turnstile a connection is served without passing it again.
	stint = time.Millisecond
	// turnstileRoom is how many are let through in a round, for each processor. With fewer a
	// processor idles, held by an event loop that waits: one costs pipelines two fifths of their pace.
	turnstileRoom = 8
)

type turnstile chan struct{}

func newTurnstile() turnstile { return make(turnstile, turnstileRoom*runtime.GOMAXPROCS(0)) }

func (t turnstile) pass() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}

// giveWay is called before a piece of the work on so many commands. One alone does not wait, nor does the event loop.
func (s *session) giveWay(commands int) {
	if commands == 1 || s.guard.hurried || s.server.stopwatch()-s.passed < stint {
		return
	}
	s.server.turnstile.pass()
	s.passed = s.server.stopwatch()
}
