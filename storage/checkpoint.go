package storage

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"go.etcd.io/bbolt"
)

// Errors of checkpoints. Neither is fatal: the table is as it was.
var (
	// ErrStale: the table was replaced by a snapshot after the freeze. What
	// was frozen belongs to a table that no longer exists.
	ErrStale = errors.New("the checkpoint is of a table that was replaced meanwhile")
	// ErrCheckpointOpen: the checkpoint before was not released yet.
	ErrCheckpointOpen = errors.New("a checkpoint is being written")
)

// How full a page is left that has run over.
const (
	// fillPercent is for rows that come many together, or behind the others.
	fillPercent = 0.9
	// fillScattered is for rows that come anywhere. With fillPercent such a page would
	// soon run over again, and leave a nearly empty one beside it each time.
	fillScattered = 0.55
)

// Checkpoint is the table as it was at a Freeze, to be written to the data
// file.
type Checkpoint struct {
	db      *DB
	epoch   uint64
	state   State
	rows    *overlay
	written bool
}

// Freeze makes a checkpoint of the table as it is now, in constant time. Only
// the apply goroutine calls it, between batches. The caller must Release it.
func (db *DB) Freeze() (*Checkpoint, error) {
	db.mu.Lock()
	defer db.unlock()
	if err := db.unusable(); err != nil {
		return nil, err
	}
	if db.frozen != nil {
		return nil, ErrCheckpointOpen
	}
	db.frozen, db.active, db.copied = db.active, db.active.next(), nil
	return &Checkpoint{db: db, epoch: db.epoch, state: db.state, rows: db.frozen}, nil
}

// State is the state at the freeze.
func (c *Checkpoint) State() State { return c.state }

// Stale says whether the table was replaced since the freeze.
func (c *Checkpoint) Stale() bool {
	c.db.mu.RLock()
	defer c.db.mu.RUnlock()
	return c.epoch != c.db.epoch
}

// Write writes the checkpoint, under m, to the data file: all of it, or
// nothing, durable when Write returns. It may run while batches are applied
// to the table, and takes its time: see Options.OverlayBudget.
func (c *Checkpoint) Write(m Meta) error {
	db := c.db
	db.disk.Lock()
	defer db.disk.Unlock()
	if err := c.writable(m); err != nil {
		return err
	}
	started := time.Now()
	db.writing.Store(true)
	defer db.writing.Store(false)
	db.pace.begin(c.rows.rows)
	defer db.pace.end()
	db.schedule.begin(started)
	defer func() { db.schedule.end(time.Now()) }()
	db.crash("checkpoint-begins")
	db.orderFrozen(c.rows)
	rows := newFiling(c.rows)
	db.pace.skip(c.rows.rows - rows.rows)
	w := &writing{db: db, file: db.file, rows: rows, state: c.state, meta: m}
	if db.garbageLeft.Load() { // so there is much of it
		db.pace.extend(w.garbageBudget() * fileWork)
	}
	db.keepCopyUp(c.rows.rows)
	db.giveWay(3 * rows.bytes) // they go into the journal, the file and the copy
	if err := w.write(); errors.Is(err, ErrStale) {
		return err
	} else if err != nil {
		return db.fatal(fmt.Errorf("writing checkpoint %d to %s: %w", m.Index, db.file.path, err))
	}
	if err := c.publish(m); err != nil {
		return db.fatal(err)
	}
	db.crash("checkpoint-published")
	db.lastWrite.Store(int64(time.Since(started)))
	db.checkpoints.Add(1)
	db.considerGarbage()
	db.considerCompaction()
	return nil
}

