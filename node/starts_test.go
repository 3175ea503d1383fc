package node

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/storage/command"
)

// copyOf copies a member's folder, whether the member runs or not. It begins anew if that has replaced a
// file meanwhile: the copy could tell of an entry that its log does not have.
func copyOf(t testing.TB, dir string) string {
	t.Helper()
	identity := func() string {
		content, err := os.ReadFile(filepath.Join(dir, folder.IdentityFile))
		must(t, err)
		return string(content)
	}
	for range 10 {
		to, before := filepath.Join(t.TempDir(), filepath.Base(dir)), identity()
		if err := folder.Copy(t.Context(), dir, to); !errors.Is(err, os.ErrNotExist) && identity() == before {
			must(t, err)
			return to
		}
	}
	t.Fatalf("%s changes whenever it is copied", dir)
	return ""
}

// denials catches what a member says that must not go on, by its folder.
type denials struct{ said chan string }

func (d *denials) tune(o *Options) { o.Fatal = func(err error) { d.said <- err.Error() } }

// refusesCopy expects that a folder is not used any more.
func (g *group) refusesCopy(dir, says string) {
	g.t.Helper()
	o := g.options(dir)
	o.Cluster = ""
	_, err := Open(o)
	wantCode(g.t, err, fault.Copied)
	if !strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), "parlor reset") {
		g.t.Errorf("the folder is refused with %q, want %q", err, says)
	}
}

// Somebody clones a virtual machine: both run, with one id.
func TestTwoProcessesOnCopiesOfAFolderAreNoticed(t *testing.T) {
	t.Parallel()
	d := &denials{said: make(chan string, 10)}
	g := form(t, 3, nil)
	g.do(g.members[0], "SET", "x", "1")
	for _, i := range []int{g.follower(), g.leader()} {
		dir := copyOf(t, g.members[i].opt.Dir)
		address := g.members[i].Cluster()
		g.tune = d.tune
		twin := g.startAt(dir, "127.0.0.1:0")
		g.tune = nil
		if why := receive(t, "a denial", d.said); !strings.Contains(why, "COPIED another process runs as member "+twin.NodeID()+", at "+address) {
			t.Errorf("the copy says %q", why)
		}
		twin.stop()
		g.refusesCopy(dir, "another process runs as member")
		for _, m := range g.members {
			if got := m.addresses()[twin.NodeID()]; got != address {
				t.Errorf("member %s finds the original at %q, it is at %q", m.opt.Name, got, address)
			}
		}
	}
	g.do(g.members[g.follower()], "SET", "x", "2")
	g.converge()
}

// busyWay leads to addr, and takes longer for each connection than a ping waits.
func busyWay(t *testing.T, addr string) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			from, err := ln.Accept()
			if err != nil {
				return
			}
			time.AfterFunc(pingTime*3/2, func() {
				defer from.Close()
				if to, err := net.Dial("tcp", addr); err == nil {
					go func() { _, _ = io.Copy(to, from); to.Close() }()
					_, _ = io.Copy(from, to)
				}
			})
		}
	}()
	return ln.Addr().String()
}

// The machine is busy, as it is while it is being cloned.
func TestAnOriginalThatIsSlowIsNotTakenForGone(t *testing.T) {
	t.Parallel()
	g := form(t, 2, nil)
	asked, original := g.members[0], g.members[1]
	waitReady(t, original)
	g.wait("the group to know the start", func() bool { return asked.infoOf(original.NodeID()).Boot == original.pending.boot })
	asked.book.Announce(original.NodeID(), busyWay(t, original.Cluster()))
	ofCopy := append(slices.Clone(original.starts), original.pending.boot+1)

	gone, leave := context.WithCancel(t.Context())
	leave()
	if asked.checkStart(gone, original.NodeID(), ofCopy, original.Applied()) == nil {
		t.Error("a copy that has not waited for the answer was taken for the member")
	}
	wantCode(t, asked.checkStart(t.Context(), original.NodeID(), ofCopy, original.Applied()), fault.Copied)
}

