package raftfsm

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// applyLog carries one raft entry out. An error is one that the node cannot
// go on after.
func (f *FSM) applyLog(l *raft.Log) error {
	if l.Index <= f.state.Index {
		if f.state.Index == f.opened {
			f.skipped.Add(1)
			return nil
		}
		return fmt.Errorf("raft sent entry %d after entry %d: indexes must not go back", l.Index, f.state.Index)
	}
	if l.Type != raft.LogCommand {
		// A change of membership: nothing of it is ours but its index.
		batch := f.cfg.DB.Begin()
		f.commit(batch, l)
		f.tellEffects()
		return nil
	}
	e, err := openEntry(l.Data)
	if err != nil {
		return fmt.Errorf("entry %d: %w", l.Index, err)
	}
	if err := f.applyEntry(l, &e); err != nil {
		return err
	}
	f.report(l.Index)
	return nil
}

// commit makes the effects of an entry visible.
func (f *FSM) commit(batch *storage.Batch, l *raft.Log) {
	f.state.Index, f.state.Term = l.Index, l.Term
	if f.atHand.written {
		f.atHand.copies.Store(f.atHand.read(batch, f.state))
	}
	batch.Commit(f.state)
	f.applied.Store(l.Index)
	f.level.Store(int64(f.call.Level))
	f.trail.add(f.state)
}

// report tells the waiter what became of the requests of an entry that have run since it was told last.
func (f *FSM) report(index uint64) {
	for i := range f.done {
		o := &f.done[i]
		o.result.Index = index
		f.cfg.Waiter.Done(f.cfg.Node, o.boot, o.seq, o.result)
	}
	clear(f.done)
	f.done = f.done[:0]
}

// run is the entry being carried out.
type run struct {
	fsm   *FSM
	batch *storage.Batch
	tx    *keyspace.Tx
	seed  uint64
	db    uint8  // database that commands run in
	next  int    // number, in the entry, of the next item's first command
	op    int    // number of the command that runs
	name  []byte // and its name

	left      int             // items of the entry behind the one that runs
	behind    []Item          // those of them that are in the window
	rehearsed int             // commands with lower numbers have been, or need not be
	replies   []command.Reply // see roomFor
	lap       time.Duration   // when the request of this node before this one was done; 0: there is none
	answered  int64           // bytes of replies to writes of the entry
	purse     purse
	read      int            // bytes of replies to reads of the request
	readAll   int            // … and of the entry
	looked    keyspace.Tally // by reads of the request
	recording bool           // what commands do is told
	request   uint64         // number of the item's request, from 1, if it is this node's, which wants the replies
}

// applyEntry carries an entry out as one batch. With an error it has halted the state machine already.
func (f *FSM) applyEntry(l *raft.Log, e *reader) (err error) {
	f.state.Clock = max(f.state.Clock, e.time)
	batch := f.cfg.DB.Begin()
	x := run{fsm: f, batch: batch, seed: e.seed, left: e.items}
	defer func() {
		// A command that panics does so on every node: better they all stop
		// than that one of them leaves its effects out.
		if p := recover(); p != nil {
			err = fmt.Errorf("command %d (%.64q) panicked: %v; the entry can be looked at in the log under its index\n%s",
				x.op, x.name, p, debug.Stack())
		}
		if err != nil {
			err = fmt.Errorf("entry %d: %w", l.Index, err)
			f.halt(err) // before readers are let in: they would miss what reportAhead has told of
			batch.Abort()
		}
	}()
	batch.Retain(len(l.Data))
	f.tx.Renew(batch, f.state.Clock, l.Index, &f.state.Hash)
	x.tx = &f.tx
	x.tx.Heed(&f.question)
	if x.recording = f.followed(); x.recording { // not before Begin: see Record
		x.tx.Record()
		f.effects = make([]command.Effect, 0, min(e.items, 1024))
	}
	f.call.Tx, f.call.Now, f.call.Index = x.tx, f.state.Clock, l.Index
	f.tellStep()
	x.purse = newPurse(f.budgetOf(x.tx))
	for more := true; more; {
		n := 0
		if n, more, err = f.window.fill(e, x.tx); err != nil {
			return err
		}
		if x.tx.Cold() {
			f.window.load(n, f.cfg.Table, x.tx)
		}
		for i := range f.window.items[:n] {
			x.behind = f.window.items[i+1 : n]
			if err := x.item(&f.window.items[i]); err != nil {
				return err
			}
		}
		f.window.forget(n)
		x.reportAhead()
	}
	f.saveHistories(batch)
	f.touched = append(f.touched, x.tx.Touched()...)
	f.expired.Add(x.tx.Lapsed())
	f.timed.Add(x.tx.Timed())
	if x.next > 0 {
		f.written.Add(x.written())
		f.yield.Store(max((x.written()-int64(len(l.Data)))/int64(x.next), f.yield.Load()/2))
	}
	f.call.Tx, f.running = nil, running{}
	f.commit(batch, l)
	f.step.Store(nil)
	f.budget.Store(x.purse.memory.budget)
	f.heavy.Add(x.purse.memory.spent / heavyStep) // who sees it sees the rows, too
	f.tellEffects()
	return nil
}

