package node

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/staging"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// renewing lets a group begin a new history as the real one does.
func renewing(o *Options) {
	o.Renew = func(tx *keyspace.Tx, epoch string) error {
		_, err := tx.HSet([]byte(groupKey), []byte(epochField), []byte(epoch))
		return err
	}
}

// backupOf takes a backup at full speed.
func backupOf(t testing.TB, m *Node) ([]byte, Manifest) {
	t.Helper()
	var file bytes.Buffer
	man, err := m.Backup(t.Context(), &file, BackupOptions{Rate: -1})
	must(t, err)
	return file.Bytes(), man
}

func TestABackupFromAnyMemberHoldsWhatWasAcknowledgedAnywhere(t *testing.T) {
	t.Parallel()
	g := form(t, 3, renewing)
	for i := range g.members {
		g.do(g.members[(i+1)%3], "SET", "last", strconv.Itoa(i))
		file, man := backupOf(t, g.members[i])
		m, sum, err := staging.CheckBackup(bytes.NewReader(file))
		must(t, err)
		if m != man || len(sum) != 64 || man.ClusterID != g.members[0].ClusterID() || man.NodeID != g.members[i].NodeID() {
			t.Errorf("the manifest is %+v, written was %+v", m, man)
		}
		_, restored, err := restoreNew(t, g, file)
		must(t, err)
		if got := get(t, restored, "last"); got != strconv.Itoa(i) {
			t.Errorf("member %d's backup has %q, acknowledged was %d", i, got, i)
		}
	}
}

// restoreNew starts a member of a new group with a backup's state.
func restoreNew(t testing.TB, g *group, file []byte) (Restored, *Node, error) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "restored")
	_, r, err := RestoreNew(t.Context(), g.options(dir), bytes.NewReader(file))
	if err != nil {
		if _, serr := os.Stat(dir); !errors.Is(serr, os.ErrNotExist) {
			t.Errorf("the refused restore has left something: %v", serr)
		}
		return r, nil, err
	}
	n := g.start(dir)
	waitReady(t, n)
	return r, n, nil
}

// Whoever starts the service then must not get an empty group in place of his data.
func TestARestoreThatBreaksOffIsRememberedAndCanBeRunAgain(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	file, _ := backupOf(t, g.members[0])
	dir := filepath.Join(t.TempDir(), "restored")
	pipe := func(b []byte) io.Reader { return bytes.NewBuffer(b) } // which cannot go back
	_, _, err := RestoreNew(t.Context(), g.options(dir), pipe(file[:len(file)/2]))
	wantCode(t, err, fault.Damaged)
	if _, err := folder.Inspect(dir); !folder.AwaitsState(dir) || !strings.Contains(err.Error(), "parlor restore again") {
		t.Errorf("the folder does not tell of the restore: %v", err)
	}
	_, _, err = RestoreNew(t.Context(), g.options(dir), pipe(file))
	must(t, err)
	_, err = folder.Inspect(dir)
	must(t, err)
}

