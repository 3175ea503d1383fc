package node

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/transport"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// ask has a member of the group carry an operation out.
func ask(t *testing.T, m *Node, do, member string) error {
	t.Helper()
	return m.Operate(t.Context(), Operation{Do: do, Member: member})
}

func TestAVoteIsTakenAndGivenBack(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	f := g.follower()
	m, asked := g.members[f], g.members[(f+1)%3]
	must(t, ask(t, asked, DoDemote, m.NodeID()))
	must(t, ask(t, asked, DoDemote, m.NodeID())) // twice is once
	g.waitVoters(2)
	if got := m.Local().Role; got != "learner" {
		t.Errorf("without its vote it is a %s", got)
	}
	// It goes on receiving everything and serving its clients, and nobody
	// gives it the vote back unasked.
	g.do(m, "SET", "x", "1")
	g.converge()
	g.wait("some rounds of the leader's housekeeping", func() bool {
		g.do(asked, "INCR", "rounds")
		return len(get(t, asked, "rounds")) > 2
	})
	if n, _ := asked.voters(); n != 2 {
		t.Fatalf("%d members vote", n)
	}
	must(t, ask(t, m, DoPromote, m.NodeID()))
	must(t, ask(t, m, DoPromote, m.NodeID()))
	g.waitVoters(3)
}

// isWriting says whether a request of a member's that is about a key has no outcome yet.
func isWriting(m *Node, key string) bool {
	m.pending.mu.Lock()
	defer m.pending.mu.Unlock()
	return slices.ContainsFunc(m.pending.ring, func(s slot) bool {
		return s.call != nil && len(s.req.Commands[0]) > 1 && string(s.req.Commands[0][1]) == key
	})
}

// An operator who is told that nothing was changed counts on the member.
func TestAnOperationThatTheLeaderHasNotAnsweredMayBeDone(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	l := g.leader()
	leader, asked, third := g.members[l], g.members[(l+1)%3], g.members[(l+2)%3].NodeID()
	g.wait("all to be recorded", func() bool { return leader.isMarked(membersKey, third) && leader.isMarked(membersKey, asked.NodeID()) })
	g.kill((l + 2) % 3)

	g.wait("writes to be held", leader.batcher.hold)
	goOn := sync.OnceFunc(leader.batcher.release)
	defer goOn()
	ctx, timeIsUp := context.WithCancel(t.Context())
	defer timeIsUp()
	answer := make(chan error, 1)
	go func() { answer <- asked.Remove(ctx, third, false) }()
	g.wait("the removal to begin", func() bool { return isWriting(leader, learnersKey) })
	timeIsUp()
	wantCode(t, <-answer, fault.Unknown)
	goOn()
	g.wait("the removal", func() bool { return len(asked.servers()) == 2 })

	g.kill(l)
	g.wait("the leader to be missed", func() bool { return asked.routes.get().leader == "" })
	wantCode(t, asked.Operate(ctx, Operation{Do: DoFinalize}), fault.NoLeader)
}

func TestALeaderThatIsDemotedHandsOver(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	l := g.leader()
	must(t, ask(t, g.members[l], DoDemote, g.members[l].NodeID()))
	g.waitVoters(2)
	if now := g.leader(); now == l {
		t.Error("it leads without a vote")
	}
	g.do(g.members[l], "SET", "x", "1")
	g.converge()
}

func TestAMemberThatIsGoneGetsNoVote(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	f := g.follower()
	id := g.members[f].NodeID()
	leader := g.members[g.leader()]
	must(t, ask(t, leader, DoDemote, id))
	g.kill(f)
	wantCode(t, ask(t, leader, DoPromote, id), fault.Unreachable)
	if n, _ := leader.voters(); n != 2 || !leader.isMarked(learnersKey, id) {
		t.Errorf("the refused promotion left %d voters", n)
	}
}

func TestMembersAreNamedAsAnOperatorLikes(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	f := g.follower()
	m := g.members[f]
	asked := g.members[(f+1)%3]
	for _, c := range []struct{ name, code string }{
		{"nobody", fault.NotMember},
		{m.NodeID()[:idShortest-1], fault.NotMember},
		{strings.Repeat("0", 36), fault.NotMember},
		{"", fault.Invalid},
	} {
		wantCode(t, ask(t, asked, DoDemote, c.name), c.code)
	}
	wantCode(t, ask(t, asked, "dance", m.NodeID()), fault.Invalid)
	must(t, ask(t, asked, DoDemote, m.opt.Name))
	must(t, ask(t, asked, DoPromote, m.NodeID()[:idShortest+4]))
	must(t, ask(t, asked, DoRemove, m.NodeID()))
	wantCode(t, ask(t, asked, DoRemove, m.NodeID()), fault.Removed)
}

