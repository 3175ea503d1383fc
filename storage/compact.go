package storage

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"
)

// Errors of compactions. The table is as it was.
var (
	// ErrCompacting: one is under way.
	ErrCompacting = errors.New("the table is being compacted already")
	// ErrNoRoom: the disk has no room for a second file.
	ErrNoRoom = errors.New("the disk has too little room for another file of the table")
)

const (
	// compactShare of the data file must be free pages before it is compacted.
	compactShare = 0.5
	// compactAtOnce is the same while garbage is being removed: if possible it
	// is not copied first.
	compactAtOnce = 0.8
	// compactPatience is for how many checkpoints one is put off while writers press.
	// What a burst has freed is often used again; a load that lasts would make the file grow for ever.
	compactPatience = 3
	// copyShare: a compaction copies at least this part of the bytes that are written to the data
	// file beside it. So it comes to an end, and the file grows by a bounded amount until then.
	copyShare = 4
	// compactRetry is how long one that failed is not tried again by itself.
	compactRetry = 10 * time.Minute
	// ventureRetry is the same for a copy that was begun without room for all rows. It may fill the disk in vain.
	ventureRetry = 6 * time.Hour
	// compactBytes of free pages at most, and compactPart of the disk, are enough.
	compactBytes = 256 << 20
	compactPart  = 8
	// spareBytes at most, and sparePart of the disk, are left free for others by what
	// takes room for a while: a compaction, and a snapshot that comes in.
	spareBytes = 256 << 20
	sparePart  = 16
)

// fileUse says how many bytes of the data file are in use and how many are
// free pages.
func (db *DB) fileUse() (used, free int64) {
	db.mu.RLock()
	defer db.mu.RUnlock()
	if db.closed {
		return 0, 0
	}
	free = db.file.freePages() * int64(db.file.bolt.Info().PageSize)
	return max(db.base.tx.Size()-free, 0), free
}

// manyFree is how many bytes of free pages are worth doing something about.
func (db *DB) manyFree() int64 {
	return orDefault(db.opt.CompactBytes, db.opt.Disk().part(compactPart, compactBytes))
}

// freePerMemory is how many times the process's memory may be free pages. bbolt keeps the number of each in a map,
// and in three lists while it writes them down: up to 16 MB for each gigabyte, so a quarter of the memory.
const freePerMemory = 16

// tooManyFree says whether the free pages take as much memory as they may.
func (db *DB) tooManyFree() bool {
	_, free := db.fileUse()
	return db.opt.Memory > 0 && free/freePerMemory >= db.opt.Memory
}

// worthCompacting says whether enough of the data file is free. The caller holds disk.
func (db *DB) worthCompacting() bool {
	if db.tooManyFree() {
		return true
	}
	used, free := db.fileUse()
	share := compactShare
	if db.collecting && db.garbageLeft.Load() {
		share = compactAtOnce
	}
	return free >= db.manyFree() && float64(free) >= share*float64(used+free)
}

// considerCompaction starts a compaction if it is worth it. The caller holds
// disk.
func (db *DB) considerCompaction() {
	if db.opt.CompactBytes < 0 || db.closing || time.Now().Before(db.compactAfter) {
		return
	}
	if !db.worthCompacting() {
		db.denseAt = db.checkpoints.Load()
		return
	}
	if db.pressed() && db.checkpoints.Load() <= db.denseAt+compactPatience {
		return
	}
	if !db.compaction.CompareAndSwap(false, true) {
		return
	}
	if db.tooManyFree() {
		db.opt.Logger.Warn("the free pages of the data file take a quarter of the memory: what was deleted stays in it until it is compacted. With more memory that is needed less often")
	}
	f := db.file
	db.work.Go(func() {
		defer db.compaction.Store(false)
		r, err := db.compact(db.ctx)
		switch {
		case err == nil:
			db.opt.Logger.Info("compacted the data file", "before", r.Before, "after", r.After, "rows", r.Rows, "took", r.Took)
		case db.ctx.Err() == nil:
			db.opt.Logger.Warn("the data file was not compacted", "err", err, "again_after", compactRetry)
			db.disk.Lock()
			db.compactAfter, f.notCompacted = time.Now().Add(compactRetry), true
			db.disk.Unlock()
		}
	})
}

// Compact writes the data file anew, without its free pages, while the table
// is used: the rows are copied step by step, checkpoints written meanwhile go
// to both files, and at the end the copy takes the place of the file in one
// step. A crash before leaves the table as it was. Readers that are under way
// keep the file before on the disk until they end. It happens by itself when
// Options.CompactBytes are free.
func (db *DB) Compact(ctx context.Context) (*CompactReport, error) {
	db.disk.Lock()
	if db.closing {
		db.disk.Unlock()
		return nil, ErrClosed
	}
	if !db.compaction.CompareAndSwap(false, true) {
		db.disk.Unlock()
		return nil, ErrCompacting
	}
	db.work.Add(1)
	db.disk.Unlock()
	defer db.work.Done()
	defer db.compaction.Store(false)
	return db.compact(ctx)
}

