package storage

import (
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// longRead is how many rows a table has whose readers need turns.
const longRead = 4 * freeRows

// tableForTurns has one reader read at a time.
func tableForTurns(t *testing.T) *DB {
	db := tempDB(t, Options{longReaders: 1, light: true})
	b := db.Begin()
	for i := range longRead {
		b.Set([]byte{'k', byte(i >> 8), byte(i)}, []byte("v"))
	}
	b.Set([]byte("large"), make([]byte, longRead*RowBytes))
	b.Commit(State{Index: 1})
	return db
}

// Not beside other tests: the readers yield two thousand times, and would wait for all that compute each time.
func TestLongReadersReadOneAtATime(t *testing.T) {
	db := tableForTurns(t)
	var reading, met atomic.Int32
	var readers sync.WaitGroup
	for range 8 {
		readers.Go(func() {
			rows := 0
			err := db.Walk(func(r Reader, _ State) error {
				r.Ascend(nil, []byte("l"), func(_, _ []byte) bool {
					if rows++; rows > 2*freeRows && rows%16 == 0 {
						if reading.Add(1) > 1 {
							met.Add(1)
						}
						runtime.Gosched()
						reading.Add(-1)
					}
					return true
				})
				return nil
			})
			if err != nil || rows != longRead {
				t.Errorf("%d rows were read: %v", rows, err)
			}
		})
	}
	readers.Wait()
	if met.Load() > 0 || len(db.turns.taken) > 0 {
		t.Errorf("readers have met %d times, and left %d turns taken", met.Load(), len(db.turns.taken))
	}
}

func TestWhoReadsForEverLetsOthersHaveTheirTurn(t *testing.T) {
	t.Parallel()
	db := tableForTurns(t)
	var enough atomic.Bool
	begun, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		ended <- db.Walk(func(r Reader, _ State) error {
			r.(Worker).Work(longRead)
			close(begun)
			for !enough.Load() {
				r.Get([]byte("k"))
			}
			return nil
		})
	}()
	<-begun
	err := db.Walk(func(r Reader, _ State) error { r.(Worker).Work(longRead); return nil })
	enough.Store(true)
	if err = errors.Join(err, <-ended); err != nil {
		t.Fatal(err)
	}
}

