package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/testdata/long"
)

// waste makes objects and rooms of rows, and leaves them.
type waste struct {
	db    *DB
	index uint64
	rows  map[string]string // that stay
}

func objectID(n int) string { return fmt.Sprintf("%08d", n) }

func (w *waste) set(rows ...string) {
	w.index++
	set(w.db, w.index, rows...)
}

// object makes an object of n rows of two kinds; it is garbage when its row is
// written that the result gives.
func (w *waste) object(id, n int) (left []string) {
	rows := make([]string, 0, 2*n)
	for i := range n {
		kind := "h"
		if i%3 == 0 {
			kind = "e"
		}
		rows = append(rows, kind+objectID(id)+fmt.Sprintf("%06d", i), "value")
	}
	w.set(rows...)
	return []string{"g" + objectID(id), "eh"}
}

// room makes a room of n keys, every fifth of which has an object of 10 rows.
func (w *waste) room(number byte, n int) (left []string) {
	rows := make([]string, 0, 4*n)
	for i := range n {
		owned := ""
		if i%5 == 0 {
			id := int(number)*1_000_000 + i
			w.object(id, 10)
			owned = "eh" + objectID(id)
		}
		rows = append(rows, "k"+string(number)+fmt.Sprint(i), owned, "m"+string(number)+fmt.Sprint(i), "value of the key")
	}
	w.set(rows...)
	return []string{"r" + string(number), "kmtw"}
}

// keep makes rows that stay, around those that go.
func (w *waste) keep() {
	w.rows = map[string]string{}
	var rows []string
	for _, prefix := range []string{"a", "e" + objectID(0), "e" + objectID(999_999_99), "h" + objectID(0), "k\x01", "m\x01", "m\xf0", "z"} {
		for i := range 10 {
			k := prefix + fmt.Sprint(i)
			w.rows[k] = "stays"
			rows = append(rows, k, "stays")
		}
	}
	w.set(rows...)
}

func (w *waste) check(t *testing.T) {
	t.Helper()
	if got := dbContents(t, w.db); !maps.Equal(got, w.rows) {
		t.Errorf("%d rows are left, want %d", len(got), len(w.rows))
	}
}

// wait waits until no garbage is left, for as long as any goes.
func (w *waste) wait(t *testing.T) {
	t.Helper()
	w.db.hasty.Add(1) // no breaks
	defer w.db.hasty.Add(-1)
	var deadline time.Time
	for gone := uint64(0); ; {
		if now := w.db.garbage.Load(); now > gone || deadline.IsZero() {
			gone, deadline = now, time.Now().Add(30*time.Second)
		}
		w.db.disk.Lock()
		collecting := w.db.collecting
		w.db.disk.Unlock()
		if !collecting {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("garbage is left")
		}
		time.Sleep(time.Millisecond)
	}
}

// What was deleted at once goes without another checkpoint, after a restart
// too, and nothing else goes.
func TestGarbageGoesInTheBackground(t *testing.T) {
	t.Parallel()
	dir := memDir(t)
	opt := Options{LookedUp: "ehkm", CompactBytes: -1, steps: steps{rows: 64, bytes: 1 << 20}, light: true, Logger: slog.New(slog.DiscardHandler)}
	w := &waste{db: openDB(t, dir, opt)}
	w.keep()
	object, room := w.object(5, 10_000), w.room('!', 5000)
	checkpoint(t, w.db)
	w.set(object...)
	checkpoint(t, w.db) // one row, and one row of garbage
	w.wait(t)
	for i := range 10_000 {
		for _, kind := range "eh" {
			if _, ok := w.db.recent.get(fmt.Appendf(nil, "%c%s%06d", kind, objectID(5), i)); ok {
				t.Fatalf("row %d of an object that is gone is kept", i)
			}
		}
	}
	w.set(room...)
	checkpoint(t, w.db)
	if err := w.db.Close(); err != nil { // wherever that comes to
		t.Fatal(err)
	}
	w.db = openDB(t, dir, opt)
	defer w.db.Close()
	w.wait(t)
	w.check(t)
	if s := w.db.Stats(); s.GarbageLeft {
		t.Errorf("stats %+v", s)
	}
}

