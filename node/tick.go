package node

import (
	"context"
	"errors"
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
//
// Nobody else writes during a tick. A value is read when it is removed, so a large one counts for many keys
// (keyspace.Tx.Sweep). Whether it comes from the disk differs between members and must not count. For that the
// leader gives each tick a limit by how long the one before took.

const (
	// freeTicks is how many whole ticks one look at what is due may come to if nobody writes.
	freeTicks = 50
	// ticksTogether is how many are proposed in one step at most.
	ticksTogether = 128
	// tickTime is how long a tick is to take.
	tickTime = 10 * time.Millisecond
	// A look begins with one of firstParts of a whole tick at most, and goes down to one of leastParts.
	firstParts, leastParts = 10, 100
)

// tick proposes the passing of time, while something waits for it.
func (n *Node) tick(ctx context.Context) {
	if n.opt.Tick == nil || !n.resume(ctx) {
		return
	}
	every := time.NewTicker(n.opt.Timing.Tick)
	defer every.Stop()
	for pace := n.newTickPace(); ; {
		n.tickWhileDue(ctx, pace)
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
	}
}

// tickWhileDue is one look at what is due. While a tick is under way, clients may write
// more than it takes away: so it goes together with as many more as
// were paid for while the one before waited.
func (n *Node) tickWhileDue(ctx context.Context, p *tickPace) {
	for left, more := freeTicks*p.whole+p.paid(), int64(0); left > 0 && n.due(); {
		asked := min(p.portion+more, left, ticksTogether*p.whole)
		done, took := n.proposeTicks(ctx, asked, p.whole)
		if done == 0 || n.opt.Due == nil {
			break // nothing is left, or nobody knows
		}
		if p.learn(asked, took); done < asked { // where something comes due all the time, the look is to end all the same
			p.beWary()
			asked = max(asked, p.whole)
		}
		more = p.paid()
		left += more - asked
	}
	p.beWary()
}

// tickPace is how much a leader's ticks may do.
type tickPace struct {
	n       *Node
	whole   int64 // the highest limit of a tick
	portion int64 // that of the next one, besides what is paid for
	counted int64 // of raftfsm.FSM.Timed
}

func (n *Node) newTickPace() *tickPace {
	whole := max(n.opt.TickSweeps, 1)
	p := &tickPace{n: n, whole: whole, portion: whole, counted: n.fsm.Timed()}
	p.beWary()
	return p
}

// paid gives the removals that were paid for since it was called last: half as much again as
// was given a time. What has come together is to get less.
func (p *tickPace) paid() int64 {
	pairs := (p.n.fsm.Timed() - p.counted) / 2
	p.counted += 2 * pairs
	return 3 * pairs
}

// learn is told how long ticks took whose limits came to so much.
func (p *tickPace) learn(limits int64, took time.Duration) {
	fits := limits * int64(tickTime) / int64(max(took, 1))
	p.portion = max(min(fits, 2*p.portion, p.whole), p.whole/leastParts, 1)
}

// beWary is for when the keys that come due next may be quite other ones.
func (p *tickPace) beWary() { p.portion = min(p.portion, max(p.whole/firstParts, 1)) }

// proposeTicks proposes ticks of at most whole, whose limits come to so much. It tells how much they did, and in what time.
func (n *Node) proposeTicks(ctx context.Context, limits, whole int64) (done int64, took time.Duration) {
	var ticks []command.Request
	for ; limits > 0; limits -= whole {
		ticks = append(ticks, command.Request{Upkeep: true, Commands: []command.Args{n.opt.Tick(min(limits, whole))}})
	}
	for _, r := range n.Propose(ctx, ticks) {
		if err := tickFault(r); err != nil {
			n.complaining("what time has come for could not be done: expired keys stay, and the chat's timers wait", err)
		} else if r.Err == nil {
			done, took = done+r.Replies[0].Int, took+r.Took
		}
	}
	return done, took
}

// tickFault is why a tick has failed, unless that is for the state of the group, which passes.
func tickFault(r command.Result) error {
	if r.Err == nil {
		return r.Replies[0].Err()
	}
	if e, ok := errors.AsType[*command.Error](r.Err); ok && e.Code == "OOM" {
		return e
	}
	return nil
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
