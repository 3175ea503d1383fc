package raftfsm

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Waiter is told what became of the requests that this node received.
type Waiter interface {
	// Done is called once for each request of this node that ran; not for one that is
	// skipped because it ran before. Whoever reads the table, Field or Level from then on
	// sees its effects. It must not block. See also Config.Eager.
	Done(origin [16]byte, boot, seq uint64, res command.Result)
}

// Observer is told that the table is now at a log index, and which keys were
// touched on the way: see keyspace.Tx.Touched. touched is never nil then. It
// is nil if the table was replaced by a snapshot: anything may have changed.
// It is called in order and must not block.
type Observer func(index uint64, touched []string)

// Effects is told what the commands of an entry did to keys, when readers can
// see it, while Record says so. effects is nil if the table was replaced:
// anything may have changed. It is called in order and must not block.
type Effects func(index uint64, effects []command.Effect)

// TooMuch is told of a request, of whichever node, that was undone because by itself it is more than the budget
// of an entry, with its error and the work that was lost (keyspace.Cost.AllWork). It must not block, nor keep r.
type TooMuch func(r *command.Request, why *command.Error, work int64)

// Config of an FSM.
type Config struct {
	DB    *storage.DB
	Table *command.Table
	// Node is the id of this node: requests with this origin are answered.
	Node [16]byte
	// Boot is the number of this start. Nobody waits for requests of earlier ones, so their reads are left out: one
	// that has ended the process does not end it again.
	Boot     uint64
	Waiter   Waiter   // may be nil
	Observer Observer // may be nil
	Effects  Effects  // may be nil; see Record
	TooMuch  TooMuch  // may be nil
	// Eager says whether the Waiter wants to be told while the rest of an entry is still to run. Applied
	// is behind then, and the table locked: neither of them may read it. nil: never.
	Eager func() bool
	// AtHand are keys of small hashes, which seldom change, for Field. Nothing of them may expire, and a command that
	// changes one must name it first, as HSET and HDEL do.
	AtHand []string
	// Stopwatch tells a time that only grows, from any beginning. It is looked
	// at around requests of this node, for Result.Took and nothing else: no
	// command knows of it. nil: Took is 0.
	Stopwatch func() time.Duration
	// Fatal is called if the node must not go on: it would differ from the
	// others. It must not read the table, which may be locked. It may return in
	// tests; the FSM then does nothing more. nil: log it and exit with code 1.
	Fatal  func(error)
	Logger *slog.Logger // nil: slog.Default
}

// FSM is the replicated state machine.
type FSM struct {
	cfg   Config
	state storage.State // after the last entry
	// opened is the index found at the start. Entries up to it are in the
	// table; raft does not send them again, but if it did, skipping is right.
	opened    uint64
	histories map[[16]byte]*history
	broken    error                            // why the FSM does nothing more
	replaying bool                             // entries whose requests were answered before
	budgetOf  func(*keyspace.Tx) keyspace.Cost // command.BudgetOf, but for tests
	mostRead  int                              // keyspace.MaxReply, but for tests
	wary      int                              // for so many more commands a wait for the disk has the next ones rehearsed

	applied atomic.Uint64
	level   atomic.Int64 // as readers see it; the state machine's own is in call
	skipped atomic.Uint64
	expired atomic.Int64
	timed   atomic.Int64
	written atomic.Int64
	yield   atomic.Int64
	heavy   atomic.Int64
	budget  atomic.Int64
	trail   trail
	record  atomic.Bool
	reseed  atomic.Pointer[reseed] // waits for Snapshot
	// filing is held from when raft is told of a checkpoint until it has noted it. If a snapshot were
	// installed in between, raft would note the checkpoint last, and believe that the log ends there.
	filing sync.Mutex

	atHand   atHand
	running  running
	question keyspace.Question // for the next step
	step     atomic.Pointer[Step]

	// Kept from entry to entry to save allocations.
	call    command.Call
	tx      keyspace.Tx
	window  window
	source  rand.PCG
	dirty   []*history
	done    []outcome
	touched []string
	answers []any
	effects []command.Effect
}

// outcome is a result that the Waiter is still to be told.
type outcome struct {
	boot, seq uint64
	result    command.Result
}

var (
	_ raft.FSM         = (*FSM)(nil)
	_ raft.BatchingFSM = (*FSM)(nil)
)

// New makes the state machine over a table, which from now on only it
// changes.
func New(cfg Config) *FSM {
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	if cfg.Fatal == nil {
		log := cfg.Logger
		cfg.Fatal = func(err error) {
			log.Error("the state machine cannot go on, stopping", "error", err)
			os.Exit(1)
		}
	}
	f := &FSM{cfg: cfg, histories: map[[16]byte]*history{}, budgetOf: command.BudgetOf, mostRead: keyspace.MaxReply}
	f.call.Rand = rand.New(&f.source)
	f.atHand.keys, f.question.Answer = cfg.AtHand, f.tellStep
	if err := f.load(); err != nil {
		f.halt(err)
	}
	return f
}

