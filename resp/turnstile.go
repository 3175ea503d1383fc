package resp

import "github.com/parlorchat/parlor/crowd"

// turnstiles keep the goroutines of thousands of connections from standing before raft's. There are three, so that
// nobody waits behind who has not logged in, nor a single command behind pipelines.
type turnstiles struct{ strangers, singles, pipelines func() }

func newTurnstiles() turnstiles {
	return turnstiles{crowd.NewTurnstile().Pass, crowd.NewTurnstile().Pass, crowd.NewTurnstile().Pass}
}

// giveWay is called before a piece of the work on so many commands, or on bytes that have been none yet. The event loop does not wait.
func (s *session) giveWay(commands int) {
	if s.guard.hurried || s.server.stopwatch()-s.passed < crowd.Stint {
		return
	}
	switch pass := &s.server.turnstiles; {
	case !s.authenticated():
		pass.strangers()
	case commands > 1:
		pass.pipelines()
	default:
		pass.singles()
	}
	s.passed = s.server.stopwatch()
}