// Temporary objects, which come and go between two checkpoints, cost the data file nothing but the row that
// names them; what was there of one that has grown since is removed. So it is where the process ends in
// the middle.
func TestWhatIsDeletedAlreadyIsNotFiled(t *testing.T) {
	t.Parallel()
	for _, point := range []string{"journal-named", "checkpoint-step", "checkpoint-published"} {
		t.Run(point, func(t *testing.T) {
			dir, crashed := memDir(t), memDir(t)
			var armed atomic.Bool
			opt := Options{LookedUp: "eh", CompactBytes: -1, steps: steps{rows: 16, bytes: 1 << 20}, light: true, Logger: slog.New(slog.DiscardHandler)}
			opt.Crash = func(at string) {
				if at == point && armed.Swap(false) {
					copyFolder(t, dir, crashed)
				}
			}
			w := &waste{db: openDB(t, dir, opt)}
			const filed = 30
			w.object(7, filed)
			checkpoint(t, w.db)
			w.keep()
			run := make([]Row, 2*leastRun)
			for i := range run {
				run[i].Key = fmt.Appendf(nil, "z%s%06d", objectID(6), i)
			}
			b := w.db.Begin()
			b.SetRun(run)
			b.Commit(w.db.state)
			w.set(slices.Concat(w.object(5, 3000), w.object(7, 3000), []string{"g" + objectID(6), "z"})...)
			armed.Store(true)
			checkpoint(t, w.db)
			w.wait(t)
			w.check(t)
			if n := w.db.Stats().GarbageCollected; n != filed+3 {
				t.Errorf("%d rows were removed, want the %d that were in the file and the 3 that name objects", n, filed)
			}
			if err := w.db.Close(); err != nil {
				t.Fatal(err)
			}
			w.db = openDB(t, crashed, opt)
			defer w.db.Close()
			<-w.db.whole()
			w.wait(t)
			w.check(t)
		})
	}
}

// However often everything is deleted, the file does not grow: neither with a
// goroutine that removes garbage nor by checkpoints alone, when they follow
// each other.
func TestFileIsBoundedByData(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, rest := range map[string]bool{"with time in between": true, "without": false} {
		t.Run(name, func(t *testing.T) {
			w := &waste{db: openDB(t, memDir(t), Options{
				CompactBytes: -1, steps: steps{rows: 256, bytes: 1 << 20}, light: true, Logger: slog.New(slog.DiscardHandler),
			})}
			defer w.db.Close()
			w.db.hasty.Add(1) // no breaks
			var first int64
			var left []string
			for round := range 12 {
				w.set(left...)
				left = w.room(byte('A'+round), 3000)
				checkpoint(t, w.db)
				if rest {
					w.wait(t)
				}
				if round == 0 {
					first = w.db.Stats().FileBytes
				}
			}
			if now := w.db.Stats().FileBytes; now > 4*first {
				t.Errorf("the file has grown from %d to %d bytes", first, now)
			}
		})
	}
}

