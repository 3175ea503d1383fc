package resp

import (
	"sync"
	"sync/atomic"
	"testing"
)

// While one counts, a crowd writes and asks. None of them gets that count, and few count themselves.
func TestACrowdSharesTheNextCount(t *testing.T) {
	t.Parallel()
	const crowd = 1000
	var s shared[int64]
	var written, counts atomic.Int64
	var all, asking sync.WaitGroup
	count := func() int64 {
		counts.Add(1)
		return written.Load()
	}
	asking.Add(crowd)
	s.get(func() int64 {
		for range crowd {
			all.Go(func() {
				own := written.Add(1)
				asking.Done()
				if got := s.get(count); got < own {
					t.Errorf("who wrote the %dth is told of %d", own, got)
				}
			})
		}
		asking.Wait()
		return 0
	})
	if all.Wait(); counts.Load() > crowd/2 {
		t.Errorf("%d of %d have counted", counts.Load(), crowd)
	}
}