// Somebody puts a folder back that was copied before the member's last start:
// it has forgotten what the member acknowledged since then.
func TestAnOlderCopyOfAFolderDoesNotComeBack(t *testing.T) {
	t.Parallel()
	d := &denials{said: make(chan string, 10)}
	g := form(t, 3, nil)
	l := g.leader()
	f, other := (l+1)%3, (l+2)%3
	dir := g.members[f].opt.Dir
	must(t, g.members[f].Close(t.Context()))
	older := copyOf(t, dir)
	g.restart(f, dir)
	waitReady(t, g.members[f])
	g.wait("the third one to know of the start", func() bool {
		id, err := folder.Inspect(g.members[other].opt.Dir)
		return err == nil && id.Starts[g.members[f].NodeID()] == g.members[f].pending.boot
	})

	// The third one is away; what is acknowledged now is on two.
	third := g.members[other].opt.Dir
	g.kill(other)
	g.do(g.members[l], "SET", "acknowledged", "yes")
	g.kill(f)
	leader := g.members[l].opt.Dir
	g.kill(l)

	// The old copy and the third one are a majority that knows nothing of it.
	g.restart(other, third)
	g.tune = d.tune
	twin := g.startAt(older, "")
	g.tune = nil
	if why := receive(t, "a denial", d.said); !strings.Contains(why, "COPIED the group knows of a later start") {
		t.Errorf("the copy says %q", why)
	}
	if twin.IsLeader() || g.members[other].IsLeader() {
		t.Error("the copy has made a majority")
	}
	twin.stop()
	g.refusesCopy(older, "it is an older copy")

	// The folder itself is welcome, without any leader.
	g.restart(f, dir)
	waitReady(t, g.members[f])
	if got := get(t, g.members[f], "acknowledged"); got != "yes" {
		t.Errorf("what was acknowledged is %q", got)
	}
	g.restart(l, leader)
	waitReady(t, g.members[l])
	g.converge()
}

// A copy that was made while the member ran knows of its last start; the
// leader still knows better.
func TestAFolderWhoseLogHasLostSomethingDoesNotComeBack(t *testing.T) {
	t.Parallel()
	d := &denials{said: make(chan string, 10)}
	g := form(t, 3, settledTime)
	f := g.follower()
	dir := g.members[f].opt.Dir
	g.converge()
	older := copyOf(t, dir)
	for range 20 {
		g.do(g.members[f], "INCR", "n")
	}
	g.converge()
	address := g.members[f].Cluster()
	g.kill(f)
	tune := g.tune
	g.tune = func(o *Options) { tune(o); d.tune(o) }
	twin := g.startAt(older, address)
	g.tune = tune
	if why := receive(t, "a denial", d.said); !strings.Contains(why, "COPIED this member has acknowledged log entry") {
		t.Errorf("the copy says %q", why)
	}
	twin.stop()
	g.refusesCopy(older, "has acknowledged log entry")
	g.restart(f, dir)
	waitReady(t, g.members[f])
	g.do(g.members[f], "INCR", "n")
	g.converge()
}

// The log's disk is not mounted, or somebody has made room: without its log a member
// has forgotten what it has acknowledged, and its vote. It says so, each time, until
// the log is back, or the table alone is made the group's state.
func TestAMemberWithoutItsLogDoesNotStart(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	m := g.members[0]
	dir := m.opt.Dir
	g.do(m, "SET", "early", "kept")
	m.checkpoint()
	g.do(m, "SET", "late", "kept")
	g.kill(0)
	o := g.options(dir)
	o.Cluster = ""
	refused := func() {
		t.Helper()
		_, err := Open(o)
		wantCode(t, err, fault.Damaged)
		if !strings.Contains(err.Error(), "log is gone") {
			t.Errorf("it is refused with %q", err)
		}
	}

	log, away := filepath.Join(dir, folder.Log), filepath.Join(t.TempDir(), "log")
	must(t, os.Rename(log, away))
	refused()
	refused() // the folder is there now, as it is where a disk is not mounted
	must(t, os.RemoveAll(log))
	must(t, os.Rename(away, log))
	g.restart(0, dir)
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "late"); got != "kept" {
		t.Errorf("with its log back, the member has %q", got)
	}
	g.do(g.members[0], "SET", "early", "kept again")
	g.members[0].checkpoint()
	g.kill(0)

	must(t, os.RemoveAll(log))
	refused()
	_, err := g.recoverAlone(dir)
	must(t, err)
	g.restart(0, dir)
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "early"); got != "kept again" {
		t.Errorf("recovered from the table, the member has %q", got)
	}
	g.do(g.members[0], "SET", "early", "new")
	g.kill(0)
	g.restart(0, dir)
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "early"); got != "new" {
		t.Errorf("after another start, the member has %q", got)
	}

	// Both are gone: the member's own file knows that there was something.
	g.wait("the folder to know the member's start", func() bool {
		id, err := folder.Inspect(dir)
		must(t, err)
		return id.StartsAt > 0
	})
	g.kill(0)
	must(t, os.RemoveAll(log))
	must(t, os.RemoveAll(filepath.Join(dir, folder.Table)))
	refused()
}

