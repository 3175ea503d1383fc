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
//
// What a reader has passed he may keep for his answer, and who take turns all end late: a hundred would
// have most of a hundred large answers in memory together. So there are only some seats for who
// has passed much, and fewer for who has passed more. A seat is kept until the read ends.
//
// In a crowd that wait can outlast a Snapshot. So who can begin again (DB.WalkInLine) soon
// lets go of his, and waits with empty hands.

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
	seats  []seats       // in the order of their bytes
	waited atomic.Int64  // ns, by all
}

// seats are for readers who have passed so many bytes.
type seats struct {
	bytes int
	taken chan struct{}
}

// AwaitSeat sends one value to seat, which takes as long as the reads of those who
// came before, or says why it has given up.
type AwaitSeat = func(seat chan<- struct{}) error

// seatMemory is how many bytes of the process's memory make a seat of the last kind. An answer may have
// 256 MB and is copied on its way, while the one before is still being sent.
const seatMemory = 2 << 30

// open lets so many read at a time, in a process that may hold so many bytes; 0: any.
func (t *turns) open(readers int, memory int64) {
	few := readers + 3
	fewest := few
	if memory > 0 {
		fewest = int(min(max(memory/seatMemory, 1), int64(few)))
	}
	t.taken = make(chan struct{}, readers)
	t.seats = []seats{
		{1 << 20, make(chan struct{}, readers+31)},
		{4 << 20, make(chan struct{}, few)},
		{32 << 20, make(chan struct{}, fewest)},
	}
}

// wait takes one of some, unless the deadline comes first, and says when that was.
func (t *turns) wait(some chan struct{}, now, deadline time.Time) (then time.Time, ok bool) {
	late := time.NewTimer(deadline.Sub(now))
	defer late.Stop()
	select {
	case some <- struct{}{}:
		then, ok = time.Now(), true
	case <-late.C:
		then = deadline
	}
	t.waited.Add(int64(then.Sub(now)))
	return then, ok
}

// longReaders is how many read at a time: three of four processors, one of two.
func longReaders() int { return max(1, runtime.GOMAXPROCS(0)*3/4) }

// turn is one reader's. The zero turn is of one who needs none.
type turn struct {
	of     *turns
	rows   int       // that he has done, as far as freeRows
	ends   time.Time // zero: it is not his turn
	bytes  int       // of the rows that he has passed, or that he has made of them
	seated int       // he has one of each of so many of turns.seats

	stays   time.Duration // how long he waits for a seat; 0: until the deadline
	crowded bool          // he has waited for one in vain
}

// work is told of rows that the reader has passed or is about to, and returns when he
// may go on; false: that was not before the deadline.
func (t *turn) work(rows int, now, deadline time.Time) bool {
	if t.of == nil {
		return true
	}
	var ok bool
	for ; t.seated < len(t.of.seats) && t.bytes >= t.of.seats[t.seated].bytes; t.seated++ {
		t.leave()
		until := deadline
		if t.stays > 0 && t.stays < deadline.Sub(now) {
			until = now.Add(t.stays)
		}
		if now, ok = t.of.wait(t.of.seats[t.seated].taken, now, until); !ok {
			t.crowded = true
			return false
		}
	}
	if now.Before(t.ends) {
		return true
	}
	if t.rows = min(t.rows+rows, freeRows); t.rows < freeRows {
		return true
	}
	t.leave()
	if now, ok = t.of.wait(t.of.taken, now, deadline); ok {
		t.ends = now.Add(turnTime)
	}
	return ok
}

// sit gets the seat that he has waited for in vain, for who has no Snapshot, and the next: he may well need that too.
// The last kind is so scarce that he takes it only when he does.
func (t *turn) sit(await AwaitSeat) error {
	defer func(began time.Time) { t.of.waited.Add(int64(time.Since(began))) }(time.Now())
	t.crowded, t.bytes = false, 0
	for wanted := max(t.seated+1, len(t.of.seats)-1); t.seated < wanted; t.seated++ {
		if err := await(t.of.seats[t.seated].taken); err != nil {
			return err
		}
	}
	return nil
}

// end gives up turn and seats.
func (t *turn) end() {
	t.leave()
	for ; t.seated > 0; t.seated-- {
		<-t.of.seats[t.seated-1].taken
	}
}

// leave ends the turn, if it is his.
func (t *turn) leave() {
	if !t.ends.IsZero() {
		t.ends = time.Time{}
		<-t.of.taken
	}
}
