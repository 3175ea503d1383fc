package node

import "context"

// An entry gets its time before it is committed, so a read may be of a later time than entries that it does not see.
// The settled time is one of which all entries are in this member's state: that of the last one, or what SettleTime
// has found. See keyspace.Tx.Presumed.

// SettleTime is ReadIndex, and waits for the entries that are under way as well: the settled time of readers is then
// not before the call. It writes nothing to the log.
func (n *Node) SettleTime(ctx context.Context) error {
	if err := n.admits(); err != nil {
		return err
	}
	_, err := n.settles.index(ctx)
	return err
}

// settleRound is a round of those who call SettleTime.
func (n *Node) settleRound() (uint64, error) {
	ctx, cancel := context.WithTimeout(n.ctx, n.opt.Timing.Propose)
	defer cancel()
	point, err := n.askReadPoint(ctx, readPointArgs{Settled: true})
	if err != nil || n.WaitApplied(ctx, point.Index) != nil {
		return 0, errUnconfirmed
	}
	n.settled.Store(point.Clock)
	return point.Index, nil
}

// leaderReadPoint gives the index that confirm finds, and the time: if it is to be settled, one that no entry behind
// that index is earlier than.
func (n *Node) leaderReadPoint(ctx context.Context, args readPointArgs, confirm func() (uint64, error)) (readPoint, error) {
	if !args.Settled {
		index, err := confirm()
		return readPoint{index, n.clock.now(), n.Applied()}, err
	}
	changed, term := n.routes.get().changed, n.lead.term.Load()
	if term == 0 {
		return readPoint{}, errNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, n.opt.Timing.Propose) // a follower does not say when he has given up
	defer cancel()
	clock := n.clock.now()
	if landed := n.batcher.stamped.Load(); landed != nil {
		select {
		case <-*landed:
		case <-changed:
			return readPoint{}, errNotLeader
		case <-ctx.Done():
			return readPoint{}, ctx.Err()
		}
	}
	index, err := confirm()
	if err == nil && n.lead.term.Load() != term {
		err = errNotLeader // the clock was not this reign's
	}
	return readPoint{index, clock, n.Applied()}, err
}
