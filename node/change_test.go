package node

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// atOnce asks a member for the same operation about several, as a tool does that works on all machines. It gives the refusals.
func atOnce(t *testing.T, asked *Node, do string, about []*Node) []error {
	errs := make([]error, len(about))
	var asking sync.WaitGroup
	for i, m := range about {
		asking.Go(func() { errs[i] = asked.Operate(t.Context(), Operation{Do: do, Member: m.NodeID(), Force: true}) })
	}
	asking.Wait()
	return slices.DeleteFunc(errs, func(err error) bool { return err == nil })
}

// Of four, one is dead. Either of two others can be spared, but not both.
func TestOfTwoChangesAtOnceTheSecondSeesTheFirst(t *testing.T) {
	t.Parallel()
	for _, do := range []string{DoRemove, DoDemote} {
		t.Run(do, func(t *testing.T) {
			t.Parallel()
			g := form(t, 4, nil)
			l := g.leader()
			g.kill((l + 1) % 4)
			refused := atOnce(t, g.members[l], do, []*Node{g.members[(l+2)%4], g.members[(l+3)%4]})
			if len(refused) != 1 {
				t.Fatalf("refused: %v", refused)
			}
			wantCode(t, refused[0], fault.Quorum)
			g.do(g.members[l], "SET", "x", "1")
		})
	}
}

func TestNotAllMembersAreDrainedAtOnce(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	asked := g.members[g.leader()]
	atOnce(t, asked, DoDrain, g.members)
	must(t, asked.ReadIndex(t.Context()))
	if used := slices.DeleteFunc(slices.Clone(g.members), func(m *Node) bool { return asked.isMarked(drainingKey, m.NodeID()) }); len(used) != 1 {
		t.Errorf("%d members are left to be used", len(used))
	}
}

// raft's AddVoter adds who is not there. The one who is left would need a vote that he refuses to hear.
func TestAMemberThatIsRemovedGetsNoVoteAtThatMoment(t *testing.T) {
	t.Parallel()
	g := form(t, 1, func(o *Options) { o.Timing.Stable = time.Hour })
	leader := g.members[0]
	for range 5 {
		newcomer := g.join()
		waitReady(t, newcomer)
		id, promoted := newcomer.NodeID(), make(chan error)
		go func() { promoted <- ask(t, leader, DoPromote, id) }()
		must(t, leader.Remove(t.Context(), id, false))
		if <-promoted; leader.isMember(id) {
			t.Fatal("it is a member again")
		}
		g.do(leader, "SET", "x", "1")
	}
}

// tellingLog tells of each entry about the membership before it is stored.
type tellingLog struct {
	logFiles
	changes func()
}

func (w tellingLog) StoreLogs(logs []*raft.Log) error {
	if logs[0].Type == raft.LogConfiguration {
		w.changes()
	}
	return w.LogStore.StoreLogs(logs)
}

// If the leader of two were deposed or restarted then, he could never be elected again.
func TestNobodyIsRefusedWhileHisVoteCounts(t *testing.T) {
	t.Parallel()
	var watched atomic.Pointer[Node]
	g := form(t, 2, func(o *Options) {
		o.store = func(files raft.LogStore) raft.LogStore {
			return tellingLog{logFiles{files}, func() {
				m := watched.Load()
				if m != nil && slices.ContainsFunc(m.servers(), func(s raft.Server) bool { return s.Suffrage == raft.Voter && m.isRemoved(string(s.ID)) }) {
					t.Error("a voter is marked as removed")
				}
			}}
		}
	})
	l := g.leader()
	watched.Store(g.members[l])
	must(t, g.members[l].Remove(t.Context(), g.members[1-l].NodeID(), false))
}

// The log of a young group is so short that it is never far behind.
func TestAMemberThatIsBeingSentTheTableGetsNoVote(t *testing.T) {
	t.Parallel()
	g, leader, late, _ := formWithStalledSnapshot(t)
	must(t, ask(t, leader, DoDemote, late.NodeID()))
	g.wait("it to receive", func() bool { return late.trans.Arriving() != nil })
	wantCode(t, ask(t, leader, DoPromote, late.NodeID()), fault.Behind)
}

func TestATokenThatIsRevokedDuringARestoreStaysSo(t *testing.T) {
	t.Parallel()
	var meanwhile func()
	g := form(t, 1, func(o *Options) {
		o.Renew = func(*keyspace.Tx, string) error { // the group's own keys have just been copied
			meanwhile()
			return nil
		}
	})
	only := g.members[0]
	token, err := parseToken(g.token)
	must(t, err)
	file, _ := backupOf(t, only)
	revoked := make(chan error, 1)
	meanwhile = func() {
		answered, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		go func() {
			defer cancel()
			revoked <- only.RevokeToken(t.Context(), token.id)
		}()
		<-answered.Done()
	}
	_, err = only.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	must(t, err)
	must(t, <-revoked)
	if left, err := only.Tokens(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("tokens: %v, %v", left, err)
	}
}

// The leader dies when his entry could have reached the member that it is about, and no other.
func TestThreeOfFourGoOnWhenADemotionIsInterrupted(t *testing.T) {
	t.Parallel()
	w := &lines{cut: map[raft.ServerID]bool{}}
	g := form(t, 4, func(o *Options) { w.join(t, o) })
	l := g.leader()
	leader, others := g.members[l], g.others(g.members[l])
	g.do(leader, "SET", "x", "1")
	w.mu.Lock()
	w.cut[raft.ServerID(others[1].NodeID())], w.cut[raft.ServerID(others[2].NodeID())] = true, true
	w.mu.Unlock()
	if leader.raft.DemoteVoter(raft.ServerID(others[0].NodeID()), 0, 0).Error() == nil {
		t.Fatal("it is committed")
	}
	g.kill(l)
	w.mend()
	g.do(g.members[g.leader()], "SET", "x", "2")
}
