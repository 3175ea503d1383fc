package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// What waits for a time, as a key does that expires, is done by ticks: commands that the
// leader proposes, each of which does a bounded part of it. How many there may be is a
// matter of two aims. A million keys that expire at one instant must not take the state
// machine away from others: so there are only some in a second. And clients must not
// write faster than what they write is taken away again, or the table grows without end: so
// the keys and fields that are given a time pay for further ones.

const (
	// freeTicks is how many ticks one look at what is due may lead to if nobody writes.
	freeTicks = 50
	// ticksTogether is how many are proposed in one step at most.
	ticksTogether = 128
)

// tick proposes the passing of time, while something waits for it.
func (n *Node) tick(ctx context.Context) {
	if len(n.opt.Tick) == 0 || !n.resume(ctx) {
		return
	}
	every := time.NewTicker(n.opt.Timing.Tick)
	defer every.Stop()
	for paid := n.newTickPay(); ; {
		n.tickWhileDue(ctx, paid)
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
	}
}

// tickWhileDue is one look at what is due. A tick stands in line with all that clients have
// sent, which may be more than it takes away: so it goes together with as many more as
// were paid for while the one before waited.
func (n *Node) tickWhileDue(ctx context.Context, paid *tickPay) {
	for left, some := freeTicks+paid.take(), 1; left > 0 && n.due(); {
		if !n.proposeTicks(ctx, some) || n.opt.Due == nil {
			return // nothing is left, or nobody knows
		}
		more := paid.take()
		left += more - some
		some = min(1+more, left, ticksTogether)
	}
}

// tickPay turns keys and fields that were given a time into ticks, which can remove half as many
// again: what has come together is to get less.
type tickPay struct {
	n       *Node
	counted int64 // of raftfsm.FSM.Timed
}

func (n *Node) newTickPay() *tickPay { return &tickPay{n, n.fsm.Timed()} }

// take gives the ticks that were paid for since it was called last.
func (p *tickPay) take() int {
	price := p.n.opt.TickSweeps * 2 / 3
	if price <= 0 {
		return 0
	}
	ticks := (p.n.fsm.Timed() - p.counted) / price
	p.counted += ticks * price
	return int(ticks)
}

// proposeTicks proposes so many ticks, and says whether the last of them did something.
func (n *Node) proposeTicks(ctx context.Context, count int) bool {
	ticks := slices.Repeat([]command.Request{{Commands: []command.Args{n.opt.Tick}}}, count)
	r := n.Propose(ctx, ticks)[count-1]
	return r.Err == nil && len(r.Replies) == 1 && r.Replies[0].Int > 0
}

// resume proposes Options.Resume until it is done or the leadership lost.
func (n *Node) resume(ctx context.Context) bool {
	for len(n.opt.Resume) > 0 {
		r := n.Propose(ctx, []command.Request{{Commands: []command.Args{n.opt.Resume}}})[0]
		switch {
		case ctx.Err() != nil || errors.Is(r.Err, command.ErrClosing):
			return false
		case r.Err != nil:
			n.complaining("a new leader could not take up the time", r.Err)
			n.housekeep(ctx) // it may be refused at once, and for long
			continue
		}
		if err := r.Replies[0].Err(); err != nil {
			n.log.Error("a new leader could not take up the time", "err", err)
		}
		return true
	}
	return true
}

func (n *Node) due() bool {
	if n.opt.Due == nil {
		return true
	}
	due := false
	err := n.look(func(tx *keyspace.Tx) error {
		due = n.opt.Due(tx)
		return nil
	})
	return err == nil && due
}
