package node

import (
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/transport"
)

// halfway is a wire on which a snapshot stops in the middle until the test lets it go on.
type halfway struct {
	transport.Wire
	goOn <-chan struct{}
}

func (w halfway) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return w.Wire.InstallSnapshot(id, target, args, resp, io.MultiReader(io.LimitReader(data, args.Size/2), w, data))
}

func (w halfway) Read([]byte) (int, error) {
	<-w.goOn
	return 0, io.EOF
}

func TestAMemberThatIsSentTheTableCountsForNoMajority(t *testing.T) {
	t.Parallel()
	goOn := make(chan struct{})
	g := form(t, 3, func(o *Options) {
		shortLog(o)
		o.wire = func(w transport.Wire) transport.Wire { return halfway{w, goOn} }
	})
	release := sync.OnceFunc(func() { close(goOn) })
	t.Cleanup(release)
	g.converge()
	f := g.follower()
	others := g.others(g.members[f])
	g.restart(f, g.leaveBehind(f))

	var s Status
	g.wait("the others to tell of the table", func() bool {
		s = others[0].Status(t.Context())
		for _, m := range s.Members {
			if m.ID == g.members[f].NodeID() && m.Arriving != nil {
				return m.Arriving.Bytes < m.Arriving.Of
			}
		}
		return false
	})
	if s.FailureTolerance != 0 {
		t.Errorf("%d may fail, it says", s.FailureTolerance)
	}
	for _, m := range others {
		wantCode(t, others[0].Remove(t.Context(), m.NodeID(), true), fault.Quorum)
	}

	release()
	g.converge()
	g.wait("one member to be dispensable", func() bool { return others[0].Status(t.Context()).FailureTolerance == 1 })
}

func TestTheTableOfADeposedLeaderHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	leader := g.members[g.leader()]
	deposed := g.others(leader)[0]
	table, sending := io.Pipe()
	defer sending.Close()
	const begun, piece, pieces = 16 << 20, 256 << 10, 128 // begun is more than the line holds: somebody reads it
	var resp raft.InstallSnapshotResponse
	answered := make(chan error, 1)
	go func() {
		args := raft.InstallSnapshotRequest{
			RPCHeader:       raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(deposed.NodeID())},
			SnapshotVersion: raft.SnapshotVersionMax, Term: 1, LastLogIndex: 1, LastLogTerm: 1, Size: begun + pieces*piece,
		}
		answered <- deposed.trans.Wire.InstallSnapshot(raft.ServerID(leader.NodeID()), "", &args, &resp, table)
	}()
	_, err := sending.Write(make([]byte, begun))
	must(t, err)
	hurry := make(chan struct{})
	go func() { // for longer than a write waits
		for range pieces {
			select {
			case <-time.After(200 * time.Millisecond):
			case <-hurry:
			case <-t.Context().Done():
			}
			_, _ = sending.Write(make([]byte, piece)) // the sender tells if that fails
		}
		_ = sending.Close()
	}()

	g.do(leader, "SET", "meanwhile", "v")
	if a := leader.trans.Arriving(); a != nil {
		t.Errorf("the leader says that he is sent a table: %+v", a)
	}
	close(hurry)
	must(t, <-answered)
	if resp.Success || resp.Term <= 1 {
		t.Errorf("the sender is told %+v", resp)
	}
}

// forgetful is a wire that loses one answer: that to the first snapshot, or to the first entries behind it.
type forgetful struct {
	transport.Wire
	ofSnapshot bool
	table      *atomic.Uint64 // its last entry
	lost       *atomic.Bool
}

func (w forgetful) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	err := w.Wire.InstallSnapshot(id, target, args, resp, data)
	if err == nil && w.table.CompareAndSwap(0, args.LastLogIndex) && w.ofSnapshot && !w.lost.Swap(true) {
		return errCut
	}
	return err
}

func (w forgetful) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := w.Wire.AppendEntries(id, target, args, resp)
	if table := w.table.Load(); err == nil && table > 0 && args.PrevLogEntry == table && len(args.Entries) > 0 && !w.lost.Swap(true) {
		return errCut
	}
	return err
}

func TestAnAnswerThatIsLostCostsNoSecondTable(t *testing.T) {
	t.Parallel()
	for name, ofSnapshot := range map[string]bool{"to the table": true, "to the entries behind it": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var table atomic.Uint64
			var lost atomic.Bool
			g := form(t, 3, func(o *Options) {
				shortLog(o)
				o.Timing.Heartbeat, o.Timing.Election = slowness*5*time.Second, slowness*5*time.Second
				o.Limits.CheckpointEvery = time.Hour
				o.wire = func(w transport.Wire) transport.Wire { return forgetful{w, ofSnapshot, &table, &lost} }
			})
			f := g.follower()
			dir := g.leaveBehind(f)
			g.do(g.members[g.leader()], "SET", "x", "behind the table")
			g.converge()
			table.Store(0)
			lost.Store(false)
			g.restart(f, dir)
			g.allHave("behind the table")
			if n := g.members[f].metrics.snapshotsIn.Get(); n != 1 || !lost.Load() {
				t.Errorf("it has installed %d tables; an answer was lost: %v", n, lost.Load())
			}
		})
	}
}
