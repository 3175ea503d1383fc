package node

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/raftfsm"
)

// The leader puts everything that waits into one log entry at once, with no
// delay of its own: while entries are under way, more requests come together,
// so that batches grow with the load and an idle group answers fast. A second
// entry goes on its way beside the first when it carries as much: an entry
// costs each member a sync, whatever is in it, and a small one that only just
// missed the one before would make the next one small as well. In a group with
// little memory there is no second (roomyBudget).

// writtenRows is what the state machine tells of the entries that it has carried out.
type writtenRows interface {
	Written() int64
	Yield() int64
	Heavy() int64
	Budget() int64
}

// batcher makes log entries while this member leads.
type batcher struct {
	raft    *raft.Raft
	pending *pending
	inbox   *inbox
	clock   *leaderClock
	limits  Limits
	metrics *nodeMetrics

	brake   brake
	passing brake // of entries that pass bulk: they have a ration of their own
	rows    writtenRows
	yield   int64 // see followYield
	copies  copyWindow
	dose    dose
	// copied is closed when the last entry with commands that copy has landed; nil: there was none.
	copied chan struct{}
	// stamped is closed when the last entry that was given its time has landed, or never will; nil: there was none.
	stamped atomic.Pointer[chan struct{}]
	// heavy is what rows.Heavy was when the last entry was taken, and padded when the one before.
	heavy, padded int64

	writeNothing func() raft.ApplyFuture // see Node.writeNothing

	held     chan struct{} // capacity 1, full: no entry may go on its way
	underWay atomic.Int64  // requests in entries that are under way
	landed   chan struct{} // capacity 1: an entry is not any more
	entries  stopwatch     // until they have landed
	applying *stopwatch    // of the state machine
	bytes    atomic.Uint64 // of these
}

// run makes entries until ctx ends or raft refuses one. On return nothing of
// what it took can be relied on: the caller rewinds and hangs up the streams.
func (b *batcher) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer b.pending.enough(0) // for who takes them then
	slots := make(chan struct{}, b.limits.EntriesInFlight)
	defer b.brake.forget()
	defer b.dose.table.ShareProcessor(false)
	scratch := batch{}
	b.copied, b.heavy = nil, b.rows.Heavy()
	for {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		entry, err := b.next(ctx, &scratch)
		if err != nil {
			return err
		}
		items, copies, dosed, done := scratch.items, scratch.load.copies, scratch.dosed, *b.stamped.Load()
		select {
		case b.held <- struct{}{}:
		case <-ctx.Done():
			close(done)
			return context.Cause(ctx)
		}
		b.underWay.Add(int64(items))
		b.release()
		started, before, worked := time.Now(), b.rows.Written(), b.applying.soFar().Time
		b.entries.begin(1)
		b.bytes.Add(uint64(len(entry)))
		b.pad(len(entry))
		future := b.raft.ApplyLog(raft.Log{Data: entry}, 0)
		if copies > 0 {
			b.copied = done
		}
		go func() {
			defer close(done)
			if err := future.Error(); err != nil {
				cancel(err)
			}
			b.entries.end()
			b.metrics.entryLatency.UpdateDuration(started)
			b.copies.landed(copies, b.rows.Written()-before)
			if dosed {
				b.dose.landed(time.Since(started), b.applying.soFar().Time-worked)
			}
			b.underWay.Add(-int64(items))
			<-slots
			select {
			case b.landed <- struct{}{}:
			default:
			}
		}()
	}
}

// stamp gives the next entry its time.
func (b *batcher) stamp() int64 {
	done := make(chan struct{})
	b.stamped.Store(&done) // first: who has read a later time finds it
	return b.clock.now()
}

// hold lets no more entries go on their way until release. It fails if somebody else does so.
func (b *batcher) hold() (ok bool) {
	select {
	case b.held <- struct{}{}:
		return true
	default:
		return false
	}
}

func (b *batcher) release() { <-b.held }

// idle says whether all entries were carried out here, or refused.
func (b *batcher) idle() bool { return b.underWay.Load() == 0 }

// pad writes the empty entries that one of so many bytes comes behind: for its own size (see logEntryMost), and for
// the memory that those before it have taken, so that a follower is not given several such at a time (see
// applyAhead). If raft refuses them, it refuses that one too.
func (b *batcher) pad(size int) {
	for range max(size/logEntryMost, int(min(b.heavy-b.padded, int64(max(b.limits.appendMost, applyAhead))))) {
		b.writeNothing()
	}
}

// batch is what goes into one entry, kept to use its memory again.
type batch struct {
	own    []byte
	chunks []chunk
	items  int
	load   load
	owed   bool // the chunks have left no room for this member's own
	dosed  bool
}