// Four members, one of them gone: to remove one that works would leave
// nobody who may fail, where removing the dead one costs nothing.
func TestForceIsForWhatLeavesNoToleranceAndNotForMore(t *testing.T) {
	t.Parallel()
	g := form(t, 4, nil)
	l := g.leader()
	leader := g.members[l]
	dead, a, b := (l+1)%4, (l+2)%4, (l+3)%4
	deadID := g.members[dead].NodeID()
	g.kill(dead)
	wantCode(t, leader.Remove(t.Context(), g.members[a].NodeID(), false), fault.Quorum)
	if n, _ := leader.voters(); n != 4 || leader.isRemoved(g.members[a].NodeID()) {
		t.Fatal("the refused removal changed something")
	}
	must(t, leader.Remove(t.Context(), g.members[a].NodeID(), true))
	g.kill(a)
	// Of three, two live: without either of them the group stands still.
	wantCode(t, leader.Remove(t.Context(), g.members[b].NodeID(), true), fault.Quorum)
	wantCode(t, ask(t, leader, DoDemote, g.members[b].NodeID()), fault.Quorum)
	must(t, leader.Remove(t.Context(), deadID, false))
	g.waitVoters(2)
	g.do(g.members[b], "SET", "x", "1")
}

func TestADrainedMemberDoesNotLeadUntilItIsResumed(t *testing.T) {
	t.Parallel()
	told := make(chan bool, 10)
	g := form(t, 3, nil)
	l := g.leader()
	m := g.members[l]
	dir := m.opt.Dir
	must(t, ask(t, m, DoDrain, m.NodeID()))
	g.wait("the drained leader to hand over", func() bool { return !m.IsLeader() && m.Draining() && g.leader() != l })
	next := g.leader()

	// It outlives a restart.
	g.kill(l)
	g.tune = func(o *Options) { o.Drained = func(on bool) { told <- on } }
	g.restart(l, dir)
	m = g.members[l]
	if on := <-told; !on {
		t.Fatal("it is used again after a restart")
	}
	// Nobody hands over to it while it is drained: on a busy machine any member
	// may win an election by itself, so what counts is who is chosen.
	waitReady(t, m)
	if heir, err := g.members[next].heir(t.Context(), ""); err == nil && string(heir.ID) == m.NodeID() {
		t.Error("a drained member was chosen to lead")
	}
	g.wait("another member to lead", func() bool {
		now := g.leader()
		if now == next {
			_ = g.members[next].TransferLeader(t.Context(), "") // it may have been elected again: once more
		}
		return now != l && now != next
	})
	// Asked for by name it leads, and hands over again.
	must(t, ask(t, m, DoTransfer, m.NodeID()))
	g.wait("it to hand over again", func() bool { return g.leader() != l })

	must(t, ask(t, m, DoResume, m.NodeID()))
	if on := <-told; on {
		t.Error("it was told to drain again")
	}
	g.wait("it to be used", func() bool { return !m.Draining() })
}

// unwilling is a network in which nobody hears that he is to lead.
type unwilling struct {
	transport.Wire
	on *atomic.Bool
}

func (w unwilling) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if w.on.Load() {
		return errors.New("lost")
	}
	return w.Wire.TimeoutNow(id, target, args, resp)
}

func TestADrainedLeaderThatCannotHandOverSaysWhatWasDone(t *testing.T) {
	t.Parallel()
	var lost atomic.Bool
	g := form(t, 3, func(o *Options) {
		o.wire = func(inner transport.Wire) transport.Wire { return unwilling{inner, &lost} }
	})
	lost.Store(true)
	m := g.members[g.leader()]
	for range 2 { // the second time it is drained already, and no more ready to be stopped
		err := ask(t, m, DoDrain, m.NodeID())
		if err == nil && m.raft.State() != raft.Leader {
			t.Skip("an election has come in between")
		}
		if err == nil || !strings.Contains(err.Error(), "is drained, but still leads") || !m.isMarked(drainingKey, m.NodeID()) {
			t.Fatalf("it says %v", err)
		}
	}
	lost.Store(false)
	g.wait("it to hand over by itself", func() bool { return !m.IsLeader() })
	must(t, ask(t, m, DoDrain, m.NodeID()))
}

func TestTheLastMemberThatIsUsedIsNotDrained(t *testing.T) {
	t.Parallel()
	only := form(t, 1, nil).members[0]
	wantCode(t, ask(t, only, DoDrain, only.NodeID()), fault.Quorum)
	if only.isMarked(drainingKey, only.NodeID()) {
		t.Error("the refused drain changed something")
	}
}

// The machine of a member that was removed is forgotten, and runs on.
func TestARemovedMemberServesNobody(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	leader, m := g.members[g.leader()], g.members[g.follower()]
	g.do(m, "SET", "session", "valid")
	must(t, leader.Remove(t.Context(), m.NodeID(), true))
	read := func() error { return m.View(func(*keyspace.Tx) error { return nil }) }
	g.wait("it to hear of it", func() bool { return read() != nil })
	wantCode(t, read(), fault.Removed)
	_, err := try(t.Context(), m, "SET", "x", "1")
	wantCode(t, err, fault.Removed)
	_, err = m.Backup(t.Context(), io.Discard, BackupOptions{Stale: true})
	must(t, err)
}
