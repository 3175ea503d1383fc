package transport

import (
	"errors"
	"io"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// snapshotUpTo is that of leader a in term 2. What comes with it is no table: it cannot be installed.
func snapshotUpTo(index uint64) (*raft.InstallSnapshotRequest, *strings.Reader) {
	table := strings.NewReader("no table")
	return &raft.InstallSnapshotRequest{
		RPCHeader: from("a"), SnapshotVersion: raft.SnapshotVersionMax, Term: 2, LastLogIndex: index, LastLogTerm: 2,
		Configuration: raft.EncodeConfiguration(raft.Configuration{}), Size: table.Size(),
	}, table
}

func TestASnapshotThatComesLateIsNotInstalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		v.takes("a", 2, position{1, 1}, logs(2, 2, 9), 0)
		var resp raft.InstallSnapshotResponse
		args, table := snapshotUpTo(5)
		if err := v.peer.InstallSnapshot("f", "f", args, &resp, table); !resp.Success || table.Len() > 0 {
			t.Errorf("%+v, %v; %d bytes are left on the connection", resp, err, table.Len())
		}
	})
}

func TestAFollowerIsSentNoSnapshotOfWhatItHas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		v.takes("a", 2, position{1, 1}, logs(2, 2, 9), 0)
		var resp raft.InstallSnapshotResponse
		args, table := snapshotUpTo(5)
		if err := New(willing(), v.peer).InstallSnapshot("f", "f", args, &resp, table); !resp.Success || table.Len() == 0 {
			t.Errorf("%+v, %v; %d bytes were not sent", resp, err, table.Len())
		}
	})
}

func TestEntriesMayComeAgainWhenTheLogWasCutAmongThem(t *testing.T) {
	for _, last := range []uint64{7, 9, 12} {
		synctest.Test(t, func(t *testing.T) {
			v := newVoter(t)
			v.takes("a", 2, position{1, 1}, logs(2, 2, 9), 5) // and the answer is lost
			must(t, v.raft.Snapshot().Error())
			var resp raft.AppendEntriesResponse
			again := raft.AppendEntriesRequest{RPCHeader: from("a"), Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: logs(2, 2, last)}
			if err := New(willing(), v.peer).AppendEntries("f", "f", &again, &resp); !resp.Success || v.raft.LastIndex() != max(last, 9) {
				t.Errorf("up to %d: %+v, %v; it has %d", last, resp, err, v.raft.LastIndex())
			}
		})
	}
}

func TestTheFirstEntriesAreNotStoredBehindASnapshotThatHasOvertakenThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newMember(t, nil)
		args, _ := snapshotUpTo(10)
		args.Size = 1
		table, arriving := io.Pipe()
		var both sync.WaitGroup
		var installed raft.InstallSnapshotResponse
		var appended raft.AppendEntriesResponse
		both.Go(func() { _ = v.peer.InstallSnapshot("f", "f", args, &installed, table) })
		synctest.Wait()
		both.Go(func() {
			_ = v.peer.AppendEntries("f", "f", &raft.AppendEntriesRequest{RPCHeader: from("a"), Term: 2, Entries: logs(2, 1, 8)}, &appended)
		})
		synctest.Wait()
		_, err := arriving.Write([]byte{0x90}) // an empty list in MessagePack, for raft.MockFSM
		must(t, errors.Join(err, arriving.Close()))
		if both.Wait(); !installed.Success || appended.Success || appended.LastLog != 10 {
			t.Errorf("the snapshot: %+v; the entries: %+v", installed, appended)
		}
		v.takes("a", 2, position{10, 2}, logs(2, 11, 12), 12)
	})
}
