package transport

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// beaten is a raft that has the only vote, on a wire by which heartbeats of another leader come as they do on a real one.
type beaten struct {
	Wire
	raft   *raft.Raft
	log    heldLog
	handle func(raft.RPC)
}

func (b *beaten) SetHeartbeatHandler(handle func(raft.RPC)) { b.handle = handle }

// newBeaten gives one that leads. Its disk stores as often as it is told to.
func newBeaten(t *testing.T) *beaten {
	addr, wire := raft.NewInmemTransport("")
	b := &beaten{Wire: wire, log: heldLog{raft.NewInmemStore(), make(chan struct{}, 1)}}
	config, snapshots, trans := raft.DefaultConfig(), raft.NewInmemSnapshotStore(), New(Member{Silence: time.Second / 2}, b)
	config.LocalID, config.LogOutput = "old", io.Discard
	err := raft.BootstrapCluster(config, b.log, b.log, snapshots, trans, raft.Configuration{Servers: []raft.Server{{ID: "old", Address: addr}}})
	must(t, err)
	b.raft, err = raft.NewRaft(config, &raft.MockFSM{}, b.log, b.log, snapshots, trans)
	must(t, err)
	trans.Begin(b.raft)
	t.Cleanup(func() {
		close(b.log.proceed)
		must(t, b.raft.Shutdown().Error())
	})
	b.log.proceed <- struct{}{}
	<-b.raft.LeaderCh()
	synctest.Wait()
	return b
}

// beat says whether a heartbeat is taken, and the term in its answer.
func (b *beaten) beat(term uint64) (taken bool, theirs uint64, err error) {
	answered := make(chan raft.RPCResponse, 1)
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("new"), Addr: []byte("there")}
	b.handle(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, RespChan: answered})
	answer := <-answered
	synctest.Wait()
	if resp, ok := answer.Response.(*raft.AppendEntriesResponse); ok {
		return resp.Success, resp.Term, nil
	}
	return false, 0, answer.Error
}

// A leader has stood still. What he finds when he goes on is his successor's heartbeat, and a client's write.
func TestAFormerLeaderWritesNothingInHisSuccessorsTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeaten(t)
		last, term := b.raft.LastIndex(), b.raft.CurrentTerm()
		if taken, _, err := b.beat(term + 1); !taken {
			t.Fatalf("the heartbeat is not taken; %v", err)
		}
		b.log.proceed <- struct{}{}
		err := b.raft.Apply([]byte("a write"), 0).Error()
		if l := new(raft.Log); b.log.GetLog(last+1, l) == nil || !errors.Is(err, raft.ErrNotLeader) {
			t.Errorf("the leader of term %d has stored %q in term %d; %v", term, l.Data, l.Term, err)
		}
	})
}

func TestHeartbeatsAreAnsweredWhileTheDiskIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeaten(t)
		term := b.raft.CurrentTerm()
		b.raft.Apply(nil, 0)
		synctest.Wait()
		for range 10 {
			if taken, theirs, err := b.beat(term + 1); !taken || theirs != term+1 {
				t.Fatalf("taken: %v, in term %d; %v", taken, theirs, err)
			}
		}
		if now := b.raft.CurrentTerm(); now != term {
			t.Errorf("the term has become %d in the middle of an append", now)
		}
		b.log.proceed <- struct{}{}
		synctest.Wait()
		if _, leader := b.raft.LeaderWithID(); leader != "new" {
			t.Errorf("afterwards %q leads", leader)
		}
	})
}

func TestOnlyHeartbeatsOfTheLatestLeaderCount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeaten(t)
		term := b.raft.CurrentTerm() + 1
		keepBeating := func(of uint64, want bool) {
			for range 2000 {
				if taken, theirs, err := b.beat(of); taken != want || theirs < term {
					t.Fatalf("a heartbeat of term %d is taken: %v, in term %d; %v", of, taken, theirs, err)
				}
				time.Sleep(3 * time.Millisecond)
			}
		}
		if keepBeating(term, true); b.raft.CurrentTerm() != term {
			t.Error("it has stood for election")
		}
		if keepBeating(term-1, false); b.raft.CurrentTerm() == term {
			t.Error("a former leader keeps it from an election")
		}
	})
}

func TestNoHeartbeatIsTakenAfterTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBeaten(t)
		must(t, b.raft.Shutdown().Error())
		if _, _, err := b.beat(9); !errors.Is(err, raft.ErrTransportShutdown) {
			t.Error(err)
		}
	})
}
