package node

import (
	"context"
	"errors"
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

func TestAMemberThatFallsBehindHasNoMoreWritesCarriedOut(t *testing.T) {
	t.Parallel()
	var away island
	g := form(t, 3, func(o *Options) {
		o.wire = func(inner transport.Wire) transport.Wire { return ferry{inner, &away} }
	})
	m := g.members[g.follower()]
	g.do(m, "SET", "x", "1")
	away.mu.Lock()
	away.members = map[raft.ServerID]bool{raft.ServerID(m.NodeID()): true}
	away.mu.Unlock()
	away.lose(votes, entries)
	g.do(g.members[g.leader()], "SET", "x", "2")

	g.wait("a write to show it", func() bool { return !errors.Is(incrBriefly(t, m, "first"), command.ErrBusy) })
	refusesWrites(t, g, m, func() { away.lose(0, 0) })
}
