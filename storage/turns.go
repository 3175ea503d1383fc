package storage

import (
	"runtime"
	"sync/atomic"
	"time"
)

// A long read holds no lock, but a processor. The runtime gives each goroutine 10 ms in
// turn and looks at the network when all have had theirs: behind fifty long reads each
// step of a write waits for a quarter of a second, and so does a heartbeat. So long reads
// take turns on some of the processors, and the others are there for everybody else.

const (
	// freeRows is how much a read does without a turn. One that is in a Walk only for
	// the disk's sake, or hardly too long for a View, does not wait for those that are long.
	freeRows = 2048
	// turnTime is after how much time a reader lets the next one have his turn.
	turnTime = time.Millisecond
	// RowBytes is how many bytes of values are as much work as a row.
	RowBytes = 1024
)

// turns are those of all readers of a table.
type turns struct {
	taken  chan struct{} // as many as may read at a time; who has waited longest is next
	waited atomic.Int64  // ns, by all
}

// longReaders is how many read at a time: three of four processors, one of two.
func longReaders() int { return max(1, runtime.GOMAXPROCS(0)*3/4) }

// turn is one reader's. The zero turn is of one who needs none.
type turn struct {
	of   *turns
	rows int       // that he has done, as far as freeRows
	ends time.Time // zero: it is not his turn
}

// work is told of rows that the reader has passed or is about to, and returns when he
// may go on; false: that was not before the deadline.
func (t *turn) work(rows int, now, deadline time.Time) bool {
	if t.of == nil || now.Before(t.ends) {
		return true
	}
	if t.rows = min(t.rows+rows, freeRows); t.rows < freeRows {
		return true
	}
	t.leave()
	late := time.NewTimer(deadline.Sub(now))
	defer late.Stop()
	select {
	case t.of.taken <- struct{}{}:
	case <-late.C:
		t.of.waited.Add(int64(deadline.Sub(now)))
		return false
	}
	began := time.Now()
	t.of.waited.Add(int64(began.Sub(now)))
	t.ends = began.Add(turnTime)
	return true
}

// leave ends the turn, if it is his.
func (t *turn) leave() {
	if !t.ends.IsZero() {
		t.ends = time.Time{}
		<-t.of.taken
	}
}