func TestARunningGroupGoesBackToABackup(t *testing.T) {
	t.Parallel()
	g := form(t, 3, renewing)
	g.do(g.members[0], "SET", "order", "as in the backup")
	g.do(g.members[1], "INCR", "n")
	file, man := backupOf(t, g.members[1])
	g.do(g.members[2], "SET", "order", "lost")
	g.do(g.members[2], "SET", "later", "lost too")
	for range 30 {
		g.do(g.members[2], "INCR", "n")
	}
	before, hashed := g.members[0].epoch(), g.members[0].field(membersKey, g.members[2].NodeID())
	token, err := g.members[0].CreateToken(t.Context(), time.Hour, 0)
	must(t, err)

	// On a follower: it takes over the leadership for it.
	f := g.members[g.follower()]
	r, err := f.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	must(t, err)
	if r.From != man || r.Epoch == before || r.Index <= man.Index {
		t.Errorf("it says %+v", r)
	}
	for i, m := range g.members {
		must(t, m.ReadIndex(t.Context()))
		if got := get(t, m, "order"); got != "as in the backup" {
			t.Errorf("member %d reads %q", i, got)
		}
		if got := get(t, m, "later"); got != "" {
			t.Errorf("member %d still has what came after the backup", i)
		}
		if got := m.epoch(); got != r.Epoch {
			t.Errorf("member %d is in epoch %q, not %q", i, got, r.Epoch)
		}
		if got := g.do(m, "INCR", "n").Int; got != int64(i+2) {
			t.Errorf("member %d increments to %d", i, got)
		}
	}
	g.converge()

	// The group is the same one: its members, its authority, its tokens.
	if got := g.members[0].field(membersKey, g.members[2].NodeID()); !bytes.Equal(got, hashed) {
		t.Errorf("a member is now %s", got)
	}
	g.token = token
	g.join()
	g.waitVoters(4)
	g.converge()

	// Nothing stays behind, and a restart finds the restored state.
	for i := range g.members {
		dir := g.members[i].opt.Dir
		g.kill(i)
		if left, _ := filepath.Glob(filepath.Join(dir, "restor*")); len(left) > 0 {
			t.Errorf("left behind: %v", left)
		}
		g.restart(i, dir)
	}
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "order"); got != "as in the backup" {
		t.Errorf("after a restart: %q", got)
	}
}

func TestARestoreWaitsForItsMemberToCatchUp(t *testing.T) {
	t.Parallel()
	g, diskOf := formWithDisks(t, func(o *Options) {
		renewing(o)
		o.Timing.Heartbeat, o.Timing.Election = 250*time.Millisecond, 250*time.Millisecond
	})
	slow := g.members[g.follower()]
	other := g.others(slow)[0]
	file, _ := backupOf(t, other)
	release := diskOf(slow).hold(t)
	g.do(other, "SET", "later", "lost")

	restored := make(chan error, 1)
	go func() {
		_, err := slow.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
		restored <- err
	}()
	var asked *Node
	g.wait("the leader to be asked", func() bool {
		asked = g.members[g.leader()]
		if asked.transferring.TryLock() {
			asked.transferring.Unlock()
			return false
		}
		return true
	})
	if asked.TransferLeader(t.Context(), slow.NodeID()) == nil { // answered after the restore's request
		t.Fatal("it leads without the last entry")
	}
	release()
	must(t, <-restored)
	must(t, other.ReadIndex(t.Context()))
	if got := get(t, other, "later"); got != "" {
		t.Errorf("what came after the backup is still there: %q", got)
	}
}

// raft panics if it is shut down while its state machine takes a backup over.
func TestAMemberIsStoppedInTheMiddleOfARestore(t *testing.T) {
	t.Parallel()
	copied, read := make(chan struct{}), make(chan struct{})
	g := form(t, 1, func(o *Options) {
		o.Renew = func(*keyspace.Tx, string) error {
			close(copied)
			<-read
			return nil
		}
	})
	m := g.members[0]
	g.do(m, "SET", "x", "saved")
	file, _ := backupOf(t, m)
	g.do(m, "SET", "x", "later")
	var others sync.WaitGroup
	others.Go(func() { _, _ = m.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{}) })
	receive(t, "the backup to be prepared", copied)
	others.Go(func() {
		_ = m.View(func(*keyspace.Tx) error { // no table is installed meanwhile
			close(read)
			<-m.ctx.Done()
			time.Sleep(50 * time.Millisecond)
			return nil
		})
	})
	g.wait("raft to take it", func() bool { return m.metrics.snapshotsIn.Get() > 0 })
	g.kill(0)
	others.Wait()
	g.restart(0, m.opt.Dir)
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "x"); got != "saved" {
		t.Errorf("x is %q", got)
	}
}

