package node

import (
	"sync"
	"time"
)

// effort is how many things were begun, and for how long any of them was under way.
type effort struct {
	Count uint64        `json:"count"`
	Time  time.Duration `json:"nanoseconds"`
}

// each is the time for one of them since before. If none was begun it is all of the time.
func (e effort) each(before effort) time.Duration { return e.eachOf(e.Count, before) }

// eachOf is the same for things that were parts of so many at most.
func (e effort) eachOf(most uint64, before effort) time.Duration {
	return (e.Time - before.Time) / time.Duration(max(min(e.Count-before.Count, most), 1))
}

// stopwatch adds an effort up. Any goroutine may use it.
type stopwatch struct {
	mu       sync.Mutex
	sum      effort
	underWay int       // calls of begin without their end
	since    time.Time // that there is any
}

// begin is called before so many things are done together, and end when they are.
func (s *stopwatch) begin(count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sum.Count += uint64(count)
	if s.underWay++; s.underWay == 1 {
		s.since = time.Now()
	}
}

func (s *stopwatch) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.underWay--; s.underWay == 0 {
		s.sum.Time += time.Since(s.since)
	}
}

// begun is how many things were, and whether any is still under way.
func (s *stopwatch) begun() (count uint64, underWay bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sum.Count, s.underWay > 0
}

// soFar includes what is under way.
func (s *stopwatch) soFar() effort {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.sum
	if s.underWay > 0 {
		e.Time += time.Since(s.since)
	}
	return e
}
