package storage

import (
	"sync"
	"time"
)

// A checkpoint rests, and writers go as fast as they like, until half of their room is taken. That is right if it can do
// its work while they take the other half. If it cannot, they pay for both afterwards, and crawl through most of it.
// Its rows do not show how long it will take, for they may go to a hundred pages or to one each; nor does its
// beginning, which is the journal. Under a load that lasts, the checkpoint before does.

// schedule expects the checkpoint under way to work for as long as the one before.
type schedule struct {
	mu     sync.Mutex
	began  time.Time     // zero: none is under way
	rested time.Duration // since then
	worked time.Duration // by the one before
}

func (s *schedule) begin(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began, s.rested = now, 0
}

func (s *schedule) noteRest(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rested += d
}

func (s *schedule) end(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.began, s.worked = time.Time{}, now.Sub(s.began)-s.rested
}

// passed is which part of the expected time has passed. It is 1 after that, and when nothing is expected.
func (s *schedule) passed(now time.Time) float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	since := max(now.Sub(s.began), lullSpan) // a shorter time says nothing of the writers' rate
	if s.began.IsZero() || since >= s.worked {
		return 1
	}
	return since.Seconds() / s.worked.Seconds()
}

// leisure is room, or 0 if writers are so fast that the checkpoint could not do its work after its rests.
func (db *DB) leisure() float64 {
	active, may, most := db.used(0)
	if float64(active) > float64(most-may/2)*db.schedule.passed(time.Now()) {
		return 0
	}
	return db.room()
}

// AheadOfSchedule says whether writers have taken more of their room in memory than a head start and what is due, if
// the rest is to last for as long as the checkpoint before has worked. That is a guess: nobody should wait long for it.
func (db *DB) AheadOfSchedule() bool {
	active, _, most := db.used(0)
	part := db.schedule.passed(time.Now())
	ahead := part < 1 && float64(active) > float64(most)*due(part)
	if ahead {
		db.lull.end()
	}
	return ahead
}
