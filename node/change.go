package node

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
)

// Whether a member may go, vote or be drained depends on all the others. So the look at them and the
// change are one step: two removals that are each harmless may leave no majority together.

// change calls fn when no other change of the group is under way, if this member is in office then and
// who asks still waits. fn's context ends with that office, and not with ctx: what was begun
// is finished, but nothing that was decided here is sent on to the next leader. Then the error is errNotLeader.
func (n *Node) change(ctx context.Context, fn func(office context.Context) error) error {
	n.changing.Lock()
	defer n.changing.Unlock()
	office := n.lead.context()
	if office == nil || ctx.Err() != nil {
		return errNotLeader
	}
	err := fn(office)
	if err != nil && office.Err() != nil || leadershipMoved(err) {
		return errNotLeader
	}
	return err
}

// changeMember is change for a fn that is about one member, who may have been removed meanwhile.
func (n *Node) changeMember(ctx context.Context, id string, fn func(office context.Context, s raft.Server) error) error {
	return n.change(ctx, func(office context.Context) error {
		for _, s := range n.servers() {
			if string(s.ID) == id {
				return fn(office, s)
			}
		}
		return errRemovedAlready(id)
	})
}

// leadershipMoved says whether something failed because another member leads or
// might. It may have been done all the same: to do it once more makes it sure.
func leadershipMoved(err error) bool {
	return errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost)
}
