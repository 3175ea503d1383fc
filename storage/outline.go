package storage

import (
	"path/filepath"
	"sync"
	"time"
)

// A batch keeps readers out, for minutes if it needs many rows of a slow disk. Who only wants to know how the
// table is, as an operator does just then, is told without its lock.

// outline is the table without its rows, as its last change has left it.
type outline struct {
	mu sync.RWMutex // taken after the table's

	state       State
	saved       saved
	epoch       uint64
	base        *base // nil: the table is closed. It is released only after it has left here
	former      []*file
	rows        int // in the overlays
	frozen      bool
	recentBytes int64
}

// unlock gives mu back after a change.
func (db *DB) unlock() {
	db.account()
	db.mu.Unlock()
}

// account tells those who do not take mu how the table is. The caller holds it, or nobody else knows the table yet.
func (db *DB) account() {
	bytes, rows := db.active.bytes+db.active.pinned, db.active.rows
	db.activeBytes.Store(bytes)
	if db.frozen != nil {
		bytes, rows = bytes+db.frozen.bytes+db.frozen.pinned, rows+db.frozen.rows
	}
	db.overlayBytes.Store(bytes)

	o := &db.outline
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state, o.saved, o.epoch, o.base, o.former = db.state, db.saved, db.epoch, db.base, db.former
	o.rows, o.frozen, o.recentBytes = rows, db.frozen != nil, db.recent.bytes()
	if db.closed {
		o.base = nil
	}
}

// State is the state machine's state after the last committed batch. It does not wait for one that is under way.
func (db *DB) State() State {
	db.outline.mu.RLock()
	defer db.outline.mu.RUnlock()
	return db.outline.state
}

// Checkpointed says what the data file holds: what the table would be after a
// restart. The Meta is zero before the first checkpoint. It waits for no batch.
func (db *DB) Checkpointed() (State, Meta) {
	db.outline.mu.RLock()
	defer db.outline.mu.RUnlock()
	return db.outline.saved.state, db.outline.saved.meta
}

// Path is that of the data file.
func (db *DB) Path() string { return filepath.Join(db.dir, dataName) }

// isDataFile says whether no other file has taken the place of f.
func (db *DB) isDataFile(f *file) bool {
	db.outline.mu.RLock()
	defer db.outline.mu.RUnlock()
	return db.outline.base != nil && db.outline.base.file == f
}

// OverlayBytes is the memory that a checkpoint would free, in bytes: rows not
// yet in the data file, the log entries they refer to, and large values that they replaced.
func (db *DB) OverlayBytes() int64 { return db.overlayBytes.Load() }

// Stats are figures for operators.
type Stats struct {
	OverlayRows      int           // rows and tombstones in memory
	OverlayBytes     int64         // see DB.OverlayBytes
	RecentBytes      int64         // memory of copies of rows of the data file, see Options.LookedUp
	FileBytes        int64         // used part of the data file
	TakenBytes       int64         // of the disk by the data file, which may have holes: see GiveBack
	ToGiveBack       int64         // bytes of these that GiveBack gives at best
	MapBytes         int64         // what the data file can grow to
	FreePages        int           // of the data file, to be used again
	PendingPages     int           // free, but perhaps still read
	Unlisted         bool          // the file does not say which these are: a start after a crash reads all of it
	PageSize         int           // bytes
	Readers          int           // transactions of long reads and streams, one for short reads, and at times one for drafts
	Checkpoints      uint64        // written since the start
	LastCheckpoint   time.Duration // time that the last one took
	GarbageCollected uint64        // rows of deleted objects removed since the start
	GarbageLeft      bool          // there are more of them
	Epoch            uint64        // snapshots installed since the start
	Checkpointing    bool          // a checkpoint is being written, or the rest of one after a start
	Compacting       bool          // the data file is being compacted
	Compactions      uint64        // since the start
	CompactedBytes   int64         // that they gave back to the file system
	DiskWaits        uint64        // for pages that were not in memory, since the start; of a warm table not all are noticed
	DiskBytes        uint64        // that were waited for
	ReadersWaited    time.Duration // long ones for their turns, all together, since the start
}

// Stats gives the figures of now, without what a batch that is under way has written.
func (db *DB) Stats() Stats {
	o := &db.outline
	o.mu.RLock()
	defer o.mu.RUnlock()
	s := Stats{
		OverlayRows:      o.rows,
		OverlayBytes:     db.OverlayBytes(),
		RecentBytes:      o.recentBytes,
		Checkpoints:      db.checkpoints.Load(),
		LastCheckpoint:   time.Duration(db.lastWrite.Load()),
		GarbageCollected: db.garbage.Load(),
		GarbageLeft:      db.garbageLeft.Load(),
		Epoch:            o.epoch,
		Checkpointing:    o.frozen,
		Compacting:       db.compaction.Load(),
		Compactions:      db.compactions.Load(),
		CompactedBytes:   db.compacted.Load(),
		DiskWaits:        db.waits.times.Load(),
		DiskBytes:        db.waits.bytes.Load(),
		ReadersWaited:    time.Duration(db.turns.waited.Load()),
	}
	if o.base == nil {
		return s
	}
	f := o.base.file
	bolt := f.bolt.Stats()
	s.FileBytes, s.MapBytes = o.base.tx.Size(), f.size
	if s.TakenBytes = s.FileBytes; f.raw != nil {
		s.TakenBytes = taken(f.raw)
	}
	s.FreePages, s.PendingPages = bolt.FreePageN, bolt.PendingPageN
	s.Unlisted = o.base.unlisted && !o.base.anchored
	s.PageSize, s.Readers = f.bolt.Info().PageSize, bolt.OpenTxN
	s.ToGiveBack = f.toGiveBack(s)
	return s
}

// FreeBytes is the part of FileBytes that holds no rows.
func (s Stats) FreeBytes() int64 {
	return min(int64(s.FreePages+s.PendingPages)*int64(s.PageSize), s.FileBytes)
}

// ReusableBytes is the part of FreeBytes that has its room on the disk already.
func (s Stats) ReusableBytes() int64 { return Reusable(s.FileBytes, s.FreeBytes(), s.TakenBytes) }
