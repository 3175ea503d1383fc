package storage

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/bbolt"
)

// Names in the data folder.
const (
	dataName       = "data.db"
	lockName       = "LOCK"
	creatingName   = "creating.tmp"
	compactingName = "compacting.tmp"

	journalName     = "checkpoint.journal"
	journalTempName = "checkpoint.journal.tmp" // the next one is written over it
	incomingPrefix  = "incoming-"
	incomingSuffix  = ".tmp"
)

// IsTableFile says whether a file in a table's folder is the table's, by its name.
func IsTableFile(name string) bool {
	return slices.Contains([]string{dataName, lockName, journalName, journalTempName, listSumName}, name) || passes(name)
}

// Options of a DB. The zero value of each is a good choice.
type Options struct {
	// ClusterID is the group's id. A new data file is made for it, a data file
	// or a snapshot of another group is refused. "": not checked.
	ClusterID string
	// MapSize is how much address space the data file is given, in bytes; it
	// cannot grow beyond. 0: twice the Disk or more, from 256 GB to 16 TB; a quarter of ulimit -v at most.
	MapSize int64
	// ReaderLifetime is the longest time that a Snapshot can be used. 0: 30 s.
	ReaderLifetime time.Duration
	// StreamRate limits outgoing snapshots, in bytes per second. 0: unlimited.
	StreamRate int
	// StreamStall ends an outgoing snapshot that nobody reads from. 0: 30 s.
	StreamStall time.Duration
	// GarbageBudget is how many rows of deleted objects one checkpoint
	// removes; what is left waits for the next. 0: as many as it writes, and a
	// goroutine of the table removes the rest.
	GarbageBudget int
	// CommitTimeout is how long the disk may take for a checkpoint before
	// that counts as a storage error. 0: 60 s.
	CommitTimeout time.Duration
	// OverlayBudget is how many bytes of rows in memory the caller lets come
	// together before it asks for a checkpoint. A checkpoint takes breaks, so
	// that writes go on beside it: the fewer the nearer the rows written since
	// come to half of the budget, or of what is left of OverlayHard, and none if they come
	// too fast for that (schedule.go). 0: 64 MB.
	OverlayBudget int64
	// OverlayHard is with how many bytes of rows in memory the caller has writers
	// wait until a checkpoint is done. 0: twice the budget.
	OverlayHard int64
	// LookedUp are the first bytes of the keys of rows that are read one by one
	// more than in order: of these, half as many bytes as OverlayBudget stay in
	// memory after they were written to the data file.
	LookedUp string
	// InOrder are the first bytes of the keys of rows that writers walk over. A
	// goroutine of the table's keeps these in order, so that no writer has to sort
	// what others left.
	InOrder string
	// Appended are the first bytes of the keys of rows that mostly come behind the
	// others of their object: no room is left between these in the data file.
	Appended string
	// CompactBytes is how many bytes of free pages make the table compact its
	// file while it is used, if they are more than half of it as well. 0:
	// 256 MB, an eighth of the disk at most; negative: never.
	CompactBytes int64
	// CompactRate limits how fast a compaction copies, in bytes per second, unless
	// checkpoints write more than four times that. 0: 32 MB.
	CompactRate int64
	// WarmBytes is up to which size the data file is read into the system's memory
	// after Open, in the background and on Linux. 0: it is not.
	WarmBytes int64
	// Memory is how many bytes the process may hold. With 16 times as many of free pages the
	// file is compacted, however large it is, and garbage waits for that. It also says how many may have
	// read 32 MB at a time. 0: not known.
	Memory int64
	// Disk tells the size of the file system that the table is on, and what is
	// free. nil: it is not known.
	Disk func() Disk
	// Reading is told how far Open is, where that has to read all of the data file first
	// ("Free pages" in DESIGN.md): so many bytes of at most so many, after each request
	// to the disk. Its error ends Open, and the next one begins again. nil: nothing.
	Reading func(read, size int64) error
	// Fatal is called with a storage error: what is in memory and what is on
	// disk may no longer agree, so the process must end. It may return in
	// tests; the DB then refuses to go on. nil: log it and exit with code 1.
	Fatal func(error)
	// Crash is for tests: it is called at each named point of whatever changes
	// the files, and may copy them, or end the process. nil: nothing.
	Crash func(point string)
	// Logger; nil: slog.Default.
	Logger *slog.Logger

	// steps bounds transactions. Tests make them small.
	steps steps
	// draftShare bounds what an anchor keeps. Tests want drafts with few free pages.
	draftShare int64
	// leastRun is how many rows make a run; fewer are set one by one. So an
	// overlay does not get many runs. Tests make small ones.
	leastRun int
	// leastGap is how many deleted rows next to each other are remembered as a
	// gap. Tests make it small.
	leastGap int
	// longReaders is how many have their turn at a time. Tests say one on any machine.
	longReaders int
	// light leaves it to the system when to write the data file to disk, and
	// lets it grow a little at a time. Tests use it that make many tables and
	// end no machine.
	light bool
	// sync brings a loose draft to the disk. Tests hold it up, and have it fail.
	sync func(*bbolt.DB) error
	// pager stands for the system's page cache. Tests have one that forgets when they say.
	pager pager
}

