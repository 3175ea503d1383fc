package resp

import (
	"sync"
	"sync/atomic"
)

// Some libraries ask for INFO whenever they connect, and after a failure thousands do so at the same time. What is
// counted for it takes the longer the more they are, so they share a count.

// shared is work of which one result will do for all who have asked before it was begun.
type shared[T any] struct {
	mu     sync.Mutex // held while the work is done
	begun  atomic.Uint64
	result T
}

// get gives the result of work that was begun after the call, be it another caller's.
func (s *shared[T]) get(work func() T) T {
	asked := s.begun.Load()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.begun.CompareAndSwap(asked, asked+1) {
		s.result = work()
	}
	return s.result
}

// census is what is told of all connections together.
type census struct {
	subscribers           int
	mostInput, mostOutput int64 // bytes that one of them has waiting
	normalBytes           int64 // memory of those that do not subscribe
	pubsubBytes           int64
}

func (s *Server) takeCensus() census {
	return s.census.get(func() (all census) {
		for _, c := range s.connected() {
			all.mostInput = max(all.mostInput, c.guard.held.Load())
			all.mostOutput = max(all.mostOutput, int64(c.guard.out.waiting()))
			if c.class() == classPubsub {
				all.subscribers++
				all.pubsubBytes += c.memory()
			} else {
				all.normalBytes += c.memory()
			}
		}
		return all
	})
}