// The turn does not come here, so who waits for it fails.
func TestWhoWaitsForHisTurn(t *testing.T) {
	t.Parallel()
	db := tableForTurns(t)
	db.turns.taken <- struct{}{}
	rows := func(n int) func(_, _ []byte) bool {
		return func(_, _ []byte) bool { n--; return n > 0 }
	}
	for _, tc := range []struct {
		name  string
		read  func(s *Snapshot)
		waits bool
	}{
		{"a row", func(s *Snapshot) { s.Get([]byte("k")) }, false},
		{"a page of a list", func(s *Snapshot) { s.Ascend(nil, nil, rows(1000)) }, false},
		{"a long walk", func(s *Snapshot) { s.Ascend(nil, nil, rows(longRead)) }, true},
		{"a long walk back", func(s *Snapshot) { s.Descend(nil, []byte("l"), rows(longRead)) }, true},
		{"a large value", func(s *Snapshot) { s.Get([]byte("large")) }, true},
		{"work without rows", func(s *Snapshot) { s.Work(longRead) }, true},
		{"a search that never ends", func(s *Snapshot) {
			for {
				s.Get([]byte("nothing"))
			}
		}, true},
		{"walks that never find anything", func(s *Snapshot) {
			for {
				s.Ascend([]byte("z"), nil, rows(1))
			}
		}, true},
	} {
		err := db.Walk(func(r Reader, _ State) error {
			s := r.(*Snapshot)
			if tc.waits {
				s.deadline = time.Now().Add(20 * time.Millisecond)
			}
			tc.read(s)
			return nil
		})
		if errors.Is(err, ErrExpired) != tc.waits {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
	if db.Stats().ReadersWaited == 0 {
		t.Error("the waiting is not counted")
	}
}

// Who would be one too many with much in his hands waits, while those with less go on.
func TestOnlySomeReadersHavePassedMuchAtATime(t *testing.T) {
	t.Parallel()
	db := tableForTurns(t)
	last := db.turns.seats[1] // that a reader of this table needs
	read := func(within time.Duration, fn func(s *Snapshot)) error {
		return db.Walk(func(r Reader, _ State) error {
			s := r.(*Snapshot)
			s.deadline = time.Now().Add(within)
			fn(s)
			return nil
		})
	}
	much := func(s *Snapshot) { s.Get([]byte("large")) }
	if err := read(time.Hour, much); err != nil {
		t.Fatal(err)
	}
	for range cap(last.taken) {
		last.taken <- struct{}{} // none is taken by who has ended
	}
	if err := read(20*time.Millisecond, much); !errors.Is(err, ErrExpired) {
		t.Errorf("without a seat a read ends with %v", err)
	}
	all := func(_, _ []byte) bool { return true }
	if err := read(20*time.Millisecond, func(s *Snapshot) { s.Ascend(nil, nil, all) }); !errors.Is(err, ErrExpired) {
		t.Errorf("without a seat a walk ends with %v", err)
	}
	if err := read(20*time.Millisecond, func(s *Snapshot) { s.Holds(last.bytes) }); !errors.Is(err, ErrExpired) {
		t.Errorf("without a seat, who makes much of no rows ends with %v", err)
	}
	if err := read(time.Hour, func(s *Snapshot) { s.Ascend(nil, []byte("l"), all) }); err != nil {
		t.Errorf("a walk that passes little ends with %v", err)
	}
	if n := len(db.turns.seats[0].taken); n > 0 {
		t.Errorf("%d seats stay taken", n)
	}
}

// Who can begin again lets go of his snapshot while he waits behind a crowd, and reads
// what is there when it is his turn.
func TestAReaderInLineBeginsAgain(t *testing.T) {
	t.Parallel()
	gone := errors.New("gone")
	for level := range 2 {
		for _, givesUp := range []error{nil, gone} {
			db := tableForTurns(t)
			seats := db.turns.seats[level].taken
			for range cap(seats) {
				seats <- struct{}{}
			}
			var first, last *Snapshot
			var seated bool
			var read []uint64
			err := db.WalkInLine(func(seat chan<- struct{}) error {
				if !first.closed || len(db.turns.taken) > 0 {
					t.Error("he waits with his snapshot, or his turn")
				}
				if seat == seats {
					db.Begin().Commit(State{Index: 2})
					for len(seats) > 0 {
						<-seats
					}
				}
				if givesUp == nil {
					seat <- struct{}{}
				}
				return givesUp
			}, func(r Reader, st State) error {
				if s := r.(*Snapshot); first == nil {
					if first = s; s.turn.stays <= 0 || s.turn.stays > db.opt.ReaderLifetime/2 {
						t.Errorf("he would stay for %v", s.turn.stays)
					}
					s.turn.stays = time.Millisecond
				}
				r.Get([]byte("large"))
				read, last = append(read, st.Index), r.(*Snapshot)
				return nil
			}, func() {
				if seated = len(seats) == 1; !last.closed || len(db.turns.taken) > 0 {
					t.Error("he has still his snapshot, or his turn")
				}
			})
			if seated != (givesUp == nil) {
				t.Errorf("with what he has read he keeps his seat: %t", seated)
			}
			if err != givesUp || givesUp == nil && !slices.Equal(read, []uint64{2}) || givesUp != nil && read != nil {
				t.Errorf("without seat %d he has read the states %v, and is told %v; want %v", level, read, err, givesUp)
			}
			if n := len(db.turns.seats[0].taken) + len(db.turns.seats[1].taken); n > 0 {
				t.Errorf("%d seats stay taken", n)
			}
		}
	}
}

// With 1 GB there is room for one answer of hundreds of megabytes. Who has stood in line for a lesser one leaves that seat free.
func TestHugeAnswersAreMadeOneAtATime(t *testing.T) {
	t.Parallel()
	for memory, want := range map[int64]int{768 << 20: 1, 4 << 30: 2, 64 << 30: 4, 0: 4} {
		var all turns
		if all.open(1, memory); cap(all.seats[2].taken) != want {
			t.Errorf("with %d MB there are %d seats, want %d", memory>>20, cap(all.seats[2].taken), want)
		}
	}
	for holds, want := range map[int]struct{ begins, seats int }{8 << 20: {2, 0}, 100 << 20: {3, 1}} {
		db := tempDB(t, Options{longReaders: 1, light: true, Memory: 1 << 30})
		lesser, huge := db.turns.seats[1].taken, db.turns.seats[2].taken
		for range cap(lesser) {
			lesser <- struct{}{}
		}
		huge <- struct{}{}
		begins, seats := 0, 0
		err := db.WalkInLine(func(seat chan<- struct{}) error {
			switch seat { // somebody ends, and he gets that seat
			case lesser:
			case huge:
				seats++
			default:
				t.Error("he waits for a seat that he has")
			}
			return nil
		}, func(r Reader, _ State) error {
			begins++
			r.(*Snapshot).turn.stays = time.Millisecond
			r.(Worker).Holds(holds)
			return nil
		}, func() {})
		if err != nil || begins != want.begins || seats != want.seats || len(huge) != 1-want.seats {
			t.Errorf("for %d MB he has begun %d times and taken the last seat %d times, which %d have now (%v)", holds>>20, begins, seats, len(huge), err)
		}
	}
}

func TestAReaderWhoIsTooSlowByHimselfDoesNotBeginAgain(t *testing.T) {
	t.Parallel()
	calls := 0
	err := tableForTurns(t).WalkInLine(nil, func(r Reader, _ State) error {
		calls++
		r.Get([]byte("large"))
		r.(*Snapshot).deadline = time.Time{}
		r.Get([]byte("large"))
		return nil
	}, nil)
	if !errors.Is(err, ErrExpired) || calls != 1 {
		t.Errorf("he has begun %d times, and is told %v", calls, err)
	}
}

func TestAReaderWhoPanicsLeavesHisTurn(t *testing.T) {
	t.Parallel()
	db := tableForTurns(t)
	defer func() {
		if p := recover(); p != "his own" || len(db.turns.taken) > 0 {
			t.Errorf("panic %v, %d turns taken", p, len(db.turns.taken))
		}
	}()
	_ = db.Walk(func(r Reader, _ State) error {
		r.(Worker).Work(longRead)
		panic("his own")
	})
}