// A compaction that meets garbage takes none of it for rows, whatever of it was
// copied before it was removed.
func TestGarbageBesideACompaction(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 7))
		opt := smallSteps
		opt.GarbageBudget = 1 + r.IntN(60)
		w := &waste{db: openDB(t, memDir(t), opt)}
		w.keep()
		left := w.object(1, 200)
		left = append(left, w.object(3, 100)...)
		left = append(left, w.room('!', 60)...)
		checkpoint(t, w.db)
		var c *rowCopy
		for done := false; !done; {
			var err error
			switch n := r.IntN(10); {
			case n == 0 && len(left) > 0:
				w.set(left[:2]...)
				left = left[2:]
			case n == 1:
				checkpoint(t, w.db)
			case n < 5:
				w.db.collect()
			case c == nil:
				c, err = w.db.beginCopy()
			default:
				_, done, err = w.db.copyOn(c)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		w.set(append(left, "zz", "x")...)
		w.rows["zz"] = "x"
		checkpoint(t, w.db)
		for more := true; more; {
			_, more = w.db.collect()
		}
		w.check(t)
		if err := w.db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// What was flushed or deleted costs a compaction only the rows that name it, and these go afterwards.
func TestACompactionLeavesGarbageBehind(t *testing.T) {
	t.Parallel()
	opt := smallSteps
	opt.GarbageBudget = 1
	w := &waste{db: tempDB(t, opt)}
	w.db.hasty.Add(1) // no breaks
	w.keep()
	const keys = 100
	left := append(w.object(1, 2000), w.room('!', keys)...)
	checkpoint(t, w.db)
	w.set(left...)
	checkpoint(t, w.db)
	r, err := w.db.Compact(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if want := len(w.rows) + 2 + keys; r.Rows != int64(want) {
		t.Errorf("%d rows were copied, want %d", r.Rows, want)
	}
	for more := true; more; {
		_, more = w.db.collect()
	}
	w.check(t)
}

// mostFree is how many bytes of free pages the memory allows for in the table that flush makes.
const mostFree = 1 << 20

// flush makes a table with an object that stays, of twice mostFree, and deletes one of 16 times that.
// Its disk has room for so many bytes of a copy. point is Options.Crash from the deletion on.
func flush(t *testing.T, room int64, point func(db *DB, name string)) *waste {
	t.Helper()
	dir := memDir(t)
	opt := Options{light: true, Logger: slog.New(slog.DiscardHandler)}
	w := &waste{db: openDB(t, dir, opt)}
	w.keep()
	value := strings.Repeat("x", 2000)
	for i := range 16 * mostFree / len(value) {
		w.set(fmt.Sprintf("h%s%06d", objectID(5), i), value)
	}
	for i := range 2 * mostFree / len(value) {
		key := fmt.Sprintf("h%s%06d", objectID(6), i)
		w.set(key, value)
		w.rows[key] = value
	}
	w.db.hasty.Add(1) // no breaks
	checkpoint(t, w.db)
	if err := w.db.Close(); err != nil {
		t.Fatal(err)
	}

	var flushed atomic.Bool
	opt.Memory, opt.steps.rows = mostFree/freePerMemory, 16
	opt.Disk = func() Disk {
		if info, err := os.Stat(filepath.Join(dir, compactingName)); err == nil {
			return Disk{Total: 1, Free: room - TakenBy(info)}
		}
		return Disk{Total: 1, Free: room}
	}
	opt.Crash = func(name string) {
		if flushed.Load() {
			point(w.db, name)
		}
	}
	w.db = openDB(t, dir, opt)
	t.Cleanup(func() { w.db.Close() })
	flushed.Store(true)
	w.set("g"+objectID(5), "h")
	checkpoint(t, w.db)
	return w
}

// bbolt knows each free page in memory. A table of which far more is flushed than its memory allows for gets rid of it all the same.
func TestGarbageMakesNoMoreFreePagesThanMemoryAllows(t *testing.T) {
	t.Parallel()
	for name, room := range map[string]int64{"room for all": 1 << 30, "room for what stays": 12 * mostFree} {
		t.Run(name, func(t *testing.T) {
			var peak atomic.Int64
			w := flush(t, room, func(db *DB, point string) {
				if point == "garbage-step" {
					_, free := db.fileUse()
					peak.Store(max(peak.Load(), free))
				}
			})
			w.wait(t)
			w.check(t)
			if peak.Load() < mostFree || peak.Load() > mostFree*3/2 {
				t.Errorf("up to %d bytes were free, want about %d", peak.Load(), mostFree)
			}
		})
	}
}

func TestACopyThatDidNotFitIsNotTriedAgainAndAgain(t *testing.T) {
	t.Parallel()
	var begun atomic.Int64
	w := flush(t, mostFree, func(_ *DB, point string) {
		if point == "compaction-begins" {
			begun.Add(1)
		}
	})
	w.db.hasty.Add(1) // no breaks
	for deadline := time.Now().Add(30 * time.Second); begun.Load() == 0 || w.db.compaction.Load(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d copies were begun, and none has ended", begun.Load())
		}
	}
	if _, err := w.db.Compact(t.Context()); !errors.Is(err, ErrNoRoom) || begun.Load() != 1 {
		t.Errorf("%v, after %d copies were begun", err, begun.Load())
	}
}