// compact is for the one who set compaction.
func (db *DB) compact(ctx context.Context) (*CompactReport, error) {
	if err := db.waitSettled(); err != nil {
		return nil, err
	}
	used, free := db.fileUse()
	if err := db.makeRoomForCopy(used); err != nil {
		return nil, err
	}
	started := time.Now()
	r := &CompactReport{Before: used + free}
	c, err := db.beginCopy()
	if err != nil {
		return nil, err
	}
	for done := false; !done; {
		if err := errors.Join(ctx.Err(), db.ctx.Err()); err != nil {
			db.giveUpCopy(c)
			return nil, err
		}
		stepped := time.Now()
		size, err := int64(0), error(nil)
		if size, done, err = db.copyOn(c); err != nil {
			db.giveUpCopy(c)
			return nil, err
		}
		if !done {
			db.rest(db.copyRest(size, time.Since(stepped)))
		}
	}
	used, free = db.fileUse()
	r.After, r.Rows, r.Took = used+free, c.rows, time.Since(started)
	db.compactions.Add(1)
	db.compacted.Add(max(r.Before-r.After, 0))
	return r, nil
}

// copyRest is how long a compaction rests after a step of so many bytes.
func (db *DB) copyRest(size int64, took time.Duration) time.Duration {
	atRate := time.Duration(float64(size) / float64(db.opt.CompactRate) * float64(time.Second))
	return min(max(restFactor*took, atRate-took), maxRest)
}

// copyTakes is the room that a compaction asks for, of a file of which so many bytes are
// used. The copy takes less, as a rule; what is left over lets others write beside it.
func (db *DB) copyTakes(used int64) int64 {
	return used + db.opt.Disk().part(sparePart, spareBytes)
}

// makeRoomForCopy is makeRoom for a compaction, which may venture to make do with what there is.
func (db *DB) makeRoomForCopy(used int64) error {
	err := db.makeRoom(db.copyTakes(used))
	if !errors.Is(err, ErrNoRoom) || !db.venture() {
		return err
	}
	if _, err := db.GiveBack(noLimit); err != nil {
		return err
	}
	return db.spare(0)
}

// venture says whether to begin a copy though the disk has no room for all rows. That is when garbage
// waits for it: the copy leaves garbage out, and nobody knows beforehand how much that is.
func (db *DB) venture() bool {
	if !db.garbageLeft.Load() || !db.tooManyFree() {
		return false
	}
	db.mu.RLock()
	f := db.file
	db.mu.RUnlock()
	if time.Since(f.ventured) < ventureRetry {
		return false
	}
	f.ventured = time.Now()
	return true
}

// spareAtBest is spare for a disk without what the table can give back, and without files that
// will not stay.
func (db *DB) spareAtBest(bytes int64) error {
	if db.spare(bytes) == nil {
		return nil
	}
	return db.spare(bytes - db.Stats().ToGiveBack - db.Passing())
}

// makeRoom has the disk have as many bytes and some for others, if it can.
func (db *DB) makeRoom(bytes int64) error {
	if db.spare(bytes) == nil {
		return nil
	}
	if err := db.spareAtBest(bytes); err != nil {
		return err // holes would not help
	}
	if _, err := db.GiveBack(noLimit); err != nil {
		return err
	}
	return db.spare(bytes)
}

// spare fails if the disk has not as many bytes and some for others.
func (db *DB) spare(bytes int64) error {
	d := db.opt.Disk()
	if left := d.part(sparePart, spareBytes); d.Total > 0 && d.Free < bytes+left {
		return fmt.Errorf("%w: %d MB are free, and %d are needed: remove other files from it, or make it larger", ErrNoRoom, d.Free>>20, (bytes+left-1)>>20+1)
	}
	return nil
}

// giveWay gives a compaction up that takes the room which others are about to need.
// The caller holds disk.
func (db *DB) giveWay(bytes int64) {
	if db.copying == nil {
		return
	}
	if err := db.spare(bytes); err != nil {
		db.failCopying(err)
	}
}

func (db *DB) beginCopy() (*rowCopy, error) {
	db.disk.Lock()
	defer db.disk.Unlock()
	if err := db.usable(); err != nil {
		return nil, err
	}
	c, err := newCopy(filepath.Join(db.dir, compactingName), db.base)
	if err != nil {
		return nil, err
	}
	db.copying, c.writtenBefore = c, db.file.written()
	db.crash("compaction-begins")
	return c, nil
}

// copyOn makes a step, and puts the copy in its place if that was the last.
func (db *DB) copyOn(c *rowCopy) (size int64, done bool, err error) {
	db.disk.Lock()
	defer db.disk.Unlock()
	if db.copying != c {
		return 0, false, errors.New("the table was replaced, or the copy had to give way")
	}
	if size, err = db.copyStep(db.calmSteps()); err != nil || !c.done {
		return size, false, err
	}
	return size, true, db.takeCopy(c)
}

