package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
	"github.com/parlorchat/parlor/storage/command"
)

// incrBriefly is a client who does not wait long.
func incrBriefly(t *testing.T, m *Node, key string) error {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := try(ctx, m, "INCR", key)
	return err
}

// refusesWrites fails unless a member says of a write that nothing was changed. Once
// catchUp has been called, that must have been true, and a write that has waited is answered.
func refusesWrites(t *testing.T, g *group, m *Node, catchUp func()) {
	t.Helper()
	for range 3 {
		if err := incrBriefly(t, m, "n"); !errors.Is(err, command.ErrNoLeader) && !errors.Is(err, command.ErrBusy) { // on a slow machine
			t.Errorf("a client is told: %v", err)
		}
	}
	var patient command.Reply
	answered := make(chan error, 1)
	go func() {
		var err error
		patient, err = try(t.Context(), m, "INCR", "n")
		answered <- err
	}()
	g.wait("a write to wait", func() bool { count, _ := m.pending.load(); return count > 0 })
	catchUp()
	if err := <-answered; err != nil || get(t, m, "n") != "1" {
		t.Errorf("who has waited is told %v, %v", patient, err)
	}
}

func TestAMemberThatIsBeingSentTheTableHasNoWritesCarriedOut(t *testing.T) {
	t.Parallel()
	g, _, late, arrive := formWithStalledSnapshot(t)
	refusesWrites(t, g, late, arrive)
}

// formWithDeafMember gives a group of which one hears heartbeats and no entries, and lacks one, until mend is called.
func formWithDeafMember(t *testing.T, propose time.Duration) (g *group, deaf *Node, mend func()) {
	var away island
	g = form(t, 3, func(o *Options) {
		o.Timing.Propose = propose
		o.wire = func(inner transport.Wire) transport.Wire { return ferry{inner, &away} }
	})
	deaf = g.members[g.follower()]
	g.wait("a write", func() bool { return incrBriefly(t, deaf, "x") == nil })
	away.mu.Lock()
	away.members = map[raft.ServerID]bool{raft.ServerID(deaf.NodeID()): true}
	away.mu.Unlock()
	away.lose(votes, entries)
	g.wait("a write of the others", func() bool { return incrBriefly(t, g.members[g.leader()], "x") == nil })
	return g, deaf, func() { away.lose(0, 0) }
}

func TestAMemberThatFallsBehindHasNoMoreWritesCarriedOut(t *testing.T) {
	t.Parallel()
	g, m, mend := formWithDeafMember(t, 0)
	g.wait("a write to show it", func() bool { return !errors.Is(incrBriefly(t, m, "first"), command.ErrBusy) })
	refusesWrites(t, g, m, mend)
}

// Nobody asks it anything, and it knows its leader.
func TestAMemberFindsOutByItselfThatItIsStale(t *testing.T) {
	t.Parallel()
	g, m, mend := formWithDeafMember(t, slowness*time.Second)
	g.wait("it alone to be stale", func() bool {
		return m.Stale() && !slices.ContainsFunc(g.others(m), (*Node).Stale)
	})
	if err := incrBriefly(t, m, "n"); errors.Is(err, command.ErrUnknownOutcome) {
		t.Error("the first write there is sent")
	}
	mend()
	g.wait("it to catch up", func() bool { return !m.Stale() })
}

// It answers who asks how it is, and gets no entries: an operator who took another member
// down now would stop the group.
func TestAStaleMemberStandsInForNobody(t *testing.T) {
	t.Parallel()
	g, m, mend := formWithDeafMember(t, slowness*time.Second)
	leader := g.members[g.leader()]
	g.wait("it to be stale", m.Stale)
	if s := leader.Status(t.Context()); s.FailureTolerance != 0 {
		t.Errorf("%d may fail, it says", s.FailureTolerance)
	}
	for _, other := range g.others(m) {
		if err := leader.without(t.Context(), other.NodeID()).allow("removed", true); err == nil {
			t.Error("the group is said to do without one of the two that work")
		}
	}
	mend()
	g.wait("one member to be dispensable", func() bool { return leader.Status(t.Context()).FailureTolerance == 1 })
}
