package storage

import (
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// freezeBetween freezes the table between so many rows and later ones, all large.
func freezeBetween(t *testing.T, db *DB, rows, later, large int) *Checkpoint {
	t.Helper()
	for i := range rows {
		set(db, uint64(i+1), fmt.Sprintf("key %02d", i), strings.Repeat("x", large))
	}
	c, err := db.Freeze()
	if err != nil {
		t.Fatal(err)
	}
	for i := range later {
		set(db, uint64(rows+i+1), fmt.Sprintf("later %02d", i), strings.Repeat("y", large))
	}
	return c
}

// Writers who soon wait for the end of a checkpoint get it sooner: large rows
// that share a leaf of the data file are written together, once instead of each
// time that one of them comes.
func TestUnderPressureLargeRowsShareTransactions(t *testing.T) {
	t.Parallel()
	const large, rows = 64 << 10, 32
	run := func(t *testing.T, meanwhile, hard int) (written, free int) {
		db := tempDB(t, Options{
			OverlayBudget: 2 * rows * large, OverlayHard: int64(hard) * large, CompactBytes: -1, steps: steps{bytes: large},
			Crash: func(point string) {
				if point == "checkpoint-step" {
					written++
				}
			},
		})
		c := freezeBetween(t, db, rows, meanwhile, large)
		defer c.Release()
		if err := c.Write(Meta{Index: rows}); err != nil {
			t.Fatal(err)
		}
		s := db.Stats()
		return written, s.FreePages + s.PendingPages
	}
	quietWritten, quietFree := run(t, 0, 4*rows)
	if quietWritten < rows {
		t.Errorf("%d rows were written in %d transactions while nobody waited: the disk is kept busy for long", rows, quietWritten)
	}
	for name, press := range map[string]func() (int, int){
		"half of the budget was written":   func() (int, int) { return run(t, rows+1, 4*rows) },
		"half of what is left was written": func() (int, int) { return run(t, 5, rows+8) },
		"nothing may be written":           func() (int, int) { return run(t, 0, rows/2) },
	} {
		written, free := press()
		if written > rows/hasteFactor+2 {
			t.Errorf("%s: %d rows took %d transactions", name, rows, written)
		}
		if free > quietFree/2 {
			t.Errorf("%s: %d pages were written in vain, %d in a transaction for each row", name, free, quietFree)
		}
	}
}

// A compaction takes the disk from the checkpoints that writers wait for, and
// finds most of the free pages in use again when it is done: it begins after
// them.
func TestUnderPressureNothingIsCompacted(t *testing.T) {
	const large = 64 << 10
	db := tempDB(t, Options{OverlayBudget: 1 << 20, CompactBytes: 2 << 20})
	value := strings.Repeat("x", large)
	index := uint64(0)
	for i := range 64 {
		index++
		set(db, index, fmt.Sprintf("key %02d", i), value)
	}
	checkpoint(t, db)
	b := db.Begin()
	for i := range 64 {
		b.Delete(fmt.Appendf(nil, "key %02d", i))
	}
	index++
	b.Commit(State{Index: index, Term: 1})

	c, err := db.Freeze()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 16 {
		index++
		set(db, index, fmt.Sprintf("later %02d", i), value)
	}
	if err := c.Write(Meta{Index: c.State().Index}); err != nil {
		t.Fatal(err)
	}
	c.Release()
	if s := db.Stats(); s.Compacting || s.Compactions > 0 || s.FreePages+s.PendingPages == 0 {
		t.Errorf("beside writes that fill the budget: %+v", s)
	}
	checkpoint(t, db)
	for end := time.Now().Add(20 * time.Second); db.Stats().Compactions == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("nothing was compacted after it: %+v", db.Stats())
		}
	}
}

// pressedTable has had three rows in four deleted, and its writers never let go of the others.
type pressedTable struct {
	db    *DB
	index uint64
	rows  map[string]string
}