// writable guards the order of checkpoints; the caller holds disk.
func (c *Checkpoint) writable(m Meta) error {
	db := c.db
	db.mu.RLock()
	defer db.mu.RUnlock()
	if err := db.unusable(); err != nil {
		return err
	}
	switch {
	case c.epoch != db.epoch:
		return ErrStale
	case c.written || db.frozen != c.rows:
		return errors.New("the checkpoint was written or released before")
	case m.Index < c.state.Index:
		return fmt.Errorf("a checkpoint of index %d cannot be filed under %d", c.state.Index, m.Index)
	case m.Index < db.saved.meta.Index:
		return fmt.Errorf("checkpoint %d is older than checkpoint %d in the data file", m.Index, db.saved.meta.Index)
	}
	return nil
}

// publish lets readers see the rows in the data file instead of those frozen.
func (c *Checkpoint) publish(m Meta) error {
	db := c.db
	fresh, err := db.file.begin()
	if err != nil {
		return err
	}
	db.mu.Lock()
	old := db.base
	db.base, db.frozen, db.saved = fresh, nil, saved{c.state, m}
	c.written = true
	db.settle()
	db.unlock()
	old.release()
	return nil
}

// Release ends the checkpoint. If it was not written, its rows go back to
// where the next Freeze finds them.
func (c *Checkpoint) Release() {
	db := c.db
	db.mu.Lock()
	defer db.unlock()
	if c.written || c.epoch != db.epoch || db.frozen != c.rows {
		return
	}
	// Long readers may hold the frozen layer: change a copy. What was written
	// since the freeze is little, as a checkpoint is given up soon or never.
	// Until the next one, rows are looked up in their shelves.
	whole := db.frozen.copy()
	for _, r := range db.active.runs {
		whole.addRun(r)
	}
	db.active.eachAbove(func(r row) bool {
		whole.set(r)
		return true
	})
	whole.pinned += db.active.pinned
	db.active, db.frozen, db.copied = whole, nil, nil
}

// writing is a checkpoint on its way into the data file. Whoever uses it holds
// disk.
type writing struct {
	db    *DB
	file  *file
	rows  *filing
	state State
	meta  Meta
	again bool // the process before has begun with it

	batch  []row // the rows of one transaction
	memory []byte
}

// steps is what one transaction of a checkpoint or of a copy writes, about,
// and one row at least. Of a checkpoint it is the pages that count: rows that
// lie far apart take one each, a hundred that follow each other share one.
type steps struct {
	pages int
	rows  int
	bytes int64
	// leaves is the bytes of those that rows go to, with the rows that are there: a byte
	// may lie beside megabytes. When it commits, bbolt copies all of them from the page
	// cache, which may be small, to the heap.
	leaves int64
}

const (
	stepPages  = 512
	stepRows   = 8192
	stepBytes  = 1 << 20
	stepLeaves = 32 << 20
)

// steps gives those that fit the disk, and the time that there is. The caller holds disk.
func (db *DB) steps() steps {
	s := db.opt.steps
	s.pages = db.stride.shorten(db.unhurried(s.pages), db.urgent())
	return s
}

// leisureShare is which part of its pages a transaction writes while there is time. An append to the log waits for all
// of them, and on a fast disk whole steps take ten times as long as it does by itself. Shorter ones gain nothing more.
const leisureShare = 4

// unhurried gives how many of the usual pages or rows a transaction writes: the more, the shorter rests become (see pause),
// but for a lull.
func (db *DB) unhurried(usual int) int {
	if db.awaited() {
		return usual
	}
	least := max(usual/leisureShare, 1)
	if db.lull.lasts() {
		return least
	}
	return max(int(float64(usual)*min(1-db.leisure(), 1)), least)
}

// ofAnyPages gives steps for rows that have been counted out already.
func (s steps) ofAnyPages() steps {
	s.pages = noLimit
	return s
}

// hasteFactor is how many times the bytes of a step go into a transaction when
// writers are about to wait for the end of the checkpoint. Up to four large rows
// share a leaf of the data file, however large they are: one row a transaction,
// each of them would be written two or three times.
const hasteFactor = 16

// most is what the next transaction writes at most.
func (w *writing) most() steps {
	most := w.db.steps()
	if w.db.urgent() {
		most.bytes = max(most.bytes, hasteFactor*w.db.opt.steps.bytes)
	}
	return most
}