// settledTime has no elections of their own accord.
func settledTime(o *Options) {
	o.Timing.Heartbeat, o.Timing.Election = 10*time.Second, 10*time.Second
}

// Folders of the first versions know the number of their last start only.
func TestStartsAreNumbered(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, folder.BootFile), encodeNumbers([]uint64{7}), 0o600))
	first, err := beginStart(dir)
	must(t, err)
	if len(first) != 2 || first[0] != 7 || first[1] < 1e18 {
		t.Fatalf("after a start by an older program: %v", first)
	}
	// The older program is there for a while again.
	later := first[1] + 1e12
	must(t, os.WriteFile(filepath.Join(dir, folder.BootFile), encodeNumbers([]uint64{later}), 0o600))
	starts, err := beginStart(dir)
	must(t, err)
	if len(starts) != 4 || starts[2] != later || starts[3] != later+1 {
		t.Fatalf("after another one: %v", starts)
	}
	for range bootsKept {
		starts, err = beginStart(dir)
		must(t, err)
	}
	if len(starts) != bootsKept {
		t.Errorf("%d starts are kept", len(starts))
	}
	if now := starts[len(starts)-1]; !knowsStart(starts, now) || knowsStart(starts, now+1) || knowsStart(starts, starts[3]+1) && starts[4] != starts[3]+1 || !knowsStart(starts, 0) {
		t.Error("what a folder knows is wrong")
	}
	must(t, os.WriteFile(filepath.Join(dir, folder.BootsFile), []byte("half"), 0o600))
	_, err = beginStart(dir)
	wantCode(t, err, fault.Damaged)
}

// Somebody sets a virtual machine back to a snapshot that was taken while it ran,
// memory and all. The process would give new requests the numbers of old ones, and
// the group would carry none of them out.
func TestAMachineThatWasSetBackWhileItRanIsNoticed(t *testing.T) {
	t.Parallel()
	d := &denials{said: make(chan string, 10)}
	g := form(t, 3, nil)
	i := g.follower()
	dir := g.members[i].opt.Dir
	must(t, g.members[i].Close(t.Context()))
	g.tune = d.tune
	g.restart(i, dir)
	f := g.members[i]
	for range 10 {
		g.do(f, "SET", "x", "1")
	}
	f.pending.mu.Lock()
	f.pending.first, f.pending.way.next, f.pending.end = 5, 5, 5
	f.pending.mu.Unlock()
	if why := receive(t, "a denial", d.said); !strings.Contains(why, "COPIED") || !strings.Contains(why, "set back") {
		t.Errorf("the member says %q", why)
	}
	must(t, f.stop())
	g.refusesCopy(dir, "set back")
}

// The first thing that such a machine hears may be what became of a request that it
// has not made yet.
func TestAnswersToRequestsThatWereNeverMadeAreNoticed(t *testing.T) {
	p := newPending([16]byte{1}, 7, table(), Limits{}.withDefaults())
	noticed := 0
	p.foreign = func() { noticed++ }
	p.add([]command.Request{request(1)}, time.Now().Add(time.Hour))
	p.Done([16]byte{1}, 6, 9, command.Result{}) // of an earlier start
	p.Done([16]byte{1}, 7, 1, command.Result{})
	p.Done([16]byte{1}, 7, 1, command.Result{}) // given up before
	if noticed != 0 {
		t.Fatal("what was made counts as unknown")
	}
	if p.Done([16]byte{1}, 7, 2, command.Result{}); noticed != 1 {
		t.Fatal("it was not noticed")
	}
}
