package node

import (
	"cmp"
	"context"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// Propose carries requests out, on any member: each is durable on a majority
// and applied on this member when Propose returns, so a View sees it. The
// requests belong to the node from here on, and run in order, but for Request.Bulk. Results are in the order of the
// requests; Result.Err says why there is none and whether the request may
// have happened. A change of leader costs time only. The wait ends with ctx,
// and after Timing.Propose in any case.
func (n *Node) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	if len(reqs) == 0 {
		return nil
	}
	deadline := time.Now().Add(n.opt.Timing.Propose)
	if err := cmp.Or(n.admits(), n.Unlinked()); err != nil {
		return n.refuse(reqs, err)
	}
	if len(n.Alarms()) > 0 {
		return n.proposeRoomMaking(ctx, reqs, deadline)
	}
	return n.carryOut(ctx, reqs, deadline)
}

// Submit is Propose for who does not wait: done is called with the results, once,
// on a goroutine that tells all such results and must not be held up. giveUp has
// them told soon, with an error where there is none yet that says whether the
// request may have happened; it is nil, and nothing was done, where Propose
// would wait before it takes the requests in, or refuse them. Results are waited
// for no longer than about limit. after is called on the same goroutine, when others
// whose results came at the same time have been told as well. Nothing of the requests
// is looked at once done is called.
func (n *Node) Submit(reqs []command.Request, limit time.Duration, done func([]command.Result), after func()) (giveUp func()) {
	if len(reqs) == 0 || n.admits() != nil || n.RefusesWrites() || n.full() {
		return nil
	}
	started := time.Now()
	c := n.pending.start(reqs, started.Add(min(limit, n.opt.Timing.Propose)), func(results []command.Result) {
		n.count(started, results)
		done(results)
	}, after)
	if c == nil {
		return nil
	}
	return func() { n.pending.giveUp(c) }
}

// RefusesWrites says whether Propose refuses all writes, or all that store more, while reads are served.
func (n *Node) RefusesWrites() bool { return n.Unlinked() != nil || len(n.Alarms()) > 0 }

// count is told of every request that was taken in.
func (n *Node) count(started time.Time, results []command.Result) {
	n.metrics.propose.UpdateDuration(started)
	for i := range results {
		if results[i].Err != nil {
			n.metrics.refused.Inc()
		}
	}
}

// carryOut is Propose for what is admitted.
func (n *Node) carryOut(ctx context.Context, reqs []command.Request, deadline time.Time) []command.Result {
	started := time.Now()
	if n.full() && !n.roomBy(ctx, deadline) {
		return n.refuse(reqs, command.ErrBusy)
	}
	c := n.pending.add(reqs, deadline)
	results := n.pending.wait(ctx, c)
	n.count(started, results)
	return results
}

func (n *Node) refuse(reqs []command.Request, err error) []command.Result {
	results := make([]command.Result, len(reqs))
	for i := range results {
		results[i].Err = err
	}
	n.metrics.refused.Add(len(reqs))
	return results
}

// roomBy waits until the table can take more rows in memory: who writes faster
// than checkpoints do is slowed down, and refused only when that does not help.
func (n *Node) roomBy(ctx context.Context, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for n.full() {
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// overloaded: checkpoints do not keep up with writes.
func (n *Node) overloaded() bool { return n.db.OverlayBytes() > n.opt.Limits.OverlayHard }

// full says whether this member's clients have to wait. A follower's do not while it keeps up: it gets the rows of
// everybody else all the same, and its checkpoint may end many seconds after the leader's.
func (n *Node) full() bool { return n.overloaded() && (n.IsLeader() || n.entriesOutrun()) }

// write proposes commands as one request of the node's own; the first failure
// is the error.
func (n *Node) write(ctx context.Context, cmds ...command.Args) error {
	r := n.Propose(ctx, []command.Request{{Commands: cmds}})[0]
	if r.Err != nil {
		return r.Err
	}
	for _, reply := range r.Replies {
		if err := reply.Err(); err != nil {
			return err
		}
	}
	return nil
}

// expiring ends requests that have waited too long.
func (n *Node) expiring(ctx context.Context) {
	every := time.NewTicker(max(n.opt.Timing.Propose/20, time.Millisecond))
	defer every.Stop()
	for {
		select {
		case now := <-every.C:
			n.pending.expire(now)
		case <-ctx.Done():
			return
		}
	}
}
