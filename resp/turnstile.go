package resp

import "github.com/parlorchat/parlor/crowd"

// giveWay is called before a piece of the work on so many commands, so that a thousand pipelines do not stand before
// raft's goroutines. One command alone does not wait, nor does the event loop.
func (s *session) giveWay(commands int) {
	if commands == 1 || s.guard.hurried || s.server.stopwatch()-s.passed < crowd.Stint {
		return
	}
	s.server.turnstile.Pass()
	s.passed = s.server.stopwatch()
}
