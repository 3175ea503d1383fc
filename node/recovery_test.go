package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/testdata/long"
)

// shortLog keeps next to nothing of the log behind a checkpoint.
func shortLog(o *Options) { o.Limits.LogEntries, o.Limits.appendMost = 1, 2 }

// fill writes enough that the log is cut at the next checkpoint.
func (g *group) fill(m *Node, n int) {
	g.t.Helper()
	for range n {
		g.do(m, "INCR", "filled")
	}
}

// leaveBehind kills a member of a group with a shortLog, and has the others write until none of
// them has the entries that it lacks. One checkpoint may not do: a leader keeps those
// until it has noticed that the member is away.
func (g *group) leaveBehind(i int) (dir string) {
	g.t.Helper()
	dir, others := g.members[i].opt.Dir, g.others(g.members[i])
	g.kill(i)
	had := g.members[g.leader()].raft.LastIndex() // at most
	for _, m := range others {
		g.wait("the log to be cut", func() bool { return g.cutLog(m) > had+1 })
	}
	return dir
}

// cutLog writes more than a member keeps of the log as a rule, and a checkpoint. It says where the log begins then.
func (g *group) cutLog(m *Node) uint64 {
	g.t.Helper()
	g.fill(m, 3*int(m.trailingLogs()))
	m.checkpoint()
	first, err := m.logs.FirstIndex()
	must(g.t, err)
	return first
}

// again kills a member and starts it again.
func (g *group) again(i int) {
	g.t.Helper()
	dir := g.members[i].opt.Dir
	g.kill(i)
	g.restart(i, dir)
}

func TestANewMemberBeginsWithASnapshot(t *testing.T) {
	t.Parallel()
	g := form(t, 1, shortLog)
	g.fill(g.members[0], 50)
	g.members[0].checkpoint()
	if first, err := g.members[0].logs.FirstIndex(); err != nil || first < 30 {
		t.Fatalf("the log still begins at %d (%v)", first, err)
	}
	g.again(0) // entries that were cut off cannot be read after that
	fresh := g.join()
	g.waitVoters(2)
	if fresh.db.Stats().Epoch != 1 {
		t.Error("no snapshot was installed")
	}
	must(t, fresh.ReadIndex(t.Context()))
	if got := get(t, fresh, "filled"); got != "50" {
		t.Errorf("the new member reads %q", got)
	}
	g.do(fresh, "INCR", "filled")
	g.converge()
}

func TestAMemberThatWasAwayTooLongIsSentASnapshot(t *testing.T) {
	t.Parallel()
	g := form(t, 3, shortLog)
	f := g.follower()
	g.do(g.members[f], "INCR", "filled")
	dir := g.leaveBehind(f)
	other := g.members[(f+1)%3]
	g.fill(other, 10) // and some log above the checkpoint
	filled := get(t, other, "filled")
	for i := range g.members {
		if i != f {
			g.again(i)
		}
	}

	g.members[f] = g.open(dir, "")
	heard := make(chan []string, 1000)
	cancel := g.members[f].Watch(func(touched []string) { heard <- touched })
	defer cancel()
	must(t, g.members[f].Start(t.Context()))
	waitReady(t, g.members[f])
	g.converge()
	if epoch := g.members[f].db.Stats().Epoch; epoch != 1 {
		t.Errorf("%d snapshots were installed", epoch)
	}
	g.wait("a watcher to be told that anything may have changed", func() bool {
		select {
		case touched := <-heard:
			return touched == nil
		default:
			return false
		}
	})
	if got := get(t, g.members[f], "filled"); got != filled {
		t.Errorf("it reads %q, not %q", got, filled)
	}
	g.do(g.members[f], "INCR", "filled")
	g.converge()
}

// A member that has no room for the table that it is sent says so to whoever asks for the
// group's status, and catches up once there is room.
func TestAMemberWithoutRoomForASnapshotSaysSo(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := form(t, 3, shortLog)
	f := g.follower()
	id := g.members[f].NodeID()
	dir := g.leaveBehind(f)
	asked := g.members[(f+1)%3]
	for i := range 100 {
		g.do(asked, "SET", fmt.Sprint("key", i), strings.Repeat("x", 64<<10))
	}
	for i, m := range g.members {
		if i != f {
			g.cutLog(m)
			g.again(i)
		}
	}
	asked = g.members[(f+1)%3]

	var free atomic.Uint64
	free.Store(100 << 20)
	g.tune = func(o *Options) {
		shortLog(o)
		o.Limits.DiskFree = -1
		o.disk = func(string) folder.Disk { return folder.Disk{Total: fakeTotal, Free: free.Load()} }
	}
	g.restart(f, dir)
	member := func() Member {
		for _, m := range asked.Status(t.Context()).Members {
			if m.ID == id {
				return m
			}
		}
		return Member{}
	}
	g.wait("the status to tell why it stays behind", func() bool { return strings.Contains(member().Refused, "too little room") })
	g.wait("the status to count on the other two only", func() bool { return asked.Status(t.Context()).FailureTolerance == 0 })
	free.Store(fakeTotal / 2)
	g.converge()
	if m := member(); m.Refused != "" || m.TableBytes < 6<<20 {
		t.Errorf("its status is %+v after it has caught up", m)
	}
}

