package node

import (
	"context"
	"time"
)

// A member that is cut off from the others, or far behind them, looks well to its
// clients: who waits there for news hears none, and who writes there has it carried out
// and is never told. So a member finds out by itself whether it keeps up: it does if it
// can answer a read in the time that a request has.

// Stale says whether the others may know what this member will not hear of soon: it is in
// quarantine, was removed, or has not been able to catch up for Timing.Propose. That shows at most half
// of this time late. Who listens to it should go to another member.
func (n *Node) Stale() bool { return n.stale.Load() || n.admits() != nil }

// KeepsUp returns nil when a majority has answered, and this member has carried out what the leader had by then. Other
// than ReadIndex it does not wait for an entry that the leader waits for as well: no other member would serve better.
func (n *Node) KeepsUp(ctx context.Context) error {
	if err := n.admits(); err != nil {
		return err
	}
	if _, sole := n.soleReadIndex(); sole {
		return nil
	}
	index, err := n.reads.index(ctx)
	if err != nil {
		return err
	}
	index = min(index, n.leaderApplied.Load())
	if e := n.LongEntry(); e != nil && e.Index > index { // Applied does not tell of those before it in the same batch
		return nil
	}
	return n.WaitApplied(ctx, index)
}

// keepingUp finds out until ctx ends. It is how the member knows the group's time, too:
// who confirms an index says what time it is.
func (n *Node) keepingUp(ctx context.Context) {
	for {
		r := n.routes.get()
		err := n.catchUpInTime(ctx)
		if ctx.Err() != nil {
			return
		}
		n.setStale(err != nil && len(n.servers()) != 1) // the only one is merely slow
		if err != nil {
			continue
		}
		select {
		case <-r.changed:
		case <-time.After(n.opt.Timing.Propose / 2):
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) setStale(stale bool) {
	if stale {
		n.pending.doubtful.Store(true)
	}
	switch was := n.stale.Swap(stale); {
	case stale && !was:
		n.log.Warn("this member reaches no majority, or is far behind: until it has caught up it refuses writes, and sends those who listen elsewhere")
	case was && !stale:
		n.log.Info("this member has caught up")
	}
}

// holdUntilCurrent keeps this member's requests from the leader until it keeps up: it
// learns what became of them from its own state machine only.
func (n *Node) holdUntilCurrent(ctx context.Context) error {
	n.pending.hold()
	for n.catchUpInTime(ctx) != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	n.pending.doubtful.Store(false)
	return nil
}

// catchUpInTime is ReadIndex for the member itself, which goes on in quarantine. It fails
// when ctx ends, or Timing.Propose has passed.
func (n *Node) catchUpInTime(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, n.opt.Timing.Propose)
	defer cancel()
	index, err := n.reads.index(ctx)
	if err != nil {
		return err
	}
	return n.WaitApplied(ctx, index)
}
