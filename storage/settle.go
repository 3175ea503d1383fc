package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// finish writes the rest of a checkpoint that the process before did not get
// to write. The table is used meanwhile.
func (db *DB) finish(j *journal) {
	db.disk.Lock()
	defer db.disk.Unlock()
	started := time.Now()
	db.mu.RLock()
	c := &Checkpoint{db: db, epoch: db.epoch, state: j.state, rows: j.rows.of}
	gone := db.frozen != c.rows // a snapshot was installed
	db.mu.RUnlock()
	if gone {
		return
	}
	db.pace.begin(j.rows.rows)
	defer db.pace.end()
	db.pace.journalled(j.rows.rows)
	w := &writing{db: db, file: db.file, rows: j.rows, state: j.state, meta: j.meta, again: true}
	err := w.writeInSteps()
	if errors.Is(err, ErrStale) {
		return // Install has the floor
	}
	if err == nil {
		err = c.publish(j.meta)
	}
	if err != nil {
		_ = db.fatal(fmt.Errorf("finishing checkpoint %d in %s: %w", j.meta.Index, db.file.path, err))
		return
	}
	db.opt.Logger.Info("finished the checkpoint that was under way when the process ended",
		"index", j.meta.Index, "rows", j.rows.rows, "took", time.Since(started))
	db.considerGarbage()
}

// settle says that the data file holds a whole checkpoint as readers see it. The
// caller holds mu, or nobody else knows the table yet.
func (db *DB) settle() {
	db.account() // first: who is woken may ask what the file holds, without mu
	if !isClosed(db.settled) {
		close(db.settled)
	}
}

// unsettle says the contrary. The caller holds mu.
func (db *DB) unsettle() {
	if isClosed(db.settled) {
		db.settled = make(chan struct{})
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// whole is closed when the data file holds a whole checkpoint as readers see it.
func (db *DB) whole() <-chan struct{} {
	db.mu.RLock()
	defer db.mu.RUnlock()
	return db.settled
}

// ErrUnsettled: the data file holds part of a checkpoint, and will be whole.
var ErrUnsettled = errors.New("the last checkpoint is still being written; try again soon")

// waitSettled waits until the data file holds a whole checkpoint: for as long as
// Checkpoint.Write is at it, or else for Options.StreamStall.
func (db *DB) waitSettled() error {
	settled := db.whole()
	if isClosed(settled) {
		return nil
	}
	defer db.Hurry()()
	patience := time.NewTicker(db.opt.StreamStall)
	defer patience.Stop()
	for {
		select {
		case <-settled:
			return nil
		case <-db.ctx.Done():
			return ErrClosed
		case <-patience.C:
			if !db.writing.Load() && !isClosed(settled) {
				return ErrUnsettled
			}
		}
	}
}

// removeJournal takes its name from a journal that has served, if there is
// one: the next is written over it. If the name comes back with a crash, it is
// known for what it is.
func (db *DB) removeJournal() error {
	err := os.Rename(filepath.Join(db.dir, journalName), filepath.Join(db.dir, journalTempName))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("removing a journal: %w", err)
	}
	return nil
}

func removeIfThere(path string) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// Pauses of what writes the data file beside the apply goroutine.
const (
	restFactor = 8                      // how long it rests for the time that it worked
	maxRest    = 100 * time.Millisecond // at a time
)

// pause rests after a step of a checkpoint that took as long as worked: eight
// times as long while there is time, under pressure only as long as a lull allows,
// and not at all when somebody waits for the end of it.
func (db *DB) pause(worked time.Duration) {
	if rests := db.rests(); rests > 0 {
		began := time.Now()
		db.rest(time.Duration(float64(worked) * rests))
		db.schedule.noteRest(time.Since(began))
	}
}

// rests is how many times as long as its work the writers can afford a checkpoint to rest.
func (db *DB) rests() float64 {
	_, rests := db.lull.state()
	return max(rests, restFactor*db.leisure())
}

// restless says whether one step follows the other at once.
func (db *DB) restless() bool { return db.awaited() || db.rests() <= 0 }

// Restless says whether a checkpoint is under way and takes no rests.
func (db *DB) Restless() bool { return db.writing.Load() && db.restless() }

// ShareProcessor has checkpoints let other goroutines run every fraction of a millisecond, or no longer. The runtime
// would let them keep a processor for 10 to 20 ms. It makes them up to a tenth slower where all processors are busy.
func (db *DB) ShareProcessor(on bool) { db.shares.Store(on) }

// room is how much of half of what may be written since the freeze is left, as a
// part of it; below 0 it is more.
func (db *DB) room() float64 {
	active, may, most := db.used(0)
	if most == 1 { // nothing is written, because all writers wait
		return 0
	}
	return 1 - 2*float64(active)/float64(may)
}

// used is how many bytes were written since the freeze, how many may be before
// checkpoints take no rests, times two, and at how many writers wait who may go so far
// beyond Options.OverlayHard.
func (db *DB) used(beyond int64) (active, may, most int64) {
	active = db.activeBytes.Load()
	frozen := db.overlayBytes.Load() - active
	most = max(db.opt.OverlayHard+beyond-frozen, 1)
	return active, max(min(db.opt.OverlayBudget, most), 1), most
}

// pressed says whether writers soon wait for the end of a checkpoint.
func (db *DB) pressed() bool { return db.room() <= 0 }

// Hurry has checkpoints take no rests until the function that it returns is
// called. It is for who waits for one, and has no clients to be served beside it.
func (db *DB) Hurry() (done func()) {
	db.hasty.Add(1)
	return func() { db.hasty.Add(-1) }
}

// awaited says whether somebody waits for who writes the data file.
func (db *DB) awaited() bool { return db.hasty.Load() > 0 || db.installing.Load() > 0 }

// rest waits unless somebody waits for the caller.
func (db *DB) rest(d time.Duration) {
	if !db.awaited() {
		rest(db.ctx, min(d, maxRest))
	}
}

// rest says whether ctx has not ended meanwhile.
func rest(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