// reportAhead is report in the middle of an entry, for Config.Eager. The entry is committed in the log, nothing
// that comes later in it undoes a request, and who reads rows waits for its end. What is read without waiting
// must not have changed, though. And while effects are recorded, answers would wait for these anyway.
func (x *run) reportAhead() {
	f := x.fsm
	if x.left == 0 || len(f.done) == 0 || f.atHand.written || f.call.Level != f.Level() || x.recording {
		return
	}
	if f.cfg.Eager != nil && f.cfg.Eager() {
		f.report(f.call.Index)
		x.lap = 0 // that was no request's time
	}
}

// written is how many bytes of rows, and of replies to writes, the entry has come to so far.
func (x *run) written() int64 { return x.batch.Given() + x.answered }

// item runs a request unless it ran before.
func (x *run) item(it *Item) error {
	f := x.fsm
	first := x.next
	x.left--
	x.next += len(it.Request.Commands) // whether it runs or not
	fresh, err := f.admit(x.batch, it)
	if err != nil || !fresh {
		return err
	}
	mine := f.awaited(it)
	x.request, x.read, x.looked = 0, 0, keyspace.Tally{}
	if mine {
		x.request = it.Seq
		x.start()
	} else {
		x.lap = 0
	}
	var result command.Result
	before := x.batch.Mark()
	x.purse.open()
	if x.watchesHold(it.Request.Watches) {
		if err := x.commands(first, &it.Request, &result); err != nil {
			return err
		}
	}
	if why := x.purse.final(); why != nil && f.cfg.TooMuch != nil && !f.replaying {
		f.cfg.TooMuch(&it.Request, why, x.purse.worked())
	}
	if mine {
		result.Err, result.Work, result.FreeWork = x.purse.refusal, x.purse.worked(), x.purse.free
		result.Request, result.Changed, result.Looked, result.Took = it.Seq, x.batch.Mark() != before, x.looked, x.stop()
		f.done = append(f.done, outcome{it.Boot, it.Seq, result})
	}
	return nil
}

// awaited says whether somebody on this node waits for the replies to a request.
func (f *FSM) awaited(it *Item) bool {
	return it.Origin == f.cfg.Node && it.Boot >= f.cfg.Boot && f.cfg.Waiter != nil && !f.replaying
}

// commands runs those of a request, of which the first has that number in the entry. If there is no memory or time for a write,
// none is done: they may count on each other, as a DEL does on the COPY before it.
func (x *run) commands(first int, req *command.Request, result *command.Result) error {
	if x.request != 0 {
		result.Replies = x.roomFor(len(req.Commands))
	}
	x.db = req.DB
	begun, selects := x.savepoint(), req.Selects
	for i, args := range req.Commands {
		x.tx.LoadAhead(i, len(req.Commands), func(wanted []keyspace.Wanted, i int) []keyspace.Wanted {
			return wants(wanted, x.fsm.cfg.Table, x.db, req.Commands[i], x.request != 0)
		})
		for len(selects) > 0 && selects[0].Before <= i {
			x.db, selects = selects[0].DB, selects[1:]
		}
		waits := x.batch.Waits()
		reply, err := x.command(first+i, args)
		if err != nil {
			return err
		}
		if x.purse.refusal != nil {
			x.rollBack(begun)
			clear(result.Replies)
			result.Replies = nil
			return nil
		}
		if x.request != 0 {
			result.Replies[i] = reply
		}
		x.lookAhead(req, i, x.batch.Waits() != waits)
	}
	return nil
}

// savepoint is all that commands change, at a place in the entry.
type savepoint struct {
	rows    storage.Mark
	hash    storage.Hash
	level   int
	effects int
}

func (x *run) savepoint() savepoint {
	f := x.fsm
	return savepoint{x.batch.Mark(), f.state.Hash, f.call.Level, len(f.effects)}
}

func (x *run) rollBack(to savepoint) {
	f := x.fsm
	x.batch.RollbackTo(to.rows)
	f.state.Hash, f.call.Level = to.hash, to.level
	f.effects = slices.Delete(f.effects, to.effects, len(f.effects))
	x.tx.Reset()
	x.tx.Changes()
}