// write brings the checkpoint into the data file: in one transaction if it is
// small, in many that a journal makes one act if not. ErrStale: a snapshot
// that is to be installed does not want to wait.
func (w *writing) write() error {
	if most := w.most(); w.rows.rows <= min(most.pages, most.rows) && w.rows.bytes <= most.bytes {
		if err := w.writeAtOnce(); !errors.Is(err, errTooMuch) {
			return err
		}
	}
	j := &journal{incarnation: w.db.base.incarnation, state: w.state, meta: w.meta, rows: w.rows}
	if err := w.db.writeJournal(j); err != nil {
		return err
	}
	return w.writeInSteps()
}

// errTooMuch undoes a transaction whose rows go to more than steps.leaves.
var errTooMuch = errors.New("too much for one transaction")

func (w *writing) writeAtOnce() error {
	w.batch = w.batch[:0]
	w.rows.each(func(r row) bool { // all: what fits into a transaction may be less by now
		w.batch = append(w.batch, r)
		return true
	})
	err := w.transact(w.db.update, func(tx *bbolt.Tx) error {
		if n, err := w.put(tx, w.batch, w.db.opt.steps.ofAnyPages()); err != nil {
			return err
		} else if n < len(w.batch) {
			return errTooMuch
		}
		return putMeta(tx, w.state, w.meta)
	})
	if err != nil {
		return err
	}
	w.db.mirror(w.batch)
	w.db.remember(w.batch)
	return w.stepGarbage()
}

// writeInSteps needs a journal on disk. It may be done again after a crash.
func (w *writing) writeInSteps() error {
	db := w.db
	db.partial = true
	err := w.collect(func(rows []row) error {
		for len(rows) > 0 {
			n, err := w.step(rows)
			if err != nil {
				return err
			}
			rows = rows[n:]
		}
		return nil
	})
	db.lull.end() // nobody knows how long the garbage will take
	if err != nil {
		return err
	}
	if err := w.stepGarbage(); err != nil {
		return err
	}
	db.crash("checkpoint-rows-written")
	err = w.transact(db.update, func(tx *bbolt.Tx) error {
		if err := markWriting(tx, 0); err != nil {
			return err
		}
		return putMeta(tx, w.state, w.meta)
	})
	if err != nil {
		return err
	}
	db.partial = false
	db.crash("checkpoint-committed")
	return db.removeJournal()
}

// step writes the first of rows in a transaction, and tells how many.
func (w *writing) step(rows []row) (n int, err error) {
	started := time.Now()
	if w.db.installing.Load() > 0 {
		return 0, ErrStale
	}
	err = w.transact(w.db.draft, func(tx *bbolt.Tx) error {
		if n, err = w.put(tx, rows, w.most()); err != nil {
			return err
		}
		return markWriting(tx, w.meta.Index)
	})
	if err != nil {
		return 0, err
	}
	w.db.mirror(rows[:n])
	w.db.remember(rows[:n])
	w.db.pace.filed(n)
	w.db.noteRace()
	w.db.crash("checkpoint-step")
	if err := w.useAgain(); err != nil {
		return n, err
	}
	worked := time.Since(started)
	w.db.copyInRest()
	w.db.pause(worked)
	return n, nil
}

// Pages that a checkpoint has replaced may be as many as replacedSteps transactions write,
// and take replacedShare of the room that is left.
const (
	replacedSteps = 8
	replacedShare = 4
)

// replacedMost is how many pages so many transactions write, or how many there is room for.
func (db *DB) replacedMost(steps int) int64 {
	bolt, most := db.file.bolt, int64(steps*db.opt.steps.pages)
	if d := db.opt.Disk(); d.Total > 0 {
		most = min(most, (d.Free/int64(bolt.Info().PageSize)+int64(bolt.Stats().FreePageN))/replacedShare)
	}
	return most
}