func (o Options) withDefaults() Options {
	if o.Disk == nil {
		o.Disk = func() Disk { return Disk{} }
	}
	if o.MapSize <= 0 {
		o.MapSize = mapSizeFor(o.Disk(), addressLimit())
	}
	o.MapSize = max(o.MapSize, minMapSize)
	o.ReaderLifetime = orDefault(o.ReaderLifetime, 30*time.Second)
	o.StreamStall = orDefault(o.StreamStall, 30*time.Second)
	o.CommitTimeout = orDefault(o.CommitTimeout, 60*time.Second)
	o.steps.pages = orDefault(o.steps.pages, stepPages)
	o.steps.rows = orDefault(o.steps.rows, stepRows)
	o.steps.bytes = orDefault(o.steps.bytes, stepBytes)
	o.steps.leaves = orDefault(o.steps.leaves, stepLeaves)
	o.draftShare = orDefault(o.draftShare, draftShare)
	o.leastRun = orDefault(o.leastRun, leastRun)
	o.leastGap = orDefault(o.leastGap, leastGap)
	o.longReaders = orDefault(o.longReaders, longReaders())
	o.OverlayBudget = orDefault(o.OverlayBudget, 64<<20)
	o.OverlayHard = orDefault(o.OverlayHard, 2*o.OverlayBudget)
	o.CompactRate = orDefault(o.CompactRate, 32<<20)
	if o.sync == nil {
		o.sync = (*bbolt.DB).Sync
	}
	if o.pager == nil {
		o.pager = systemPager()
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	if o.Fatal == nil {
		log := o.Logger
		o.Fatal = func(err error) {
			log.Error("storage failed, stopping", "error", err)
			os.Exit(1)
		}
	}
	return o
}

func (o Options) newRecent() *recent { return newRecent(o.LookedUp, o.OverlayBudget/2) }

// Disk is a file system, in bytes. Total is 0 if it is not known.
type Disk struct{ Total, Free int64 }

// part is a share of the disk, but most at most; most where the size is not known.
func (d Disk) part(share, most int64) int64 {
	if d.Total == 0 {
		return most
	}
	return min(d.Total/share, most)
}

func orDefault[T int | int64 | time.Duration](v, def T) T {
	if v > 0 {
		return v
	}
	return def
}

// DB is the ordered table. Changes come from one goroutine, the apply
// goroutine (Begin, Freeze, Install); everything else may be called from any.
type DB struct {
	dir   string
	opt   Options
	lock  *os.File
	named named

	// mu guards the view and what follows it. The apply goroutine holds it for
	// a batch, readers for a short read. Nothing else that is slow is done under it.
	mu tableLock
	view
	recent  *recent  // of what is in the data file below view
	popular *popular // on their way there
	file    *file
	copied  *overlay // copy of active that long readers share; nil after a change
	counts  *counts  // of ranges of view

	disorder   chan struct{} // capacity 1: writers may have left much to keepOrder
	disordered atomic.Int32  // number, from 1, of a shelf of active that is to be sorted; 0: none
	tidying    sync.Mutex    // held by the reader who brings it in order
	epoch      uint64        // raised when the table is replaced by a snapshot
	closed     bool
	failed     atomic.Pointer[error]
	batch      Batch
	former     []*file // replaced, perhaps still read
	saved      saved

	// disk serialises what writes the data file. It is taken before mu, and
	// held for as long as a checkpoint takes.
	disk         sync.Mutex
	copying      *rowCopy     // by a compaction; nil: none. This and the next six are guarded by disk
	stride       stride       // of transactions
	collecting   bool         // a goroutine removes garbage
	partial      bool         // the data file holds part of a checkpoint
	closing      bool         // nothing of this begins any more
	compactAfter time.Time    // … by itself before that
	denseAt      uint64       // checkpoints, when the file was last found not worth compacting
	hasty        atomic.Int32 // how many wait for disk who should not wait long
	shares       atomic.Bool  // see ShareProcessor
	installing   atomic.Int32 // … to install a snapshot

	settled    chan struct{}  // closed while base is of a whole checkpoint; guarded by mu
	work       sync.WaitGroup // goroutines of the table's own that end with their task
	keeping    sync.WaitGroup // keepOrder, which ends with the table
	compaction atomic.Bool    // one is under way
	writing    atomic.Bool    // a checkpoint is being written
	pace       pace           // of it
	lull       lull           // of the writers beside it
	schedule   schedule       // of both

	outline      outline
	overlayBytes atomic.Int64
	activeBytes  atomic.Int64 // of it, written since the last freeze
	compactions  atomic.Uint64
	compacted    atomic.Int64 // bytes freed by compactions
	checkpoints  atomic.Uint64
	garbage      atomic.Uint64
	garbageLeft  atomic.Bool
	lastWrite    atomic.Int64 // ns
	waits        diskWaits
	turns        turns // of long readers

	// ctx ends with the DB, and the outgoing streams with it.
	ctx    context.Context
	cancel context.CancelFunc
}

// update runs one transaction of the data file, which the caller says the
// purpose of.
func (db *DB) update(what string, fn func(tx *bbolt.Tx) error) error {
	return db.commitForGood(what, !db.spareList(), fn)
}

// commitForGood is update for who says whether the list of free pages is written.
func (db *DB) commitForGood(what string, listed bool, fn func(tx *bbolt.Tx) error) error {
	if !listed {
		if err := db.withdrawWarning(what); err != nil {
			return err
		}
	}
	if err := db.commit(what, manner{listed: listed}, fn); err != nil {
		return err
	}
	db.file.dropAnchor()
	db.file.listSum = noteList(db.file.path)
	return nil
}

// manner is how a transaction is committed.
type manner struct {
	listed bool // with the list of free pages
	loose  bool // without waiting for the disk: see loose.go
}

// commit is what drafts and other transactions have in common. It leaves the anchor as it is.
func (db *DB) commit(what string, how manner, fn func(tx *bbolt.Tx) error) (err error) {
	done := db.watch(what, db.opt.CommitTimeout)
	defer done()
	defer turnFault(&err)()
	// Not bbolt's Update: after a panic that reads all of a file without a list, and ends the process at the damage.
	tx, err := db.file.bolt.Begin(true)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // nothing, after Commit
	if err := fn(tx); err != nil {
		return err // the file stays as it is, listed or not
	}
	if err := db.awaitSync(); err != nil {
		return err
	}
	db.mindMap(tx.Size())
	db.file.bolt.NoFreelistSync, db.file.bolt.NoSync = !how.listed, how.loose || db.opt.light
	if err = tx.Commit(); err == nil && how.loose {
		db.syncLate()
	}
	return err
}

// saved is what a restart would find.
type saved struct {
	state State
	meta  Meta
}

// Open opens the table in a folder, which it locks and creates if need be.
func Open(dir string, opt Options) (*DB, error) {
	db := &DB{popular: new(popular), dir: dir, opt: opt.withDefaults(), settled: make(chan struct{}), disorder: make(chan struct{}, 1)}
	db.batch.db = db
	db.stride.pageTime = firstPageTime
	db.turns.open(db.opt.longReaders, db.opt.Memory)
	db.ctx, db.cancel = context.WithCancel(context.Background())
	if err := db.open(); err != nil {
		if db.lock != nil {
			_ = UnlockFile(db.lock)
		}
		db.cancel()
		return nil, err
	}
	return db, nil
}

func (db *DB) open() error {
	if err := MakeDir(db.dir); err != nil {
		return fmt.Errorf("opening data folder: %w", err)
	}
	if err := db.takeLock(os.O_CREATE | os.O_RDWR); err != nil {
		return err
	}
	if err := db.reap(); err != nil {
		return err
	}
	WriteInPlace(db.dir)
	path := db.Path()
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		if err := createFile(db.dir, path, db.opt.ClusterID); err != nil {
			return err
		}
	}
	if err := errors.Join(SyncDir(db.dir), RewriteHead(path)); err != nil {
		return fmt.Errorf("opening data file %s: %w", path, err)
	}
	if err := relist(path, db.opt); err != nil {
		return fmt.Errorf("finding the free pages of data file %s: %w", path, err)
	}
	was, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("opening data file: %w", err)
	}
	db.named.was = was
	f, err := db.openFile(path)
	if err != nil {
		return err
	}
	b, err := f.begin()
	if err != nil {
		f.release()
		return err
	}
	err = db.checkCluster(b)
	var j *journal
	if err == nil {
		j, err = findJournal(db.dir, b)
	}
	if err == nil && j == nil {
		err = db.removeJournal()
	}
	if err != nil {
		b.release()
		f.release()
		return err
	}
	db.file = f
	db.start(b, j)
	db.keeping.Go(db.keepOrder)
	return nil
}