func TestWritesGoOnWhileAGroupIsRestored(t *testing.T) {
	t.Parallel()
	g := form(t, 3, renewing)
	g.do(g.members[0], "INCR", "n")
	file, _ := backupOf(t, g.members[0])
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var mu sync.Mutex
	answered := map[string]int64{} // the last answer, by counter
	for c := range 6 {
		clients.Go(func() {
			key := "c" + strconv.Itoa(c)
			for ctx.Err() == nil {
				r, err := try(t.Context(), g.members[c%3], "INCR", key)
				switch {
				case err == nil:
					mu.Lock()
					answered[key] = r.Int
					mu.Unlock()
				case !strings.HasPrefix(err.Error(), "UNKNOWN"):
					t.Errorf("a write during the restore: %v", err)
					return
				}
			}
		})
	}
	g.wait("writes", func() bool { mu.Lock(); defer mu.Unlock(); return len(answered) == 6 })
	for range 3 {
		_, err := g.members[g.leader()].Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
		must(t, err)
		mu.Lock()
		clear(answered)
		mu.Unlock()
		g.wait("writes after the restore", func() bool { mu.Lock(); defer mu.Unlock(); return len(answered) == 6 })
	}
	stop()
	clients.Wait()
	must(t, g.members[0].ReadIndex(t.Context()))
	for key, n := range answered {
		if got := get(t, g.members[0], key); got != strconv.FormatInt(n, 10) {
			t.Errorf("%s is %s, acknowledged was %d", key, got, n)
		}
	}
	g.converge()
}

// To copy a large table takes minutes.
func TestWritesAreAnsweredWhileTheLeaderCopiesTheBackup(t *testing.T) {
	t.Parallel()
	copying, goOn := make(chan struct{}), make(chan struct{})
	begun, release := sync.OnceFunc(func() { close(copying) }), sync.OnceFunc(func() { close(goOn) })
	g := form(t, 1, func(o *Options) {
		incoming := filepath.Join(o.Dir, folder.Table, "incoming-*")
		o.disk = func(path string) folder.Disk { // asked every few megabytes
			if copies, _ := filepath.Glob(incoming); len(copies) > 0 {
				begun()
				<-goOn
			}
			return folder.DiskOf(path)
		}
	})
	defer release()
	m := g.members[0]
	g.do(m, "SET", "large", strings.Repeat("v", 10<<20))
	file, _ := backupOf(t, m)
	restored := make(chan error, 1)
	go func() {
		_, err := m.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
		restored <- err
	}()
	select {
	case <-copying:
	case err := <-restored:
		t.Fatalf("no copy was seen: %v", err)
	}
	g.do(m, "SET", "meanwhile", "v")
	release()
	must(t, <-restored)
	if got := get(t, m, "meanwhile"); got != "" {
		t.Errorf("what came before the replacement is still there: %q", got)
	}
}

func TestABadBackupChangesNothing(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	m := g.members[0]
	g.do(m, "SET", "x", "before")
	file, _ := backupOf(t, m)
	g.do(m, "SET", "x", "now")
	other := form(t, 1, renewing)
	foreign, _ := backupOf(t, other.members[0])

	untouched := func(what string, err error, codes ...string) {
		t.Helper()
		var e *fault.Error
		if !errors.As(err, &e) || !strings.Contains(strings.Join(codes, " "), e.Code) {
			t.Errorf("%s: %v, want a refusal with %v", what, err, codes)
		}
		if got := get(t, m, "x"); got != "now" {
			t.Fatalf("%s has changed the state: %q", what, got)
		}
		if left, _ := filepath.Glob(filepath.Join(m.opt.Dir, folder.Table, staging.Pattern)); len(left) > 0 {
			t.Errorf("%s has left %v", what, left)
		}
	}
	restore := func(b []byte, o RestoreOptions) error {
		_, err := m.Restore(t.Context(), bytes.NewReader(b), o)
		return err
	}
	untouched("nothing", restore(nil, RestoreOptions{}), fault.NotBackup)
	untouched("a text", restore([]byte(strings.Repeat("hello ", 100)), RestoreOptions{}), fault.NotBackup)
	step := len(file)/40 + 1
	for at := 20; at < len(file); at += step {
		untouched("half a file", restore(file[:at], RestoreOptions{}), fault.Damaged)
		bad := bytes.Clone(file)
		bad[at] ^= 0x10
		untouched("a turned bit", restore(bad, RestoreOptions{Foreign: true}), fault.Damaged)
	}
	untouched("a foreign backup", restore(foreign, RestoreOptions{}), fault.WrongCluster)
	if err := restore(foreign, RestoreOptions{Foreign: true}); err != nil {
		t.Errorf("a foreign backup that is meant: %v", err)
	}
	if got := get(t, m, "x"); got != "" {
		t.Errorf("after the foreign backup: %q", got)
	}
	if _, _, err := restoreNew(t, g, file[:len(file)-1]); err == nil {
		t.Error("a new group was made of half a file")
	}
	if _, _, err := RestoreNew(t.Context(), g.options(m.opt.Dir), nil); err == nil {
		t.Error("a member's folder was taken for an empty one")
	} else {
		wantCode(t, err, fault.Formed)
	}
}

