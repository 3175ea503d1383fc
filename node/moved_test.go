package node

import (
	"testing"
)

// Each of the two looks for the other where it was. Only the third knows better.
func TestAMemberThatMovesFindsALeaderWhoHasMovedMeanwhile(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	first, last := g.members[0].opt.Dir, g.members[1].opt.Dir
	g.kill(1)
	g.kill(0)
	g.members[0] = g.move(first)
	leader := g.members[0]
	g.wait("the first to lead at its new address", func() bool {
		_ = g.members[2].TransferLeader(t.Context(), leader.NodeID())
		return leader.IsLeader() && g.members[2].configuredAt(leader.NodeID()) == leader.Cluster()
	})

	g.members[1] = g.move(last)
	g.wait("the group to know where the second is", func() bool {
		return leader.configuredAt(g.members[1].NodeID()) == g.members[1].Cluster()
	})
	g.do(g.members[1], "SET", "x", "1")
	g.converge()
}