// next waits until there is something and makes an entry of it.
func (b *batcher) next(ctx context.Context, s *batch) ([]byte, error) {
	for {
		if b.worthwhile() {
			if entry := b.fill(ctx, s); entry != nil {
				return entry, nil
			}
		}
		var look <-chan time.Time
		if b.brake.hasPutOff() {
			look = time.After(brakeLook)
		}
		select {
		case <-look:
		case <-b.pending.arrived:
			runtime.Gosched() // clients that are ready come along
		case <-b.inbox.arrived:
		case <-b.landed:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// usualYield is how many bytes of rows a command may come to besides its own, and is nothing special.
const usualYield = 4 << 10

// followYield takes in what the last commands have come to. Ordinary ones that pass bulk say nothing of it.
func (b *batcher) followYield() {
	if yield := b.rows.Yield(); !b.brake.hasPutOff() || yield > max(b.yield, usualYield) {
		b.yield = yield
	}
}

// weight is how many bytes an entry is expected to write.
func (b *batcher) weight(taken load) int64 {
	if taken.copies > 0 || b.heavy > b.padded { // one among many commands may have taken all, and the next may again
		return entryRows
	}
	return max(int64(taken.bytes), int64(taken.commands)*b.yield)
}

// memory is about how much an entry will take of the table's: its bytes are there themselves, and in rows. Unlike weight it
// does not fear the worst, or one large write would have small ones wait for seconds.
func (b *batcher) memory(taken load) int64 {
	const overhead = 256 // bytes of a command
	return 2*int64(taken.bytes) + int64(taken.commands)*(overhead+min(b.yield, usualYield))
}

// roomyBudget is that of a group whose members have 3 GB. With less, they have no memory for two entries that
// use it all beside the rows that wait for a checkpoint, and what an entry takes is known only when it is done.
const roomyBudget = 3 << 30 / 8 * 3

// worthwhile says whether what waits is to have an entry now: it fills one, or
// is as much as what is under way.
func (b *batcher) worthwhile() bool {
	few := min(int(b.underWay.Load()), b.limits.EntryCommands)
	if few > 0 && b.rows.Budget() < roomyBudget {
		b.pending.enough(math.MaxInt) // nobody need tell of more
		return false
	}
	return b.pending.enough(max(few-b.inbox.items(), 0))
}

// gather takes from the followers first, but at most half of most while this member's own requests
// wait too; then of its own. One chunk may be more than all of it: then they take turns.
func (s *batch) gather(followers *inbox, own *pending, most load) {
	owed, waiting := s.owed, own.queued() != byKind{}
	*s = batch{own: s.own[:0], chunks: s.chunks[:0]}
	switch {
	case !waiting:
		s.chunks, s.load = followers.take(s.chunks, most)
	case !owed:
		s.chunks, s.load = followers.take(s.chunks, most.half())
	}
	s.items = itemsOf(s.chunks)
	room := most.minus(s.load)
	if room.bytes <= 0 || room.commands <= 0 {
		s.owed = waiting
		return
	}
	data, n, taken := own.take(s.own, room)
	s.own, s.items, s.load = data, s.items+n, s.load.plus(taken)
	if owed && s.items == 0 { // they were given up just now
		s.gather(followers, own, most)
	}
}

// gatherRest is gather of what may pass bulk, which is little.
func (s *batch) gatherRest(followers *inbox, own *pending, most load) {
	s.chunks, s.load = followers.takeRest(s.chunks[:0], most.half())
	data, n, taken := own.takeRest(s.own[:0], most.half())
	s.own, s.items, s.load = data, itemsOf(s.chunks)+n, s.load.plus(taken)
}

// bulkWaits says whether the next entry is to be without bulk: with it, it would have to wait.
func (b *batcher) bulkWaits(waiting byKind, most load) bool {
	if waiting.bulk.commands == 0 || b.weight(waiting.rest) >= passingEntry {
		return false
	}
	next := waiting.all().first(most)
	return b.brake.putsOff(b.weight(next), b.memory(next))
}

// choose takes the requests of the next entry, and says whether they pass bulk that is put off.
func (b *batcher) choose(s *batch) (passes bool) {
	b.followYield()
	waiting := b.pending.queued().plus(b.inbox.queued())
	most := load{b.limits.EntryBytes, fitting(b.yield, b.limits.EntryCommands), b.copies.size()}
	dose := b.dose.limit(waiting, b.pending.hadBystander() || b.inbox.hasBystander())
	if dose > 0 {
		most.commands = min(most.commands, dose)
	}
	if passes = b.bulkWaits(waiting, most); passes {
		s.gatherRest(b.inbox, b.pending, most)
	} else {
		s.gather(b.inbox, b.pending, most)
	}
	s.dosed = dose > 0 && !passes
	return passes
}

// fill makes an entry of what waits; nil if nothing does, or only bulk that is put off.
func (b *batcher) fill(ctx context.Context, s *batch) []byte {
	passes := b.choose(s)
	if s.items == 0 {
		if !passes {
			b.brake.forget()
		}
		return nil
	}
	if s.load.copies > 0 && b.copied != nil {
		select { // only then can the brake know what those have come to
		case <-b.copied:
		case <-ctx.Done():
		}
	}
	b.heavy, b.padded = b.rows.Heavy(), b.heavy
	if weight := b.weight(s.load); passes && weight < passingEntry {
		b.passing.hold(ctx, 0, b.memory(s.load))
	} else if waited := b.brake.hold(ctx, weight, b.memory(s.load)); waited > 0 {
		b.metrics.braked.Add(waited.Seconds())
	}
	parts := make([][]byte, 0, len(s.chunks)+1)
	for _, c := range s.chunks {
		parts = append(parts, c.data)
	}
	parts = append(parts, s.own)
	entry := raftfsm.EncodeParts(b.stamp(), newSeed(), s.items, parts)
	b.metrics.entryCommands.Update(float64(s.load.commands))
	b.metrics.entryBytes.Update(float64(len(entry)))
	if cap(s.own) > 4*b.limits.EntryBytes {
		s.own = nil // one large request must not be remembered for ever
	}
	clear(s.chunks)
	return entry
}