// TestABackupOfOtherRowsThanItSaysIsRefused: every checksum is right, the rows are
// not what the manifest speaks of.
func TestABackupOfOtherRowsThanItSaysIsRefused(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	m := g.members[0]
	g.do(m, "SET", "x", "now")
	b, err := m.startBackup(t.Context(), BackupOptions{})
	must(t, err)
	defer b.stream.Close()
	b.manifest.StateHash = strings.Repeat("1", 32)
	var file bytes.Buffer
	must(t, m.writeBackup(&file, b))
	_, err = m.Restore(t.Context(), &file, RestoreOptions{})
	wantCode(t, err, fault.Damaged)
}

func TestOneRestoreAtATime(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	g.members[0].restoring.Lock()
	_, err := g.members[0].Restore(t.Context(), strings.NewReader(""), RestoreOptions{})
	wantCode(t, err, fault.Busy)
}

func TestABackupWithoutAMajorityMustBeMeant(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { renewing(o); o.Timing.Propose = 300 * time.Millisecond })
	g.do(g.members[0], "SET", "x", "1")
	g.converge()
	l := g.leader()
	left := g.members[l]
	g.kill((l + 1) % 3)
	g.kill((l + 2) % 3)
	g.wait("the leader to step down", func() bool { return !left.IsLeader() })
	_, _, err := NewAdmin(left.opt.Dir).Backup(t.Context(), io.Discard, BackupOptions{Rate: -1})
	wantCode(t, err, fault.NoLeader)
	if !strings.Contains(err.Error(), "--stale") {
		t.Errorf("who wants it all the same is not told how: %v", err)
	}
	var file bytes.Buffer
	_, err = left.Backup(t.Context(), &file, BackupOptions{Rate: -1, Stale: true})
	must(t, err)
	_, n, err := restoreNew(t, g, file.Bytes())
	must(t, err)
	if got := get(t, n, "x"); got != "1" {
		t.Errorf("the stale backup has %q", got)
	}
}

// killer ends a member when it is first written to.
type killer struct{ kill func() }

func (k killer) Write(p []byte) (int, error) {
	k.kill()
	return len(p), nil
}

// An operator who is told of damage would distrust the node's disk.
func TestANodeThatEndsDuringABackupIsNotTakenForDamaged(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	m := g.members[0]
	g.do(m, "SET", "x", strings.Repeat("x", 2*backupBurst))
	_, _, err := NewAdmin(m.opt.Dir).Backup(t.Context(), killer{sync.OnceFunc(func() { g.kill(0) })}, BackupOptions{Rate: 1000})
	wantCode(t, err, fault.Unreachable)
}

func TestAMemberWithoutStateGivesNoBackup(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	dir := filepath.Join(t.TempDir(), "new")
	_, err := Join(t.Context(), g.newcomer(dir), g.members[0].Cluster(), g.token)
	must(t, err)
	g.kill(0)
	_, err = g.start(dir).Backup(t.Context(), io.Discard, BackupOptions{Stale: true})
	wantCode(t, err, fault.NoLeader)
}
