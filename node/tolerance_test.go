package node

import (
	"slices"
	"testing"
	"time"

	"github.com/parlorchat/parlor/testdata/ports"
)

// Both followers reach the leader, and a rule for the way between them was forgotten. All works, but
// the leader is not to fail.
func TestFollowersThatDoNotReachEachOther(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { o.Timing.Compare = 20 * time.Millisecond })
	leader := g.members[g.leader()]
	followers := g.others(leader)
	one, other := followers[0], followers[1].NodeID()
	address, nowhere := one.book.Find(other), ports.Free(t)
	g.wait("the status to tell who does not reach whom", func() bool {
		one.book.Announce(other, nowhere)
		s := leader.Status(t.Context())
		return s.FailureTolerance == 0 && slices.ContainsFunc(s.Members, func(m Member) bool {
			return m.ID == one.NodeID() && slices.Equal(m.Unreached, []string{other})
		})
	})
	g.wait("the leader to be needed", func() bool {
		one.book.Announce(other, nowhere)
		return leader.without(t.Context(), leader.NodeID()).allow("removed", true) != nil
	})
	g.wait("a metric to tell", func() bool {
		one.book.Announce(other, nowhere)
		return one.unreached.Load() == 1
	})
	one.book.Announce(other, address)
	g.wait("the metric to be good again", func() bool { return one.unreached.Load() == 0 })
	g.wait("one member to be dispensable", func() bool { return leader.Status(t.Context()).FailureTolerance == 1 })
}

// A firewall has closed the leader's port. He reaches the followers as ever, so they lack nothing, and nobody is elected.
func TestAFollowerThatCannotCallTheLeaderSaysSo(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { o.Timing.Compare = 20 * time.Millisecond })
	leader, follower := g.members[g.leader()], g.members[g.follower()]
	nowhere := ports.Free(t)
	told := func() bool {
		return slices.ContainsFunc(leader.Status(t.Context()).Members, func(m Member) bool { return m.ID == follower.NodeID() && m.OneWay })
	}
	g.wait("the status to tell", func() bool {
		follower.book.Announce(leader.NodeID(), nowhere)
		return told()
	})
	follower.book.Announce(leader.NodeID(), leader.Cluster())
	g.wait("the status to be good again", func() bool { return !told() })
}

func TestTheLastMemberWithTheGroupsStateMustNotFail(t *testing.T) {
	t.Parallel()
	g := form(t, 3, settled)
	leader := g.members[g.leader()]
	for _, m := range g.others(leader) {
		g.wait("that one may fail", func() bool { return leader.Status(t.Context()).FailureTolerance == 1 })
		m.quarantine(m.quarantineFor(errPretended))
	}
	if n := leader.Status(t.Context()).FailureTolerance; n != 0 {
		t.Errorf("%d may fail", n)
	}
}

// One follower is in quarantine, and the other lacks what that one may have in its table only.
func TestWhoAloneCanSendTheTableMustNotFail(t *testing.T) {
	t.Parallel()
	g, deaf, mend := formWithDeafMember(t, time.Hour)
	leader := g.members[g.leader()]
	third := slices.DeleteFunc(g.others(leader), func(m *Node) bool { return m == deaf })[0]
	must(t, third.checkpointAt(t.Context(), leader.Applied()))
	third.quarantine(third.quarantineFor(errPretended))
	if n := leader.Status(t.Context()).FailureTolerance; n != 0 {
		t.Errorf("%d may fail", n)
	}
	mend()
	g.wait("that one may fail", func() bool { return leader.Status(t.Context()).FailureTolerance == 1 })
}
