package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/command"
)

// remove takes a member out for good. It loses its vote first: who is marked in system:removed gets
// no connection, and a group that still needed him could not elect. Once he is marked, the next leader
// finishes what is interrupted.
func (n *Node) remove(ctx context.Context, id string, force bool) error {
	if id == n.id.NodeID {
		return n.leaveItToTheNext(ctx, "removed", force)
	}
	return n.changeMember(ctx, id, func(office context.Context, s raft.Server) error {
		if err := n.takeVote(office, s, "removed", force); err != nil {
			return err
		}
		err := n.write(office, n.mark(removedKey, id), unmark(membersKey, id), unmark(command.MemoryKey, id),
			unmark(learnersKey, id), unmark(drainingKey, id), unmark(alarmsKey, id))
		if e := (*fault.Error)(nil); errors.As(err, &e) {
			return fault.New(fault.Unknown, "member "+id+" has no vote any more, but the rest has failed ("+e.Code+"): remove it again")
		} else if err != nil {
			return err
		}
		return n.drop(office, s)
	})
}

// drop is the last step of remove.
func (n *Node) drop(_ context.Context, s raft.Server) error {
	if err := n.await(n.raft.RemoveServer(s.ID, 0, changeTimeout)); err != nil {
		return fmt.Errorf("removing the member (it will be tried again): %w", err)
	}
	n.log.Info("removed a member from the group", "member", s.ID)
	return nil
}

// demote takes a member's vote away; it goes on receiving everything. It gets
// the vote back by promote only.
func (n *Node) demote(ctx context.Context, id string, force bool) error {
	if id == n.id.NodeID {
		return n.leaveItToTheNext(ctx, "demoted", force)
	}
	return n.changeMember(ctx, id, func(office context.Context, s raft.Server) error { return n.takeVote(office, s, "demoted", force) })
}

// takeVote is part of a change. For what and force see electorate.allow.
func (n *Node) takeVote(office context.Context, s raft.Server, what string, force bool) error {
	id := string(s.ID)
	if s.Suffrage != raft.Voter {
		return n.write(office, n.mark(learnersKey, id))
	}
	if err := n.without(office, id).allow(what, force); err != nil {
		return err
	}
	if err := n.write(office, n.mark(learnersKey, id)); err != nil { // or it would be promoted again
		return err
	}
	if err := n.await(n.raft.DemoteVoter(s.ID, 0, changeTimeout)); err != nil {
		return fmt.Errorf("taking the member's vote away: %w", err)
	}
	n.log.Info("a member has no vote any more", "member", id)
	return nil
}

// leaveItToTheNext hands over, since a leader cannot take his own vote, unless the next one would refuse to. The caller
// of the operation finds that one: see atLeader.
func (n *Node) leaveItToTheNext(ctx context.Context, what string, force bool) error {
	if err := n.without(ctx, n.id.NodeID).allow(what, force); err != nil {
		return err
	}
	if err := n.stepAside(ctx); err != nil {
		return err
	}
	return errNotLeader
}

// promote gives a member a vote now, rather than when it has kept up for a
// while.
func (n *Node) promote(ctx context.Context, id string, _ bool) error {
	return n.changeMember(ctx, id, func(office context.Context, s raft.Server) error {
		if s.Suffrage == raft.Voter { // a demotion may have come as far as the mark
			return n.write(office, unmark(learnersKey, id))
		}
		if err := n.caughtUp(office, id); err != nil {
			return err
		}
		if err := n.write(office, unmark(learnersKey, id)); err != nil {
			return err
		}
		return n.giveVote(office, s)
	})
}

// giveVote is part of a change. Who is to stay a learner gets none.
func (n *Node) giveVote(_ context.Context, s raft.Server) error {
	switch id := string(s.ID); {
	case n.isRemoved(id):
		return errRemovedAlready(id)
	case s.Suffrage == raft.Voter || n.isMarked(learnersKey, id):
		return nil
	}
	if err := n.await(n.raft.AddVoter(s.ID, s.Address, 0, changeTimeout)); err != nil {
		return fmt.Errorf("giving the member its vote: %w", err)
	}
	n.log.Info("a member has caught up and votes now", "member", s.ID)
	return nil
}

// caughtUp refuses a member whose vote would make the group wait for it.
func (n *Node) caughtUp(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	last := n.raft.LastIndex() // before asking: it must be up to this
	st := n.stateOf(ctx, id)
	switch {
	case st == nil:
		return fault.New(fault.Unreachable, "member "+id+" does not answer: with a vote it would count as one that has failed")
	case st.LastIndex+promoteLag < last || st.Applied+promoteLag < last:
		return fault.New(fault.Behind, fmt.Sprintf("member %s is %d entries behind: it can have a vote when it has caught up to within %d", id, last-min(st.LastIndex, st.Applied), promoteLag))
	case !st.standsIn():
		return fault.New(fault.Behind, "member "+id+" is being sent the table, or takes no entries: it can have a vote when `parlor status` shows that it has caught up")
	}
	return nil
}