// useAgain has the next transactions write over pages that those before have replaced,
// if these are many: readers look at the file as it is now, through the frozen rows,
// which hide what is there of them. A few rows on each page would take as much room as
// the whole table otherwise, and each transaction would sort a list of all these pages.
// Streams wait meanwhile: they are of a whole checkpoint.
func (w *writing) useAgain() error {
	if w.file.anchor != nil { // which keeps them in any case
		return nil
	}
	if int64(w.file.bolt.Stats().PendingPageN) < w.db.replacedMost(replacedSteps) {
		return nil
	}
	return w.db.refresh()
}

// collect calls fn with the rows in pieces that fit into one transaction if
// they share pages; w.batch is the last of them.
func (w *writing) collect(fn func(rows []row) error) error {
	var err error
	w.batch, err = inSteps(w.rows, w.most, w.batch, fn)
	return err
}

// inSteps calls fn with the rows, in order, so many at a time.
// It gives the last of them, and keeps them in memory.
func inSteps(rows *filing, limit func() steps, memory []row, fn func(rows []row) error) (last []row, err error) {
	batch, size, most := memory[:0], int64(0), limit()
	rows.each(func(r row) bool {
		if len(batch) > 0 && (len(batch) == most.rows || size+r.size() > most.bytes) {
			err = fn(batch)
			clear(batch)
			batch, size, most = batch[:0], 0, limit()
		}
		batch = append(batch, r)
		size += r.size()
		return err == nil
	})
	if err == nil && len(batch) > 0 {
		err = fn(batch)
	}
	return batch, err
}

const noLimit = math.MaxInt

// put is rowWriter.putSome, and chooses how full the pages become.
func (w *writing) put(tx *bbolt.Tx, rows []row, most steps) (n int, err error) {
	into := newRowWriter(tx, w.file.cache, w.memory[:0])
	into.compares, into.shares = w.again, w.db.shares.Load()
	if n, err = into.putSome(rows, most); err != nil {
		return n, err
	}
	w.memory = into.memory
	if w.scattered(rows[:n], into.nodes()) {
		into.bucket.FillPercent = fillScattered
	}
	return n, nil
}

// scattered says whether rows that change so many pages are mostly some here and some
// there, between others.
func (w *writing) scattered(rows []row, pages int64) bool {
	between, size := 0, int64(0)
	for _, r := range rows {
		size += int64(elementSize + len(r.key) + len(r.value) + sumSize)
		if r.value != nil && strings.IndexByte(w.db.opt.Appended, r.key[0]) < 0 {
			between++
		}
	}
	return between > len(rows)/2 && size < pages*int64(w.file.bolt.Info().PageSize)/2
}

// transact runs one transaction of the data file, by DB.update or DB.draft.
func (w *writing) transact(by func(string, func(*bbolt.Tx) error) error, fn func(tx *bbolt.Tx) error) error {
	before := w.file.bolt.Stats()
	if err := by("writing a checkpoint", fn); err != nil {
		return err
	}
	after := w.file.bolt.Stats()
	did := after.TxStats.Sub(&before.TxStats)
	if late := w.file.late; late != nil {
		late.pages, late.wrote = did.GetNodeCount(), did.GetWriteTime()
	} else {
		w.db.stride.note(did.GetNodeCount(), did.GetWriteTime())
	}
	return nil
}

// stepGarbage removes rows of deleted objects in transactions of their own:
// nobody sees these rows, so that a crash in between does no harm. As many go
// as were written: however busy a node is, there is never more garbage than
// there was data.
func (w *writing) stepGarbage() error {
	for left := w.garbageBudget(); left > 0; {
		started := time.Now()
		removed, err := w.db.removeGarbage(min(left, w.db.garbageMost()))
		if err != nil || removed == 0 || !w.db.garbageLeft.Load() {
			return err
		}
		left -= removed
		w.db.pace.filed(removed)
		w.db.pause(time.Since(started))
	}
	return nil
}

func (w *writing) garbageBudget() int { return orDefault(w.db.opt.GarbageBudget, w.rows.rows) }
