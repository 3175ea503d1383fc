package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
)

// transferTries is how often the heir is asked to take over.
const transferTries = 3

// transfer hands the leadership over: to a member, or to whoever is best. It
// returns when this member knows who leads next. It is done by the leader.
func (n *Node) transfer(ctx context.Context, to string) error {
	n.transferring.Lock()
	defer n.transferring.Unlock()
	if n.raft.State() != raft.Leader {
		return errNotLeader
	}
	if to == n.id.NodeID {
		return nil
	}
	for tries, began := 1, time.Now(); ; {
		err := n.offer(ctx, to)
		switch e := (*fault.Error)(nil); {
		case err == nil || to == "" && n.raft.State() != raft.Leader: // it has gone, perhaps to another one
			return n.waitSuccessor(ctx)
		case n.raft.State() != raft.Leader:
			return errNotLeader
		case errors.As(err, &e):
			return e
		case errors.Is(err, raft.ErrLeadershipTransferInProgress) && time.Since(began) < n.opt.Timing.Propose:
			// An earlier one has failed, and raft is about to notice. If it never does, writeBarrier needs its turn.
		case tries < transferTries:
			tries++ // the heir is busy
		default:
			return fault.New(fault.Unreachable, err.Error())
		}
		select {
		case <-time.After(routeBackoff):
		case <-ctx.Done():
			return fault.New(fault.Unreachable, err.Error())
		}
	}
}

// offer asks a member once to lead.
func (n *Node) offer(ctx context.Context, to string) error {
	heir, err := n.heir(ctx, to)
	if err != nil {
		return err
	}
	if err := n.waitInStep(ctx, heir.ID); err != nil {
		return err
	}
	if err := n.await(n.raft.LeadershipTransferToServer(heir.ID, heir.Address)); err != nil {
		return fmt.Errorf("handing over the leadership to %s: %w", heir.ID, err)
	}
	return nil
}

// waitInStep waits until a member has what this leader's log holds now, while the
// group goes on. raft waits for that too, but takes no writes meanwhile, and when
// it is asked again it waits for as long as it is sending that member something: a
// snapshot, or a request that one which has just died does not answer.
func (n *Node) waitInStep(ctx context.Context, id raft.ServerID) error {
	ctx, cancel := context.WithTimeout(ctx, transferTries*n.opt.Timing.Election)
	defer cancel()
	term, last := n.raft.CurrentTerm(), n.raft.LastIndex()
	for {
		if n.trans.Counted(id, term) >= last {
			return nil
		}
		if n.raft.State() != raft.Leader {
			return errNotLeader
		}
		select {
		case <-time.After(routeBackoff / 4):
		case <-ctx.Done():
			return fault.New(fault.Behind, "member "+string(id)+" lacks some of the log, or is being sent the whole state: it can lead when `parlor status` shows that it has caught up. The leader stays")
		}
	}
}

// stepAside hands the leadership over to whoever is best, if this member has it.
func (n *Node) stepAside(ctx context.Context) error {
	if err := n.transfer(ctx, ""); !errors.Is(err, errNotLeader) {
		return err
	}
	return nil
}

// waitSuccessor waits until another member leads, as long as that may take.
func (n *Node) waitSuccessor(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*n.opt.Timing.Election)
	defer cancel()
	for {
		r := n.routes.get()
		if r.leader != "" && r.leader != n.id.NodeID && n.lead.term.Load() == 0 {
			return nil
		}
		select {
		case <-r.changed:
		case <-time.After(routeBackoff / 4):
		case <-ctx.Done():
			return nil // it was handed over; who leads is still open
		}
	}
}

// heir is the member to lead next: the one that was named or, without a name,
// the one that answers and has most of the log. Who is drained or in
// quarantine does not come into question.
func (n *Node) heir(ctx context.Context, to string) (raft.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	type candidate struct {
		raft.Server
		state *memberState
	}
	var asked []chan candidate
	for _, s := range n.servers() {
		id := string(s.ID)
		if to != "" && id != to || id == n.id.NodeID || s.Suffrage != raft.Voter || to == "" && n.isMarked(drainingKey, id) {
			continue
		}
		answer := make(chan candidate, 1)
		asked = append(asked, answer)
		go func() { answer <- candidate{s, n.stateOf(ctx, id)} }()
	}
	if to != "" && len(asked) == 0 {
		return raft.Server{}, fault.New(fault.NotMember, "member "+to+" has no vote: it cannot lead")
	}
	var able []candidate
	for _, answer := range asked {
		if c := <-answer; c.state != nil && c.state.Quarantine == "" {
			able = append(able, c)
		}
	}
	if len(able) == 0 {
		return raft.Server{}, fault.New(fault.Unreachable, "no other member that could lead answers")
	}
	return slices.MaxFunc(able, func(a, b candidate) int { return cmp.Compare(a.state.LastIndex, b.state.LastIndex) }).Server, nil
}