// load takes over the state of the table.
func (f *FSM) load() error {
	f.state = f.cfg.DB.State()
	f.opened = f.state.Index
	f.applied.Store(f.state.Index)
	clear(f.histories)
	f.trail.begin(f.state)
	if err := f.loadAtHand(); err != nil {
		return err
	}
	return f.loadLevel()
}

// Applied is the index of the last entry whose effects readers see.
func (f *FSM) Applied() uint64 { return f.applied.Load() }

// Skipped counts the entries that raft sent although they were in the table
// at the start. It should stay 0.
func (f *FSM) Skipped() uint64 { return f.skipped.Load() }

// Expired counts the keys that were removed since the start because their time
// had come.
func (f *FSM) Expired() int64 { return f.expired.Load() }

// Timed counts what was given a time to expire since the start, as keyspace.Tx.Timed does.
func (f *FSM) Timed() int64 { return f.timed.Load() }

// Written counts the bytes of the rows that were set or deleted since the start, and of the replies to
// those writes.
func (f *FSM) Written() int64 { return f.written.Load() }

// Yield is how many such bytes commands have come to of late, each and beyond their own: the average
// of an entry, which counts half with each further one.
func (f *FSM) Yield() int64 { return f.yield.Load() }

// Heavy counts, since the start, each full 8 MB of memory that the writes of one entry have taken.
func (f *FSM) Heavy() int64 { return f.heavy.Load() }

// Budget is how many bytes of memory the writes of the last entry were allowed (command.BudgetOf).
func (f *FSM) Budget() int64 { return f.budget.Load() }

// Record turns on or off that Effects is told. What a read that begins after
// Record has returned does not see is told. An entry that is under way is told
// as if it did nothing: no read begins before it is done.
func (f *FSM) Record(on bool) { f.record.Store(on) }

// Apply implements raft.FSM.
func (f *FSM) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. The answers are nil: results go to
// the Waiter, on the node that waits.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	for _, l := range logs {
		if f.broken != nil {
			break
		}
		if err := f.applyLog(l); err != nil {
			f.halt(err)
		}
	}
	if f.broken == nil {
		f.announce()
	}
	for len(f.answers) < len(logs) {
		f.answers = append(f.answers, nil)
	}
	return f.answers[:len(logs)]
}

// announce tells the observer about a batch.
func (f *FSM) announce() {
	touched := f.touched
	f.touched = nil
	if touched == nil {
		touched = []string{}
	}
	if f.cfg.Observer != nil {
		f.cfg.Observer(f.state.Index, touched)
	}
}

// halt stops the state machine for good.
func (f *FSM) halt(err error) {
	if f.broken == nil {
		f.broken = err
		f.cfg.Fatal(err)
	}
}

// Snapshot implements raft.FSM: it freezes the table, in constant time.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	if f.broken != nil {
		return nil, f.broken
	}
	if r := f.reseed.Swap(nil); r != nil {
		err := f.replaceTable(r)
		r.done <- err
		if err != nil {
			return nil, err
		}
	}
	c, err := f.cfg.DB.Freeze()
	if err != nil {
		return nil, fmt.Errorf("freezing the table: %w", err)
	}
	return &snapshot{checkpoint: c, filing: &f.filing}, nil
}

// Restore implements raft.FSM: it replaces the table. If it fails, the table
// is as it was or the process ends.
func (f *FSM) Restore(r io.ReadCloser) error {
	if f.broken != nil {
		return f.broken
	}
	in, err := f.incoming(r)
	if err != nil {
		return fmt.Errorf("restoring: %w", err)
	}
	f.filing.Lock()
	defer f.filing.Unlock()
	if err := f.cfg.DB.Install(in); err != nil {
		return errors.Join(err, in.Discard())
	}
	if err := f.takeOver(); err != nil {
		f.halt(err)
		return err
	}
	f.touched = nil
	f.tellReplaced()
	return nil
}

// tellReplaced tells that anything may have changed.
func (f *FSM) tellReplaced() {
	if f.cfg.Observer != nil {
		f.cfg.Observer(f.state.Index, nil)
	}
	if f.followed() {
		f.cfg.Effects(f.state.Index, nil)
	}
}

// tellEffects tells what an entry did, as far as that was recorded.
func (f *FSM) tellEffects() {
	effects := f.effects
	if f.effects = nil; effects == nil {
		effects = []command.Effect{}
	}
	if f.followed() {
		f.cfg.Effects(f.state.Index, effects)
	}
}

// followed says whether Effects is to be told now. What is carried out again was told before.
func (f *FSM) followed() bool { return f.cfg.Effects != nil && f.record.Load() && !f.replaying }

// takeOver is load for a table that has come from another member.
func (f *FSM) takeOver() error {
	if err := f.load(); err != nil {
		return err
	}
	return f.checkLevel()
}

// incoming gives the snapshot that raft opened in the SnapshotStore, which
// has it on disk already. Any other stream is received here.
func (f *FSM) incoming(r io.ReadCloser) (*storage.Incoming, error) {
	inner := r
	for {
		w, ok := inner.(raft.ReadCloserWrapper)
		if !ok {
			break
		}
		inner = w.WrappedReadCloser()
	}
	if s, ok := inner.(*received); ok {
		return s.in, nil
	}
	return f.cfg.DB.ReceiveAll(r)
}
