package transport

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// mute is a network in which nobody answers who is asked to lead.
type mute struct {
	Wire
	ended <-chan struct{}
}

func (w mute) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	<-w.ended
	return errors.New("no answer")
}

// The leader takes no writes until then.
func TestAMemberThatIsAskedToLeadAnswersSoonOrNotAtAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		trans, began := New(Member{}, mute{ended: ended}), time.Now()
		err := trans.TimeoutNow("f", "f@host:1", new(raft.TimeoutNowRequest), new(raft.TimeoutNowResponse))
		if took := time.Since(began); err == nil || took > heirTimeout {
			t.Errorf("after %v: %v", took, err)
		}
		close(ended)
	})
}

// willing is a member that may stand for election, and knows the others.
func willing() Member {
	return Member{
		MayStand: func() error { return nil }, Meet: func(raft.ServerID) error { return nil },
		Checkpoint: func() (_, _ uint64) { return 0, 0 },
		Origin:     func(uint64) (uint64, bool) { return 0, false },
		Installed:  func(_, _ uint64) {},
		Following:  func([]*raft.Log) []*raft.Log { return nil },
	}
}

// voter is the real raft of member f. The test speaks for a and b, who vote, and for c, who does not.
type voter struct {
	t     *testing.T
	raft  *raft.Raft
	trans *Transport
	peer  *raft.InmemTransport
}

func newVoter(t *testing.T) *voter {
	return newMember(t, []raft.Server{
		{ID: "f", Address: "f"}, {ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c", Suffrage: raft.Nonvoter},
	})
}

// newMember has an empty log, if it knows no servers.
func newMember(t *testing.T, servers []raft.Server) *voter {
	v, log := &voter{t: t}, raft.NewInmemStore()
	_, own := raft.NewInmemTransport("f")
	_, v.peer = raft.NewInmemTransport("")
	v.peer.Connect("f", own)
	config, snapshots, member := raft.DefaultConfig(), raft.NewInmemSnapshotStore(), willing()
	config.LocalID, config.LogOutput, config.TrailingLogs = "f", io.Discard, 0
	member.Takes, member.Absence = func() uint64 { return 1000 }, config.HeartbeatTimeout
	member.Checkpoint = func() (index, term uint64) {
		if all, _ := snapshots.List(); len(all) > 0 {
			return all[0].Index, all[0].Term
		}
		return 0, 0
	}
	v.trans = New(member, own)
	if len(servers) > 0 {
		must(t, raft.BootstrapCluster(config, log, log, snapshots, v.trans, raft.Configuration{Servers: servers}))
	}
	var err error
	v.raft, err = raft.NewRaft(config, &raft.MockFSM{}, log, log, snapshots, v.trans)
	must(t, err)
	v.trans.Begin(v.raft)
	t.Cleanup(func() { must(t, v.raft.Shutdown().Error()) })
	return v
}

func from(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id)}
}

// takes has it take an append.
func (v *voter) takes(leader string, term uint64, prev position, entries []*raft.Log, committed uint64) {
	v.t.Helper()
	var resp raft.AppendEntriesResponse
	err := v.peer.AppendEntries("f", "f", &raft.AppendEntriesRequest{
		RPCHeader: from(leader), Term: term, PrevLogEntry: prev.index, PrevLogTerm: prev.term, Entries: entries, LeaderCommitIndex: committed,
	}, &resp)
	if synctest.Wait(); !resp.Success {
		v.t.Fatalf("it refuses; %v", err)
	}
}

// votes says whether it votes for a candidate whose log ends with an entry. The pre-vote must have said so.
func (v *voter) votes(id string, term uint64, last position) bool {
	v.t.Helper()
	var pre raft.RequestPreVoteResponse
	var vote raft.RequestVoteResponse
	must(v.t, v.peer.RequestPreVote("f", "f", &raft.RequestPreVoteRequest{RPCHeader: from(id), Term: term, LastLogIndex: last.index, LastLogTerm: last.term}, &pre))
	must(v.t, v.peer.RequestVote("f", "f", &raft.RequestVoteRequest{RPCHeader: from(id), Term: term, LastLogIndex: last.index, LastLogTerm: last.term}, &vote))
	if vote.Granted && !pre.Granted {
		v.t.Errorf("%s would not have come past the pre-vote", id)
	}
	return vote.Granted
}

func TestAVoteGoesToACandidateThatIsNotKnownForAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		if v.votes("d", 2, position{}) {
			t.Error("it votes for a shorter log")
		}
		if !v.votes("c", 3, position{5, 2}) || !v.votes("d", 4, position{5, 2}) {
			t.Error("it does not vote for who was promoted, or has joined, while it was away")
		}
		if v.votes("e", 4, position{5, 2}) {
			t.Error("it votes twice in a term")
		}
	})
}

func TestAMemberWithoutAVoteAsksForNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := newVoter(t).trans.RequestVote("a", "a", &raft.RequestVoteRequest{RPCHeader: from("c")}, new(raft.RequestVoteResponse))
		if !errors.Is(err, errNoVoter) {
			t.Error(err)
		}
	})
}

func TestAMemberSticksToItsLeaderForAsLongAsItHearsHim(t *testing.T) {
	for _, candidate := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			v := newVoter(t)
			if candidate { // of term 2, which another one wins
				must(t, v.peer.TimeoutNow("f", "f", &raft.TimeoutNowRequest{RPCHeader: from("a")}, new(raft.TimeoutNowResponse)))
			}
			v.takes("a", 2, position{1, 1}, nil, 0)
			time.Sleep(v.trans.member.Absence - time.Millisecond)
			if v.votes("b", 3, position{5, 2}) {
				t.Errorf("as a %v it votes against a leader", v.raft.State())
			}
			time.Sleep(time.Millisecond)
			if !v.votes("b", 3, position{5, 2}) {
				t.Errorf("as a %v it sticks to a leader who is gone", v.raft.State())
			}
		})
	}
}