func TestAGroupSurvivesARestartOfAll(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	g.fill(g.members[0], 5)
	g.members[1].checkpoint()
	g.fill(g.members[1], 5)
	dirs := make([]string, 3)
	for i, m := range g.members {
		dirs[i] = m.opt.Dir
		if i == 1 { // one in good order, the others not
			must(t, m.Close(t.Context()))
			g.members[i] = nil
			continue
		}
		g.kill(i)
	}
	for i, dir := range dirs {
		g.restart(i, dir)
	}
	for _, m := range g.members {
		waitReady(t, m)
		if got := get(t, m, "filled"); got != "10" {
			t.Errorf("member %s reads %q", m.opt.Name, got)
		}
	}
	g.do(g.members[2], "INCR", "filled")
	g.converge()
}

func TestALeaderThatClosesHandsOverAndChecksIn(t *testing.T) {
	t.Parallel()
	// Nobody would stand for election by himself while this test waits.
	g := form(t, 3, func(o *Options) {
		o.Timing.Heartbeat, o.Timing.Election = time.Minute, time.Minute
	})
	l := g.leader()
	leader, dir := g.members[l], g.members[l].opt.Dir
	g.fill(leader, 20)
	must(t, leader.Close(t.Context()))
	g.members[l] = nil
	if _, err := try(t.Context(), leader, "SET", "too", "late"); !errors.Is(err, command.ErrClosing) {
		t.Errorf("a closed member answered %v", err)
	}
	g.leader()
	again := g.open(dir, "")
	if st, _ := again.db.Checkpointed(); get(t, again, "filled") != "20" {
		t.Errorf("the checkpoint at %d does not hold what was written", st.Index)
	}
	must(t, again.Start(t.Context()))
	g.members[l] = again
	g.converge()
}

func TestABrokenWayToTheLeaderLosesAndDoublesNothing(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	l := g.leader()
	leader, follower := g.members[l], g.members[(l+1)%3]
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	counts := make([]int, 20)
	for c := range counts {
		clients.Go(func() {
			for ctx.Err() == nil {
				r, err := try(t.Context(), follower, "INCR", "c"+strconv.Itoa(c))
				if err != nil {
					t.Errorf("INCR: %v", err)
					return
				}
				if counts[c]++; r.Int != int64(counts[c]) {
					t.Errorf("increment %d was answered %d", counts[c], r.Int)
					return
				}
			}
		})
	}
	for range 15 {
		before := follower.Applied()
		g.wait("progress", func() bool { return follower.Applied() > before+3 })
		leader.port.HangUp(link.ProtoWrites)
	}
	stop()
	clients.Wait()
	for c, n := range counts {
		if got := get(t, follower, "c"+strconv.Itoa(c)); got != strconv.Itoa(n) {
			t.Errorf("counter %d is %s after %d increments", c, got, n)
		}
	}
	g.converge()
}

func TestWithoutAMajorityNothingIsAnswered(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { o.Timing.Propose = 0 })
	l := g.leader()
	leader := g.members[l]
	g.kill((l + 1) % 3)
	g.kill((l + 2) % 3)
	// As long as it takes writes for the log, it cannot say that one was not carried out.
	g.wait("the leader to step down", func() bool {
		return !leader.IsLeader() && leader.Leader() == "" && !leader.accepting.Load()
	})
	ctx, cancel := context.WithCancel(t.Context())
	type result struct{ write, read error }
	done := make(chan result)
	go func() {
		_, werr := try(ctx, leader, "SET", "x", "1")
		done <- result{werr, leader.ReadIndex(ctx)}
	}()
	g.wait("the write to wait", func() bool { count, _ := leader.pending.load(); return count == 1 })
	cancel()
	r := <-done
	if !errors.Is(r.write, command.ErrNoLeader) || !errors.Is(r.read, command.ErrNoLeader) {
		t.Errorf("without a majority a write got %v and a read %v", r.write, r.read)
	}
	var told *command.Error
	if !errors.As(r.read, &told) || told.Code != "CLUSTERDOWN" || !strings.Contains(told.Message, "this read cannot be confirmed") {
		t.Errorf("a reader is told %v", told)
	}
}

func TestACommandThatNobodyKnowsDoesNotReachTheLog(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	m := g.members[0]
	before := m.raft.LastIndex()
	for _, req := range []command.Request{
		{}, {Commands: []command.Args{{}}}, {Commands: []command.Args{command.New("NO.SUCH", "x")}},
	} {
		r := m.Propose(t.Context(), []command.Request{req})[0]
		wantCode(t, r.Err, "ERR")
	}
	if m.raft.LastIndex() != before {
		t.Error("the log has grown")
	}
}

func TestDutiesFollowTheLeadership(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	began, ended := make(chan string, 100), make(chan string, 100)
	for _, m := range g.members {
		m.RunAsLeader(func(ctx context.Context) {
			began <- m.NodeID()
			<-ctx.Done()
			ended <- m.NodeID()
		})
	}
	first := g.members[g.leader()].NodeID()
	if got := <-began; got != first {
		t.Fatalf("it began at %s, %s leads", got, first)
	}
	heir := g.members[g.follower()].NodeID()
	must(t, g.members[0].TransferLeader(t.Context(), heir))
	if got := <-ended; got != first {
		t.Errorf("it ended at %s", got)
	}
	if got := <-began; got != heir {
		t.Errorf("it began at %s, not at the heir", got)
	}
}
