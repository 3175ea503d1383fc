package node

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
)

// A member that is drained goes on as part of the group, but nobody should
// use it: its servers send their clients elsewhere, it says that it is not
// ready, and it does not lead. The mark is in the replicated state, so it
// outlives restarts and every member knows it.

// drainMember is done by the leader.
func (n *Node) drainMember(ctx context.Context, id string, _ bool) error {
	err := n.changeMember(ctx, id, func(office context.Context, _ raft.Server) error {
		if n.isMarked(drainingKey, id) {
			return nil
		}
		if !n.anotherCouldLead(office, id) {
			return fault.New(fault.Quorum, "no other member that is not drained itself answers: nobody could take its place")
		}
		return n.write(office, n.mark(drainingKey, id))
	})
	if err != nil || id != n.id.NodeID {
		return err
	}
	// Not done before somebody else leads: the operator is about to stop this member.
	err = n.stepAside(ctx)
	if e := (*fault.Error)(nil); errors.As(err, &e) {
		return fault.New(e.Code, "the member is drained, but still leads: "+e.Message+". It hands over as soon as it can: "+
			"drain it again to see whether it has, or take it back with `parlor cluster resume`")
	}
	return err
}

func (n *Node) anotherCouldLead(ctx context.Context, id string) bool {
	another := func(other string) bool { return other != id && !n.isMarked(drainingKey, other) }
	if another(n.id.NodeID) {
		return true
	}
	_, err := n.ablest(ctx, another)
	return err == nil
}

// resumeMember is done by the leader.
func (n *Node) resumeMember(ctx context.Context, id string, _ bool) error {
	if !n.isMarked(drainingKey, id) {
		return nil
	}
	return n.write(ctx, unmark(drainingKey, id))
}

// Draining says whether an operator wants nobody to use this member.
func (n *Node) Draining() bool { return n.draining.Load() }

// attending makes this member do what the state says about it.
func (n *Node) attending(ctx context.Context) {
	every := time.NewTicker(n.opt.Timing.Housekeep)
	defer every.Stop()
	for {
		n.attend(ctx)
		n.rememberPeers()
		n.rememberStarts()
		n.checkMemory()
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) attend(ctx context.Context) {
	n.heedAlarms()
	drained := n.isMarked(drainingKey, n.id.NodeID)
	if n.draining.Swap(drained) != drained {
		n.log.Info("an operator has decided whether this member is to be used", "drained", drained)
		if n.opt.Drained != nil {
			n.opt.Drained(drained)
		}
	}
	if drained && n.IsLeader() {
		if err := n.stepAside(ctx); err != nil && ctx.Err() == nil {
			n.complain("a drained member leads because nobody else can", n.id.NodeID, err)
		}
	}
}
