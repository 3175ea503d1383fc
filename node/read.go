package node

import (
	"context"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// ReadIndex returns when this member's state holds everything that was
// committed anywhere before the call: what is read then is linearizable. It
// fails with an error that is command.ErrNoLeader, and says that it is about a
// read, if no majority answers in time.
func (n *Node) ReadIndex(ctx context.Context) error {
	if err := n.admits(); err != nil {
		return err
	}
	n.metrics.readIndexes.Inc()
	index, ok := n.soleReadIndex()
	if !ok {
		var err error
		if index, err = n.reads.index(ctx); err != nil {
			return err
		}
	}
	return n.WaitApplied(ctx, index)
}

// Current says whether ReadIndex would return at once.
func (n *Node) Current() bool {
	if n.admits() != nil {
		return false
	}
	index, ok := n.soleReadIndex()
	return ok && n.Applied() >= index
}

// CatchUp is ReadIndex for who does not wait: done is called with its error,
// once, on a goroutine that tells all such and must not be held up, after no
// longer than about limit. giveUp has it called at once; it is nil, and nothing
// was done, if this member does not serve. after is called as by Submit.
func (n *Node) CatchUp(limit time.Duration, done func(error), after func()) (giveUp func()) {
	if n.admits() != nil {
		return nil
	}
	n.metrics.readIndexes.Inc()
	r := &reader{done: done, after: after}
	if n.reads.join(r) == nil {
		return nil
	}
	timer := time.AfterFunc(limit, r.giveUp)
	if r.limit.Store(timer); r.told.Load() {
		timer.Stop()
	}
	return r.giveUp
}

// View calls fn with the keys as they are on this member now. Writes wait for
// fn: it must take microseconds, and neither block nor call the node.
func (n *Node) View(fn func(tx *keyspace.Tx) error) error {
	if err := n.admits(); err != nil {
		return err
	}
	promised := n.promise()
	return n.db.View(func(rows storage.Reader, st storage.State) error {
		tx, _ := n.readers.Get().(*keyspace.Tx)
		if tx == nil {
			tx = new(keyspace.Tx)
		}
		err := n.show(tx, promised, rows, &st)
		if err == nil {
			err = fn(tx)
		}
		n.readers.Put(tx)
		return err
	})
}

// promise is what a reader may count on. It is taken before he is shown the rows.
type promise struct {
	settled int64
	index   uint64
}

func (n *Node) promise() promise {
	settled := n.settled.Load() // first: it holds of what was applied before
	return promise{settled, n.Applied()}
}

// show makes tx a reader of rows, if these keep the promise.
func (n *Node) show(tx *keyspace.Tx, p promise, rows storage.Reader, st *storage.State) error {
	if st.Index < p.index {
		return errReseeding
	}
	tx.RenewReader(rows, n.readTime.at(st.Clock))
	tx.SettledAt(max(st.Clock, p.settled))
	return nil
}

// errReseeding is told to readers while the table is one of an earlier entry than
// they have been promised: a reseed has put it there, and carries the entries
// since out again. It is command.ErrNoLeader to those who only want to know
// whether to try again or elsewhere.
var errReseeding error = refused{fault.New(fault.Busy, "this node is being given the group's state and is about to serve again; try again, or another node")}

// look is View for the member itself, which goes on in quarantine and while the
// state is being replaced.
func (n *Node) look(fn func(tx *keyspace.Tx) error) error {
	return n.db.View(func(rows storage.Reader, st storage.State) error {
		return fn(keyspace.NewReader(rows, n.readTime.at(st.Clock)))
	})
}

// Walk is View for reads that take longer: fn sees one instant and holds no writer
// up, for up to 30 seconds. It must wait for nothing: see storage.DB.Walk.
func (n *Node) Walk(fn func(tx *keyspace.Tx) error) error {
	return n.db.Walk(n.walker(fn))
}

// WalkInLine is Walk for an fn that can begin again, and so does not fail
// for the crowd that reads before it: see storage.DB.WalkInLine.
func (n *Node) WalkInLine(await storage.AwaitSeat, fn func(tx *keyspace.Tx) error, then func()) error {
	return n.db.WalkInLine(await, n.walker(fn), then)
}

// walker shows fn the rows if the member serves, and they are no older than those it has now.
func (n *Node) walker(fn func(tx *keyspace.Tx) error) func(storage.Reader, storage.State) error {
	promised := n.promise()
	return func(rows storage.Reader, st storage.State) error {
		if err := n.admits(); err != nil {
			return err
		}
		tx := new(keyspace.Tx)
		if err := n.show(tx, promised, rows, &st); err != nil {
			return err
		}
		return fn(tx)
	}
}

// readClock is the group's time as of now.
func (n *Node) readClock() int64 { return n.readTime.at(n.db.State().Clock) }

// Applied is the log index that this member's state is as of.
func (n *Node) Applied() uint64 { return n.applied.index.Load() }

// WaitApplied returns when Applied is at least index.
func (n *Node) WaitApplied(ctx context.Context, index uint64) error {
	return n.applied.wait(ctx, index)
}

// Watch has fn called after changes, in their order, with the keys to which
// entries were added; nil: anything may have changed. Readers see the changes
// by then. Calls come one at a time, on a goroutine of this watcher; while fn
// is busy, changes gather into one call. A key may stand more than once, and
// fn must not change the list. cancel does not wait for fn.
func (n *Node) Watch(fn func(touched []string)) (cancel func()) { return n.watchers.watch(fn) }
