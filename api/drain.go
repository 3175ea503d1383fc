package api

import (
	"context"
	"sync"
	"time"
)

// reason is why a node wants those who listen to go to another one; several are or-ed.
type reason uint8

const (
	drained  reason = 1 << iota // an operator wants it
	stopping                    // for good
	stale                       // it would hear of no events, and they would not know
)

// staleEvery is how often Config.Stale is asked.
const staleEvery = 250 * time.Millisecond

// drainState says whether this node wants its clients to go, and why.
type drainState struct {
	mu      sync.Mutex
	reasons reason
	on      chan struct{} // closed while there are any
}

func newDrainState() *drainState { return &drainState{on: make(chan struct{})} }

// has says whether any of some reasons holds.
func (d *drainState) has(some reason) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reasons&some != 0
}

// begun is closed when there is a reason.
func (d *drainState) begun() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.on
}

// sendAway says whether a reason holds from now on. While any does, sockets are closed
// with code 4002, long-polls are answered, and new ones refused. Other calls go on.
func (s *Server) sendAway(why reason, holds bool) {
	d := s.drain
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.reasons
	if d.reasons &^= why; holds {
		d.reasons |= why
	}
	switch {
	case d.reasons == before:
	case d.reasons == 0:
		d.on = make(chan struct{})
		s.sockets.comeBack()
	default:
		if before == 0 {
			close(d.on)
		}
		s.sockets.goAway(d.reasons&stopping != 0)
	}
}

// Drain tells those who listen to use another node, until Resume.
// Shutdown does it too, for good.
func (s *Server) Drain() { s.sendAway(drained, true) }

// Resume takes in again those who listen.
func (s *Server) Resume() { s.sendAway(drained, false) }

// followStale sends those who listen away for as long as the node is stale, until ctx ends.
func (s *Server) followStale(ctx context.Context) {
	every := time.NewTicker(staleEvery)
	defer every.Stop()
	for {
		select {
		case <-every.C:
			s.sendAway(stale, s.cfg.Stale())
		case <-ctx.Done():
			return
		}
	}
}

// isDraining says whether this node wants its clients to go.
func (s *Server) isDraining() bool { return s.drain.has(drained | stopping | stale) }