const (
	pressedRow   = 16 << 10 // bytes, and those of a step
	pressedRows  = 128      // that are kept
	pressedWrite = 16       // rows beside each checkpoint
)

func newPressedTable(t *testing.T, compactBytes int64) *pressedTable {
	p := &pressedTable{rows: map[string]string{}, db: openDB(t, memDir(t), Options{
		OverlayBudget: pressedWrite * pressedRow, CompactBytes: compactBytes, steps: steps{bytes: pressedRow},
		GarbageBudget: 1, // no goroutine that finds a lull between two checkpoints
		light:         true, Logger: slog.New(slog.DiscardHandler),
	})}
	t.Cleanup(func() { _ = p.db.Close() })
	for i := range 4 * pressedRows {
		p.write(i)
	}
	p.checkpoint(t)
	b := p.db.Begin()
	for i := pressedRows; i < 4*pressedRows; i++ {
		b.Delete([]byte(p.key(i)))
		delete(p.rows, p.key(i))
	}
	p.index++
	b.Commit(State{Index: p.index, Term: 1})
	return p
}

// newPressedCopy begins a compaction of one, without the goroutine that would take its steps.
func newPressedCopy(t *testing.T) (*pressedTable, *rowCopy) {
	p := newPressedTable(t, -1)
	p.checkpoint(t)
	c, err := p.db.beginCopy()
	if err != nil {
		t.Fatal(err)
	}
	return p, c
}

func (p *pressedTable) key(i int) string { return fmt.Sprintf("key %04d", i) }

func (p *pressedTable) write(i int) {
	p.index++
	p.rows[p.key(i)] = strings.Repeat(fmt.Sprintf("%08d", p.index), pressedRow/8)
	set(p.db, p.index, p.key(i), p.rows[p.key(i)])
}

// checkpoint writes one, and a whole budget of rows beside it.
func (p *pressedTable) checkpoint(t *testing.T) {
	t.Helper()
	c, err := p.db.Freeze()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Release()
	for range pressedWrite {
		p.write(int(p.index) * 37 % pressedRows)
	}
	if err := c.Write(Meta{Index: c.State().Index}); err != nil {
		t.Fatal(err)
	}
}

// The file would grow for as long as the load lasts.
func TestALoadThatLastsPutsACompactionOffForAWhileOnly(t *testing.T) {
	t.Parallel()
	p := newPressedTable(t, 1<<20)
	for n := 1; n <= compactPatience+1; n++ {
		p.checkpoint(t)
		// In this order: one that ends is counted before it is gone.
		if begun := p.db.compaction.Load() || p.db.compactions.Load() > 0; begun != (n > compactPatience) {
			t.Fatalf("after %d checkpoints: %+v", n, p.db.Stats())
		}
	}
}

// Checkpoints that follow each other leave a compaction no time of its own.
func TestCheckpointsCarryACompactionOn(t *testing.T) {
	t.Parallel()
	p, c := newPressedCopy(t)
	for n := 0; !c.done; n++ {
		if n > copyShare*pressedRows/pressedWrite {
			t.Fatalf("after %d checkpoints %d rows are copied", n, c.rows)
		}
		written := p.db.file.written() - c.writtenBefore
		p.checkpoint(t)
		if c.size > written/copyShare*9/8 { // a step has a little more than its bytes
			t.Fatalf("%d bytes are copied for %d that were written", c.size, written)
		}
	}
	if _, done, err := p.db.copyOn(c); !done || err != nil {
		t.Fatalf("the copy has not taken its place: %v", err)
	}
	checkpoint(t, p.db)
	if !maps.Equal(dbContents(t, p.db), p.rows) {
		t.Error("the copy has other rows")
	}
}