// calmSteps are those of a compaction that goes at its own pace.
func (db *DB) calmSteps() steps {
	most := db.opt.steps
	most.rows = db.unhurried(most.rows) // not bytes: large rows share leaves, which would be written again for each
	return most
}

// copyStep copies some rows between two checkpoints. The caller holds disk, and has written nothing that readers do not see.
func (db *DB) copyStep(most steps) (size int64, err error) {
	if db.partial { // the copy holds part of the checkpoint, too, and nothing that says so
		return 0, errors.New("a checkpoint gave way to a snapshot that replaces the table")
	}
	return db.copyFrom(db.base, most)
}

// copyFrom copies some rows of b, which must be the data file as it is now. The caller holds disk.
func (db *DB) copyFrom(b *base, most steps) (size int64, err error) {
	if err := db.spare(0); err != nil { // what was free was taken by others
		return 0, err
	}
	if size, err = db.copying.step(b, most); err == nil {
		db.crash("compaction-step")
	}
	return size, err
}

// copyInRest lets a compaction go on at its own pace between the steps of a checkpoint that has time to rest.
// Under a steady load such checkpoints hold disk for most of the time.
func (db *DB) copyInRest() {
	c, started := db.copying, time.Now()
	if c == nil || c.done || db.restless() || started.Before(c.due) {
		return
	}
	size, err := db.copyMidway()
	took := time.Since(started)
	db.schedule.noteRest(took) // the next checkpoint does without, if it must
	if c.due = time.Now().Add(db.copyRest(size, took)); err != nil {
		db.failCopying(err)
	}
}

// copyMidway is copyStep for a checkpoint that has mirrored all that it has written. Readers may
// still look at the file as it was before, where the copy would miss those rows.
func (db *DB) copyMidway() (size int64, err error) {
	now, err := db.file.begin()
	if err != nil {
		return 0, err
	}
	defer now.release()
	return db.copyFrom(now, db.calmSteps())
}

// keepCopyUp begins a checkpoint of so many rows with what a compaction lacks of its copyShare. Between
// checkpoints that follow each other it gets one step; and to keep them waiting for more would let
// writers take all the room there is, and then stand still.
func (db *DB) keepCopyUp(rows int) {
	c := db.copying
	if c == nil || c.done {
		return
	}
	behind := (db.file.written()-c.writtenBefore)/copyShare - c.size
	steps := int(behind / db.opt.steps.bytes)
	if steps <= 0 {
		return
	}
	db.pace.extend(rows)
	for ; steps > 0 && !c.done && !db.awaited(); steps-- {
		started := time.Now()
		if _, err := db.copyStep(db.opt.steps); err != nil {
			db.failCopying(err)
			break
		}
		db.pace.advance(rows / steps)
		rows -= rows / steps
		db.pause(time.Since(started))
	}
	db.pace.advance(rows)
}

// takeCopy makes the copy the data file. The caller holds disk.
func (db *DB) takeCopy(c *rowCopy) error {
	db.copying = nil
	if err := c.seal(db.saved.state, db.saved.meta); err != nil {
		return errors.Join(err, removeIfThere(c.path))
	}
	db.crash("compaction-sealed")
	f, b, err := db.swapFile(c.path)
	if err != nil {
		return db.fatal(fmt.Errorf("putting the compacted file in its place: %w", err))
	}
	db.mu.Lock()
	oldFile, oldBase := db.file, db.base
	db.file, db.base = f, b
	db.former = append(stillOpen(db.former), oldFile)
	db.unlock()
	db.crash("compaction-published")
	oldBase.release()
	oldFile.release()
	return nil
}

func (db *DB) giveUpCopy(c *rowCopy) {
	db.disk.Lock()
	defer db.disk.Unlock()
	if db.copying == c {
		db.stopCopying()
	}
}

// failCopying is stopCopying for who is not the compaction, and says why.
func (db *DB) failCopying(err error) {
	db.opt.Logger.Warn("giving up to compact the data file", "err", err)
	db.stopCopying()
}

// stopCopying gives a compaction up that is under way. The caller holds disk.
func (db *DB) stopCopying() {
	if db.copying == nil {
		return
	}
	if err := db.copying.discard(); err != nil {
		db.opt.Logger.Warn("removing a copy of the data file that is not needed", "err", err)
	}
	db.copying = nil
}

// mirror writes rows, in order, to the copy that a compaction makes as well as
// to the data file. If that fails there will be no copy; what goes on goes on.
// The caller holds disk.
func (db *DB) mirror(rows []row) {
	if db.copying == nil {
		return
	}
	if err := db.copying.mirror(rows, db.opt.steps); err != nil {
		db.failCopying(err)
	}
}