// start makes the first view.
func (db *DB) start(b *base, j *journal) {
	db.view = view{active: newOverlay(), base: b, gaps: db.opt.newGaps(), state: b.state}
	db.saved = saved{b.state, b.meta}
	db.recent, db.counts = db.opt.newRecent(), new(counts)
	if j == nil {
		db.settle()
		db.considerWarming()
		db.disk.Lock()
		defer db.disk.Unlock()
		db.considerGarbage()
		return
	}
	// A checkpoint was being written when the process ended. It is complete:
	// its rows are in memory until they are all in the file.
	db.frozen, db.state, db.saved = j.rows.of, j.state, saved{j.state, j.meta}
	db.account()
	db.considerWarming()
	db.work.Go(func() { db.finish(j) })
}

// openFile opens the data file, whose damage is the table's.
func (db *DB) openFile(path string) (*file, error) {
	f, err := openFile(path, db.opt.MapSize)
	if err != nil {
		return nil, err
	}
	f.listSum = noteList(path) // it is as it was, or nobody knows better
	f.damaged, f.cache = db.damaged, newPageCache(db.opt.pager, &db.waits)
	if db.opt.light {
		f.bolt.AllocSize = 1 << 15
	}
	return f, nil
}

func (db *DB) checkCluster(b *base) error {
	if have, want := b.cluster(), db.opt.ClusterID; want != "" && have != want {
		return fmt.Errorf("data file %s belongs to group %q, not to %q", b.file.path, have, want)
	}
	return nil
}

