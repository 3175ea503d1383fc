package node

import (
	"strings"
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

// It is elected while the group still has its old address, and records the new one itself.
func TestFollowersKeepTheirWayToALeaderWhoHasMoved(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	moving, behind := g.members[0].opt.Dir, g.members[1].opt.Dir
	g.kill(1)
	g.do(g.members[0], "SET", "x", "1") // for want of which the second cannot be elected
	g.kill(2)
	g.kill(0)
	g.restart(1, behind)
	g.members[0] = g.move(moving)
	leader, follower := g.members[0], g.members[1]
	g.wait("the new address to be recorded", func() bool { return follower.configuredAt(leader.NodeID()) == leader.Cluster() })
	waitReady(t, follower)

	term, way := follower.raft.CurrentTerm(), follower.routes.get()
	for range 5 { // some of raft's messages are made anew, others once in a term
		g.wait("a message that is signed with the new address", func() bool {
			signed, _ := follower.raft.LeaderWithID()
			return strings.HasSuffix(string(signed), leader.Cluster())
		})
		g.do(follower, "INCR", "x")
	}
	if follower.routes.get() != way && follower.raft.CurrentTerm() == term {
		t.Fatal("the follower has given up its way to the leader, and the requests on it, although nothing has changed")
	}
}
