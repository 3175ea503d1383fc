package transport

import (
	"io"
	"testing"

	"github.com/hashicorp/raft"
)

// taker is a follower that takes any snapshot.
type taker struct{ absent }

func (*taker) InstallSnapshot(_ raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, _ io.Reader) error {
	resp.Term, resp.Success = args.Term, true
	return nil
}

func TestAStandInIsOfATablesLastEntryAndIsNeverSent(t *testing.T) {
	f, o := &taker{}, &office{}
	f.back.Store(true)
	trans := New(willing(), f)
	trans.Begin(o)
	table := raft.InstallSnapshotRequest{Term: 3, LastLogIndex: 8, LastLogTerm: 2}
	if err := trans.InstallSnapshot("f", "f@host:1", &table, new(raft.InstallSnapshotResponse), nil); err != nil {
		t.Fatal(err)
	}
	if _, ok := trans.StandIn(7); ok {
		t.Error("there is one for an entry that is no table's last")
	}
	standIn, ok := trans.StandIn(8)
	if !ok || standIn.Index != 8 || standIn.Term != 2 {
		t.Fatalf("for the table's last entry: %+v, %v", standIn, ok)
	}

	args := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 6, PrevLogTerm: 2, Entries: []*raft.Log{{Index: 7, Term: 2}, &standIn}}
	if err := trans.AppendEntries("f", "f@host:1", &args, new(raft.AppendEntriesResponse)); err == nil || f.entries.Load() > 0 {
		t.Errorf("it was sent as an entry: %v", err)
	}

	o.lost.Store(true)
	if _, ok := trans.StandIn(8); ok {
		t.Error("a follower has one for what it once sent, and would compare a leader's log with it")
	}
	trans.member.Checkpoint = func() (_, _ uint64) { return 8, 1 }
	if standIn, ok := trans.StandIn(8); !ok || standIn.Term != 1 {
		t.Errorf("for the last entry of its own table: %+v, %v", standIn, ok)
	}
}