func (db *DB) takeLock(flags int) error {
	f, err := os.OpenFile(filepath.Join(db.dir, lockName), flags, 0o600)
	if err != nil {
		return fmt.Errorf("locking data folder: %w", err)
	}
	if err := LockFile(f); err != nil {
		_ = f.Close()
		return fmt.Errorf("data folder %s is in use by another process: %w", db.dir, err)
	}
	db.lock = f
	return nil
}

// reap removes what an interrupted installation or creation left behind.
func (db *DB) reap() error {
	entries, err := os.ReadDir(db.dir)
	if err != nil {
		return fmt.Errorf("cleaning data folder: %w", err)
	}
	for _, e := range entries {
		if !passes(e.Name()) {
			continue
		}
		if err := os.Remove(filepath.Join(db.dir, e.Name())); err != nil {
			return fmt.Errorf("cleaning data folder: %w", err)
		}
	}
	return nil
}

// Close closes the table after the last reader has gone; streams it breaks
// off. What was not written by a checkpoint is lost, and is in the log.
func (db *DB) Close() error {
	db.hasty.Add(1) // and it stays
	db.cancel()
	db.disk.Lock()
	db.closing = true
	db.disk.Unlock()
	db.work.Wait()
	db.keeping.Wait()
	db.disk.Lock()
	defer db.disk.Unlock()
	var err error
	if db.usable() == nil {
		if err = db.writeList(); errors.Is(err, ErrNoRoom) {
			err = nil // the next start takes longer
		}
	}
	db.mu.Lock()
	if db.closed {
		db.mu.Unlock()
		return nil
	}
	db.closed = true
	files, b := append(db.former, db.file), db.base
	db.unlock()

	b.release()
	db.file.release()
	for _, f := range files {
		<-f.done
		err = errors.Join(err, f.err)
	}
	return errors.Join(err, UnlockFile(db.lock))
}

