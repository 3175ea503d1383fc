package storage

import (
	"fmt"
	"os"
	"runtime"
	"time"

	"go.etcd.io/bbolt"
)

// A transaction syncs its pages, and then the head that leads to them. Meanwhile the processor rests, and the disk
// does while the next one is made: each for half of the time. So while writers wait for that, drafts are loose: pages and
// head are synced together, beside the making of the next transaction, which writes nothing before that is done.
//
// A power cut may leave a loose draft's head without its pages, and so without word of its anchor. But the file has two
// heads, and the draft before is whole then. It has warned that a loose one may follow, and a start goes by that.

// For the sake of loose drafts an anchor keeps as many pages as looseSteps transactions write, of which the first and the last
// are not loose; but no more than looseShare of the free pages that would call for a compaction.
const (
	looseSteps = 32
	looseShare = 4
)

// looseRoom is how many pages that are.
func (db *DB) looseRoom() int64 {
	return min(db.replacedMost(looseSteps), db.manyFree()/looseShare/int64(db.file.bolt.Info().PageSize))
}

// lateSync is the sync of a loose draft.
type lateSync struct {
	done chan struct{}
	err  error         // after done
	took time.Duration // likewise
	// What stride is to be told of the draft; no pages: nothing.
	pages int64
	wrote time.Duration
}

// syncLate begins the sync of the last transaction. The caller holds disk.
func (db *DB) syncLate() {
	f, late := db.file, &lateSync{done: make(chan struct{})}
	f.late = late
	go func() {
		defer close(late.done)
		began := time.Now()
		late.err = db.opt.sync(f.bolt)
		late.took = time.Since(began)
	}()
	runtime.Gosched() // where all processors are busy it would begin when the caller waits for it
}

// awaitSync returns when the last transaction is on disk. An error stays. The caller holds disk.
func (db *DB) awaitSync() error {
	late := db.file.late
	if late == nil {
		return nil
	}
	if <-late.done; late.err != nil {
		return fmt.Errorf("syncing the transaction before: %w", late.err)
	}
	db.stride.note(late.pages, late.wrote+late.took)
	db.file.late = nil
	return nil
}

// withdrawWarning comes before a transaction that has no list and is no draft: a start would take it for a
// loose one, and undo it.
func (db *DB) withdrawWarning(what string) error {
	if a := db.file.anchor; a == nil || !a.warned {
		return nil
	}
	return db.commitDraft(what, false, func(*bbolt.Tx) error { return nil })
}

// findLooseAnchor is findAnchor by the warning of the draft before last, which has no list. If that warning has been
// written over, it was by the transaction after last, and last is whole.
func findLooseAnchor(f *os.File, last boltMeta) (anchor boltMeta, ok bool) {
	before, ok := last.before(f)
	if !ok {
		return anchor, false
	}
	return findAnchor(f, before, metaWarning)
}