// roomFor gives room for n replies. Those of several requests share one allocation.
func (x *run) roomFor(n int) []command.Reply {
	const shared = 32 // who keeps one keeps them all
	if n > len(x.replies) {
		x.replies = make([]command.Reply, n+min(x.left, shared-1))
	}
	room := x.replies[:n:n]
	x.replies = x.replies[n:]
	return room
}

// start and stop measure a request; of two in a row the second begins when the
// first is done, to look at the watch but once.
func (x *run) start() {
	if x.lap == 0 && x.fsm.cfg.Stopwatch != nil {
		x.lap = x.fsm.cfg.Stopwatch()
	}
}

func (x *run) stop() (took time.Duration) {
	if x.fsm.cfg.Stopwatch == nil {
		return 0
	}
	now := x.fsm.cfg.Stopwatch()
	took, x.lap = now-x.lap, now
	return took
}

// watchesHold says false, too, if to look cannot be afforded: a key's revision is in one row with megabytes of its value.
func (x *run) watchesHold(watches []command.Watch) (hold bool) {
	if len(watches) == 0 {
		return true
	}
	x.purse.pay(x.tx, false, func() { hold = command.Unchanged(x.tx, watches) })
	return hold
}

// command runs one command. Its own error is its reply; the error returned is
// one for the whole node.
func (x *run) command(op int, args [][]byte) (command.Reply, error) {
	f := x.fsm
	x.op, x.name = op, args[0]
	spec := f.cfg.Table.Find(args[0])
	if spec == nil {
		return command.Reply{}, fmt.Errorf("command %d is %.64q, which this program does not know: it is older than the one that proposed it", op, args[0])
	}
	if !spec.ArityOK(len(args)) {
		return command.Fail(command.ErrArity(spec.Name)), nil
	}
	// What reads answer may differ between programs: no write must depend on it.
	write := spec.Is(command.Write)
	switch {
	case !write && x.request == 0:
		return command.Reply{}, nil // who wants to know reads for himself
	case !write && (x.read > f.mostRead || x.readAll > 2*f.mostRead):
		return command.Fail(command.ErrReplyTooLarge), nil
	}
	begun := x.savepoint()
	f.call.Op, f.running.spec, f.running.args = op, spec, args
	x.tx.Forget()
	x.tx.Answering(!write)
	x.tx.Select(spec.Database(x.db))
	x.seedFor(&f.source, op)
	var reply command.Reply
	var err, refusal error
	run := func() { reply, err = spec.Run(&f.call, args) }
	if write {
		f.atHand.note(args)
		x.purse.pay(x.tx, spec.Is(command.Module) || spec.Is(command.Internal), run)
		refusal = x.purse.refusal
	} else {
		x.tx.Tally() // of the writes before it
		refusal = x.purse.read(x.tx, run)
		x.looked.Add(x.tx.Tally())
	}
	if err = cmp.Or(refusal, err); err != nil {
		x.rollBack(begun)
		return command.Fail(err), nil
	}
	if write {
		size := int64(reply.Size())
		x.answered += size
		x.purse.memory.spent += replyCopies * size
	} else {
		size := reply.Size()
		x.read, x.readAll = x.read+size, x.readAll+size
	}
	if x.recording {
		if changes := x.tx.Changes(); len(changes) > 0 {
			f.effects = append(f.effects, command.Effect{Args: slices.Clone(args), Changes: changes, Request: x.request})
		}
	}
	return reply, f.checkLevel()
}

// seedFor gives a command its own sequence: what it draws does not depend on
// whether those before it ran.
func (x *run) seedFor(source *rand.PCG, op int) { source.Seed(x.seed, uint64(op)*0x9e3779b97f4a7c15) }

// admit says whether a request runs.
func (f *FSM) admit(r storage.Reader, it *Item) (bool, error) {
	h := f.histories[it.Origin]
	if h == nil {
		var err error
		if h, err = loadHistory(r, it.Origin); err != nil {
			return false, err
		}
		f.histories[it.Origin] = h
	}
	before := h.dirty
	fresh := h.admit(it.Boot, it.Seq, it.DoneBelow)
	if h.dirty && !before {
		f.dirty = append(f.dirty, h)
	}
	return fresh, nil
}

// saveHistories writes the rows that the entry's requests changed, one write
// an origin.
func (f *FSM) saveHistories(w storage.Writer) {
	for _, h := range f.dirty {
		h.save(w, &f.state.Hash)
	}
	clear(f.dirty)
	f.dirty = f.dirty[:0]
}
