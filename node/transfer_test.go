package node

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/transport"
)

// stalled is a network in which no snapshot for one member gets further than its
// announcement.
type stalled struct {
	transport.Wire
	late  *atomic.Value // its raft.ServerID; nothing: nobody's
	began chan struct{} // capacity 1
	ended <-chan struct{}
}

func (w stalled) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if w.late.Load() != id {
		return w.Wire.InstallSnapshot(id, target, args, resp, data)
	}
	select {
	case w.began <- struct{}{}:
	default:
	}
	return w.Wire.InstallSnapshot(id, target, args, resp, later{data, w.ended})
}

// later is a reader that waits first.
type later struct {
	io.Reader
	begin <-chan struct{}
}

func (l later) Read(b []byte) (int, error) {
	<-l.begin
	return l.Reader.Read(b)
}

// formWithStalledSnapshot gives a group of which one is being sent a snapshot, until arrive is called.
func formWithStalledSnapshot(t *testing.T) (g *group, leader, late *Node, arrive func()) {
	var stuck atomic.Value
	began, ended := make(chan struct{}, 1), make(chan struct{})
	g = form(t, 3, func(o *Options) {
		shortLog(o)
		o.Limits.SegmentBytes = 256 << 10 // what was cut off is in no file any more
		o.Limits.CheckpointEvery = 50 * time.Millisecond
		o.wire = func(inner transport.Wire) transport.Wire { return stalled{inner, &stuck, began, ended} }
	})
	arrive = sync.OnceFunc(func() { close(ended) })
	t.Cleanup(arrive) // before the members stop
	l := g.leader()
	f := (l + 1) % 3
	leader, id, dir := g.members[l], g.members[f].NodeID(), g.members[f].opt.Dir
	g.kill(f)
	stuck.Store(raft.ServerID(id)) // the other one may need a snapshot, too
	has := leader.raft.LastIndex() // the member that was killed has no more
	for i := range 100 {           // more than raft has in memory
		g.do(leader, "SET", "x"+strconv.Itoa(i), strings.Repeat("x", 20_000))
	}
	for _, m := range g.members { // whoever leads by then
		if m != nil {
			g.wait("the log to be cut", func() bool {
				first, err := m.files.FirstIndex()
				must(t, err)
				return first > has+1
			})
		}
	}
	g.restart(f, dir)
	receive(t, "a snapshot to be sent", began)
	return g, leader, g.members[f], arrive
}

func TestAMemberThatIsBeingSentASnapshotIsNotMadeTheLeader(t *testing.T) {
	t.Parallel()
	g, leader, late, _ := formWithStalledSnapshot(t)
	if err := leader.TransferLeader(t.Context(), late.NodeID()); err == nil {
		t.Fatal("it leads without the state")
	}
	g.do(leader, "SET", "y", "after")
	g.wait("the reason", func() bool { // another one may come first on a slow machine
		var e *fault.Error
		return errors.As(leader.TransferLeader(t.Context(), late.NodeID()), &e) && e.Code == fault.Behind
	})
}

// The others have what he is storing, since it goes ahead.
func TestALeaderWhoseDiskHangsCanHandOver(t *testing.T) {
	t.Parallel()
	g, diskOf := formWithDisks(t, nil)
	leader := g.members[g.leader()]
	heir := g.others(leader)[0]
	g.inStep(leader)
	last, release := leader.raft.LastIndex(), diskOf(leader).hold(t)
	leader.writeNothing()
	g.wait("the entry to go ahead", func() bool { return heir.raft.LastIndex() > last })
	handed := make(chan error, 1)
	go func() { handed <- leader.TransferLeader(t.Context(), heir.NodeID()) }()
	g.wait("the heir to lead", heir.IsLeader)
	g.do(heir, "SET", "x", "1")
	release()
	<-handed
	g.converge()
}

func TestALeaderWhoIsAskedToStandAgainStays(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	only := g.members[0]
	term := only.raft.CurrentTerm()
	only.stand()
	if g.do(only, "SET", "x", "1"); only.raft.CurrentTerm() != term {
		t.Error("there was an election")
	}
}
