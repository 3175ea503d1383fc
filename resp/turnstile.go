package resp

import "time"

// stint is how long after it has passed the turnstile a connection is served without passing it again.
const stint = time.Millisecond

// giveWay is called before a piece of the work on so many commands, so that a thousand pipelines do not stand before
// raft's goroutines (package crowd). One command alone does not wait, nor does the event loop.
func (s *session) giveWay(commands int) {
	if commands == 1 || s.guard.hurried || s.server.stopwatch()-s.passed < stint {
		return
	}
	s.server.turnstile.Pass()
	s.passed = s.server.stopwatch()
}