// The copy follows the checkpoint through the rows, and must get them as that has just written them.
func TestACompactionGoesOnInTheRestsOfACheckpoint(t *testing.T) {
	t.Parallel()
	for _, hurried := range []bool{false, true} {
		var c *rowCopy
		db := openDB(t, memDir(t), Options{CompactBytes: -1, light: true, steps: steps{rows: 8}, Crash: func(point string) {
			if point == "checkpoint-step" && c != nil {
				c.due = time.Time{} // however fast this machine is
			}
		}})
		defer db.Close()
		set(db, 1, many(0, 200, "before")...)
		checkpoint(t, db)
		var err error
		if c, err = db.beginCopy(); err != nil {
			t.Fatal(err)
		}
		if hurried {
			defer db.Hurry()()
		}
		set(db, 2, many(0, 200, "after")...)
		want := dbContents(t, db)
		if checkpoint(t, db); (c.rows == 0) != hurried {
			t.Errorf("hurried: %v, and %d rows were copied", hurried, c.rows)
		}
		for done := false; !done; {
			if _, done, err = db.copyOn(c); err != nil {
				t.Fatal(err)
			}
		}
		if !maps.Equal(dbContents(t, db), want) {
			t.Errorf("hurried: %v, and the copy has other rows", hurried)
		}
	}
}

func TestWhatACheckpointCopiesDoesNotTakeTheRoomForItsRows(t *testing.T) {
	t.Parallel()
	p, c := newPressedCopy(t)
	p.checkpoint(t)
	p.db.opt.Disk = func() Disk { // enough for the rows, until two steps are copied
		return Disk{Total: 1 << 40, Free: spareBytes + (3*pressedWrite+2)*pressedRow - c.size}
	}
	p.checkpoint(t)
	if c.rows == 0 || p.db.copying != nil {
		t.Errorf("with %d rows copied, the copy is given up: %v", c.rows, p.db.copying == nil)
	}
}

// Writers who take the room that is left faster than the checkpoint gets on are told
// to wait, and until it has caught up only; those who do not are left alone.
func TestWritersDoNotOutrunACheckpoint(t *testing.T) {
	const large, rows = 64 << 10, 64
	run := func(t *testing.T, meanwhile int) (told []bool) {
		var db *DB
		var writing atomic.Bool
		db = tempDB(t, Options{
			OverlayBudget: 2 * rows * large, OverlayHard: 4 * rows * large, CompactBytes: -1, steps: steps{bytes: large / hasteFactor},
			Crash: func(point string) {
				if writing.Load() && (strings.HasPrefix(point, "journal") || strings.HasPrefix(point, "checkpoint")) {
					told = append(told, db.Outrun(0))
				}
			},
		})
		c := freezeBetween(t, db, rows, meanwhile, large)
		defer c.Release()
		writing.Store(true)
		if err := c.Write(Meta{Index: rows}); err != nil {
			t.Fatal(err)
		}
		writing.Store(false)
		if db.Outrun(0) {
			t.Error("writers are told to wait for a checkpoint that is done")
		}
		return told
	}
	for _, told := range run(t, rows*9/8) {
		if told {
			t.Error("writers wait who have taken less than the checkpoint left them")
		}
	}
	told := run(t, 2*rows)
	waited := 0
	for waited < len(told) && told[waited] {
		waited++
	}
	if waited < 4 || waited > len(told)-4 {
		t.Errorf("writers waited at the first %d of %d points of a checkpoint", waited, len(told))
	}
	for _, again := range told[waited:] {
		if again {
			t.Error("writers wait again who have written nothing since")
		}
	}
}

// One write may take all the room there is. The next one waits although nothing was written since.
func TestACheckpointThatHasAllTheRoomIsOutrun(t *testing.T) {
	const large, rows = 64 << 10, 16
	db := tempDB(t, Options{OverlayBudget: rows * large / 4, OverlayHard: rows * large / 2, CompactBytes: -1})
	c := freezeBetween(t, db, rows, 0, large)
	defer c.Release()
	for beyond, want := range map[int64]bool{0: true, rows * large * 3 / 4: true, 2 * rows * large: false} {
		if got := db.Outrun(beyond); got != want {
			t.Errorf("for who may go %d KB beyond the limit, Outrun is %v", beyond>>10, got)
		}
	}
}
