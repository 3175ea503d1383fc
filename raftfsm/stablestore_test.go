package raftfsm

import (
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// mortalStable is a stable store that takes so many writes.
type mortalStable struct {
	raft.StableStore
	left int
}

func (m *mortalStable) Set(key, value []byte) error {
	if m.left--; m.left < 0 {
		return nil
	}
	return m.StableStore.Set(key, value)
}

func (m *mortalStable) SetUint64(key []byte, value uint64) error {
	if m.left--; m.left < 0 {
		return nil
	}
	return m.StableStore.SetUint64(key, value)
}

// votes starts a raft whose log ends at entry 1, asks it for a vote, and ends it.
func votes(t *testing.T, stable raft.StableStore, candidate string, term, last uint64) bool {
	t.Helper()
	addr, own := raft.NewInmemTransport("")
	_, peer := raft.NewInmemTransportWithTimeout("", time.Minute)
	peer.Connect(addr, own)
	config, log := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID, config.LogOutput = "f", io.Discard
	if err := log.StoreLog(&raft.Log{Index: 1, Term: 1}); err != nil {
		t.Fatal(err)
	}
	r, err := raft.NewRaft(config, &raft.MockFSM{}, log, NewStableStore(stable, nil), raft.NewInmemSnapshotStore(), own)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Shutdown().Error() }()
	header := raft.RPCHeader{ProtocolVersion: config.ProtocolVersion, Addr: []byte(candidate)}
	var resp raft.RequestVoteResponse
	if err := peer.RequestVote("f", addr, &raft.RequestVoteRequest{RPCHeader: header, Term: term, LastLogIndex: last, LastLogTerm: 1}, &resp); err != nil {
		t.Fatal(err)
	}
	return resp.Granted
}

func TestHalfAVoteIsNobodys(t *testing.T) {
	for writes, whole := 0, false; !whole; writes++ {
		disk := raft.NewInmemStore()
		dying := &mortalStable{disk, writes}
		if !votes(t, disk, "a", 2, 1) || !votes(t, dying, "b", 3, 1) {
			t.Fatal("it does not vote")
		}
		if votes(t, disk, "b", 2, 1) {
			t.Errorf("after %d writes it votes once more in the term before", writes)
		}
		if votes(t, disk, "a", 3, 0) {
			t.Errorf("after %d writes it votes for its earlier choice, who lacks an entry", writes)
		}
		if whole = dying.left >= 0; whole && (votes(t, disk, "a", 3, 1) || !votes(t, disk, "b", 3, 1)) {
			t.Error("it has forgotten its vote")
		}
	}
}