// Logged is the latest entry that the log beside the table has had for sure,
// going by what is in the data file; 0: it tells of none.
func (db *DB) Logged() uint64 {
	db.mu.RLock()
	defer db.mu.RUnlock()
	if m := db.base.meta; m.Logged {
		return m.Index
	}
	return 0
}

// ClusterID is the group's id that the data file was made for.
func (db *DB) ClusterID() string {
	db.mu.RLock()
	defer db.mu.RUnlock()
	return db.base.cluster()
}

// fatal reports a storage error and makes the DB refuse further changes.
func (db *DB) fatal(err error) error {
	db.failed.CompareAndSwap(nil, &err)
	db.opt.Fatal(err)
	return err
}

// damaged reports a row that is not what was written. It does not return: who
// asked for the row has no use for another.
func (db *DB) damaged(err error) {
	err = fmt.Errorf("%w: data file %s is damaged: %w", ErrDamaged, db.Path(), err)
	panic(db.fatal(err))
}

// crash names a point at which tests end the process.
func (db *DB) crash(point string) { db.opt.crash(point) }

func (o *Options) crash(point string) {
	if o.Crash != nil {
		o.Crash(point)
	}
}

// watch ends the process if what it watches takes too long: a disk that hangs
// fails no call, and a leader that waits for one goes on leading. It counts
// its own looks rather than time, so that a process that was stopped and goes
// on is not mistaken for a hanging disk. Call the result when it is done.
func (db *DB) watch(what string, limit time.Duration) (done func()) {
	const looks = 10
	stop := make(chan struct{})
	go func() {
		every := time.NewTicker(limit / looks)
		defer every.Stop()
		for range looks {
			select {
			case <-every.C:
			case <-stop:
				return
			}
		}
		stacks := make([]byte, 1<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		db.opt.Fatal(fmt.Errorf("%s takes more than %v, the disk hangs; goroutines:\n%s", what, limit, stacks))
	}()
	return func() { close(stop) }
}
