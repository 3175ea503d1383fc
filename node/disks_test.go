package node

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// logFiles is the files of a log, whole.
type logFiles struct{ raft.LogStore }

func (f logFiles) IsMonotonic() bool { return f.LogStore.(raft.MonotonicLogStore).IsMonotonic() }

// disk is the files of a log on a disk that can be held up, or made slow.
type disk struct {
	logFiles
	mu    sync.Mutex
	held  chan struct{} // appends wait until it is closed; nil: they do not
	takes atomic.Int64  // nanoseconds that each one takes longer
}

func (d *disk) StoreLogs(logs []*raft.Log) error {
	d.mu.Lock()
	held := d.held
	d.mu.Unlock()
	if held != nil {
		<-held
	}
	time.Sleep(time.Duration(d.takes.Load()))
	return d.LogStore.StoreLogs(logs)
}

// hold holds the disk up until the function that it gives is called.
func (d *disk) hold(t *testing.T) (release func()) {
	held := make(chan struct{})
	release = sync.OnceFunc(func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		close(held)
		d.held = nil
	})
	t.Cleanup(release) // before members are stopped
	d.mu.Lock()
	defer d.mu.Unlock()
	d.held = held
	return release
}

// formWithDisks forms a group and gives each member's disk, by its folder. A leader
// that is not heard of for a moment on a busy machine stays one.
func formWithDisks(t testing.TB, tune func(*Options)) (*group, func(m *Node) *disk) {
	var mu sync.Mutex
	disks := map[string]*disk{}
	g := form(t, 3, func(o *Options) {
		dir := o.Dir
		o.Timing.Heartbeat, o.Timing.Election = 5*time.Second, 5*time.Second
		o.Timing.Watchdog = 2 * time.Minute // a disk is held for as long as the story takes
		o.store = func(files raft.LogStore) raft.LogStore {
			mu.Lock()
			defer mu.Unlock()
			disks[dir] = &disk{logFiles: logFiles{files}}
			return disks[dir]
		}
		if tune != nil {
			tune(o)
		}
	})
	return g, func(m *Node) *disk {
		mu.Lock()
		defer mu.Unlock()
		return disks[m.opt.Dir]
	}
}

// others gives the members beside one.
func (g *group) others(m *Node) []*Node {
	var others []*Node
	for _, o := range g.members {
		if o != m {
			others = append(others, o)
		}
	}
	return others
}

// inStep waits until the others get what the leader writes next before its disk has
// it: raft has heard from all of them that they have what it wrote last.
func (g *group) inStep(leader *Node) {
	g.t.Helper()
	g.wait("the others to be in step", func() bool {
		in := true
		for _, m := range g.others(leader) {
			in = in && leader.trans.InStep(raft.ServerID(m.id.NodeID), leader.raft.LastIndex())
		}
		if !in { // who is out of step is back with the next entry
			g.do(leader, "SET", "step", "on")
		}
		return in
	})
}

// writeElsewhere has the leader carry out a command while its disk is held up,
// until the others have the entry.
func (g *group) writeElsewhere(leader *Node, args ...string) (done <-chan error) {
	g.t.Helper()
	answered := make(chan error, 1)
	last := leader.raft.LastIndex()
	go func() {
		_, err := try(g.t.Context(), leader, args...)
		answered <- err
	}()
	for _, m := range g.others(leader) {
		g.wait("the others to have the entry", func() bool { return m.raft.LastIndex() > last })
	}
	if leader.raft.LastIndex() != last {
		g.t.Fatal("the leader's disk was not held up")
	}
	return answered
}

// A write waits for the leader's disk and for a follower's, but not for one
// after the other; and the leader's counts only when it has the entry, even if
// both others have it.
func TestFollowersStoreAnEntryWhileTheLeadersDiskDoes(t *testing.T) {
	t.Parallel()
	g, diskOf := formWithDisks(t, nil)
	leader := g.members[g.leader()]
	g.do(leader, "SET", "k", "before")
	g.converge()
	g.inStep(leader)
	release := diskOf(leader).hold(t)

	done := g.writeElsewhere(leader, "SET", "k", "after")
	for _, m := range g.members {
		if got := get(t, m, "k"); got != "before" {
			t.Errorf("a member reads %q, which the leader's disk does not have", got)
		}
	}
	select {
	case err := <-done:
		t.Fatalf("the write was answered: %v", err)
	default:
	}
	release()
	must(t, <-done)
	g.converge()
	if got := get(t, g.members[g.follower()], "k"); got != "after" {
		t.Errorf("a follower reads %q", got)
	}
}

// The leader hears nothing more while only the others have an entry. They go on
// with it, and the former leader, whose disk has it late, comes to the same state.
func TestAnEntryThatOnlyTheOthersHaveOutlivesItsLeader(t *testing.T) {
	t.Parallel()
	w := &lines{slow: map[raft.ServerID]chan raft.ServerID{}, cut: map[raft.ServerID]bool{}}
	g, diskOf := formWithDisks(t, func(o *Options) { w.join(t, o) })
	t.Cleanup(w.mend)
	old := g.members[g.leader()]
	g.do(old, "SET", "k", "before")
	g.converge()
	g.inStep(old)
	release := diskOf(old).hold(t)

	done := g.writeElsewhere(old, "INCR", "n")
	w.mu.Lock()
	w.cut[raft.ServerID(old.id.NodeID)] = true // it hears nothing of what comes
	w.mu.Unlock()
	next := g.others(old)[0]
	g.depose(old, next)
	if got := get(t, next, "n"); got != "1" {
		t.Errorf("the next leader counts %q", got)
	}
	release()
	w.mend()
	<-done
	g.do(next, "SET", "k", "after")
	g.converge()
	if got := get(t, old, "n"); got != "1" {
		t.Errorf("the former leader counts %q: the request was lost or ran twice", got)
	}
}

// A follower that had to wait for raft's own word would wait for an hour here.
func TestWritesAtFollowersDoNotWaitForTheCommitTimeout(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { o.Timing.Commit = time.Hour })
	for i := range 10 {
		for _, m := range g.members {
			key := fmt.Sprint("key", i)
			g.do(m, "SET", key, m.NodeID())
			if got := get(t, m, key); got != m.NodeID() {
				t.Fatalf("%s reads %q after its own write", m.NodeID(), got)
			}
		}
	}
}

// BenchmarkSetOnSlowDisks is replicated SETs of three members with a disk each,
// of which each takes 2 ms for an append.
func BenchmarkSetOnSlowDisks(b *testing.B) {
	g, diskOf := formWithDisks(b, nil)
	for _, m := range g.members {
		diskOf(m).takes.Store(int64(2 * time.Millisecond))
	}
	m := g.members[g.leader()]
	for b.Loop() {
		g.do(m, "SET", "k", "v")
	}
}

// raft's loop stands still with the disk. What is committed can be read all the same, on every member.
func TestReadsDoNotWaitForTheLeadersDisk(t *testing.T) {
	t.Parallel()
	g, diskOf := formWithDisks(t, nil)
	leader := g.members[g.leader()]
	g.do(leader, "SET", "k", "before")
	g.inStep(leader)
	g.converge()
	release := diskOf(leader).hold(t)
	done := g.writeElsewhere(leader, "SET", "k", "after")
	for _, m := range g.members {
		must(t, m.ReadIndex(t.Context()))
		if got := get(t, m, "k"); got != "before" {
			t.Errorf("%s reads %q", m.opt.Name, got)
		}
	}
	release()
	must(t, <-done)
}
