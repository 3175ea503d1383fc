package node

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/stopped"
)

// recoverAlone recovers the member of a folder.
func (g *group) recoverAlone(dir string, keep ...string) (Recovered, error) {
	o := g.options(dir)
	o.Cluster = ""
	return Recover(g.t.Context(), o, keep, dir+".saved")
}

func TestOneOfThreeIsLeftAndGoesOn(t *testing.T) {
	t.Parallel()
	g := form(t, 3, renewing)
	for i, m := range g.members {
		g.do(m, "SET", "by"+strconv.Itoa(i), "kept")
	}
	g.members[1].checkpoint() // so that some of it is in the table and some in the log
	g.do(g.members[1], "SET", "late", "kept")
	g.converge()
	dirs := make([]string, 3)
	ids := make([]string, 3)
	before := g.members[1].epoch()
	for i, m := range g.members {
		dirs[i], ids[i] = m.opt.Dir, m.NodeID()
		g.kill(i)
	}

	r, err := g.recoverAlone(dirs[1])
	must(t, err)
	if len(r.Kept) != 1 || len(r.Dropped) != 2 || r.Kept[0].ID != ids[1] || r.NodeID != ids[1] {
		t.Errorf("it says %+v", r)
	}
	if _, err := folder.Inspect(r.Saved); err != nil {
		t.Errorf("the copy of the data is none: %v", err)
	}
	g.restart(1, dirs[1])
	m := g.members[1]
	waitReady(t, m)
	for _, key := range []string{"by0", "by1", "by2", "late"} {
		if got := get(t, m, key); got != "kept" {
			t.Errorf("%s is %q", key, got)
		}
	}
	if now := m.epoch(); now == before || now != r.Epoch {
		t.Errorf("the epoch is %q, it was %q, %q was announced", now, before, r.Epoch)
	}
	g.do(m, "SET", "new", "1")

	// The others come back after all: they are no members any more.
	back := g.start(dirs[0])
	g.wait("the lost member to learn that it is out", func() bool { return back.role() == "removed" })

	// Their machines serve again once they are reset.
	old, err := stopped.Reset(dirs[2])
	must(t, err)
	if old.NodeID != ids[2] {
		t.Errorf("reset says it was %s", old.NodeID)
	}
	token, err := m.CreateToken(t.Context(), 0, 0)
	must(t, err)
	joined, err := Join(t.Context(), g.options(dirs[2]), m.Cluster(), token)
	must(t, err)
	if joined.NodeID == ids[2] {
		t.Error("it joined under its old id")
	}
	g.restart(2, dirs[2])
	g.waitVoters(2)
	must(t, g.members[2].ReadIndex(t.Context()))
	if got := get(t, g.members[2], "new"); got != "1" {
		t.Errorf("the new member reads %q", got)
	}
	g.converge()
}

func TestAKeptMemberTakesTheRecoveredState(t *testing.T) {
	t.Parallel()
	g := form(t, 3, renewing)
	g.do(g.members[0], "SET", "x", "common")
	g.converge()
	l := g.leader()
	behind, ahead, lost := (l+1)%3, l, (l+2)%3
	dirs := map[int]string{behind: g.members[behind].opt.Dir, ahead: g.members[ahead].opt.Dir}
	aheadID := g.members[ahead].NodeID()
	g.kill(behind)
	// What follows, the member that will be recovered never hears of.
	for range 20 {
		g.do(g.members[ahead], "SET", "x", "only the others have this")
	}
	g.kill(lost)
	g.kill(ahead)

	r, err := g.recoverAlone(dirs[behind], aheadID[:8])
	must(t, err)
	if len(r.Kept) != 2 || len(r.Dropped) != 1 {
		t.Errorf("it says %+v", r)
	}
	g.restart(behind, dirs[behind])
	waitReady(t, g.members[behind])
	g.do(g.members[behind], "SET", "y", "new")
	g.restart(ahead, dirs[ahead])
	g.waitVoters(2)
	must(t, g.members[ahead].ReadIndex(t.Context()))
	for _, m := range []*Node{g.members[ahead], g.members[behind]} {
		if x, y := get(t, m, "x"), get(t, m, "y"); x != "common" || y != "new" {
			t.Errorf("member %s reads x %q, y %q", m.opt.Name, x, y)
		}
	}
	g.converge()
	g.do(g.members[ahead], "INCR", "n")
	g.converge()
}

func TestWrongUseOfRecoverChangesNothing(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	m := g.members[0]
	dir := m.opt.Dir
	g.do(m, "SET", "x", "1")
	before := m.epoch()

	_, err := g.recoverAlone(dir)
	wantCode(t, err, fault.Locked)
	_, err = stopped.Reset(dir)
	wantCode(t, err, fault.Locked)
	g.kill(0)
	_, err = g.recoverAlone(dir, "no-such-member")
	wantCode(t, err, fault.NotMember)
	must(t, os.Mkdir(dir+".saved", 0o700)) // as the attempt before has left no copy
	_, err = g.recoverAlone(dir)
	wantCode(t, err, fault.Exists)
	_, err = g.recoverAlone(filepath.Join(t.TempDir(), "empty"))
	wantCode(t, err, fault.NotFormed)
	_, err = stopped.Reset(filepath.Join(t.TempDir(), "empty"))
	wantCode(t, err, fault.NotFormed)

	g.restart(0, dir)
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "x"); got != "1" || g.members[0].epoch() != before {
		t.Errorf("x is %q, the epoch %q, it was %q", got, g.members[0].epoch(), before)
	}
}

// In an election the later term of a log counts, however long the other one is.
func TestAKeptMemberWhoHasSeenLaterLeadersDoesNotUndoARecovery(t *testing.T) {
	t.Parallel()
	g := form(t, 3, renewing)
	g.converge()
	chosen, kept := g.members[0], g.members[1]
	g.kill(0)
	for kept.raft.CurrentTerm() < chosen.raft.CurrentTerm()+5 {
		must(t, kept.TransferLeader(t.Context(), ""))
	}
	g.do(kept, "SET", "x", "lost")
	g.kill(1)
	g.kill(2)
	_, err := g.recoverAlone(chosen.opt.Dir, kept.NodeID())
	must(t, err)
	g.restart(0, chosen.opt.Dir)
	g.do(g.members[0], "SET", "x", "acknowledged")
	g.restart(1, kept.opt.Dir)
	g.members[1].stand() // its time is up first
	g.members = g.members[:2]
	g.allHave("acknowledged")
}

// It may have the mark, and not the entry that takes it out. Its group would refuse its only member.
func TestAMemberThatKnowsOfItsRemovalIsNotRecovered(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	m := g.members[0]
	must(t, m.write(t.Context(), m.mark(removedKey, m.NodeID())))
	g.kill(0)
	_, err := g.recoverAlone(m.opt.Dir)
	wantCode(t, err, fault.Removed)
}

// TestRecoveringIsInterrupted: an attempt that was interrupted at its worst place, with
// the table written and the log still there, is no harm.
func TestRecoveringIsInterrupted(t *testing.T) {
	t.Parallel()
	g := form(t, 3, renewing)
	g.fill(g.members[0], 10)
	g.converge()
	dir, first := g.members[0].opt.Dir, ""
	for i := range g.members {
		g.kill(i)
	}
	before := filepath.Join(t.TempDir(), "before")
	must(t, folder.Copy(t.Context(), dir, before))
	r, err := g.recoverAlone(dir)
	must(t, err)
	first = r.Epoch
	// The table of afterwards with the log of before.
	must(t, os.RemoveAll(filepath.Join(dir, folder.Log)))
	must(t, folder.Copy(t.Context(), filepath.Join(before, folder.Log), filepath.Join(dir, folder.Log)))
	g.restart(0, dir)
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "filled"); got != "10" || g.members[0].epoch() != first {
		t.Errorf("it reads %q in epoch %q, not 10 in %q", got, g.members[0].epoch(), first)
	}
	g.do(g.members[0], "INCR", "filled")
}

// TestTheCopyOfBeforeMayBeInTheFolder: it holds neither itself nor what was put
// aside before, and there is none if it was not finished.
func TestTheCopyOfBeforeMayBeInTheFolder(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	dir := g.members[0].opt.Dir
	g.do(g.members[0], "SET", "x", "1")
	g.kill(0)
	before := filepath.Join(folder.Backups(dir), "before")
	must(t, os.MkdirAll(before, 0o700))
	o := g.options(dir)
	o.Cluster = ""

	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := Recover(interrupted, o, nil, filepath.Join(dir, "copy"))
	if !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted recovery says %v", err)
	}
	for _, save := range []string{filepath.Join(dir, "copy"), filepath.Join(folder.Backups(dir), "copy")} {
		if _, err := os.Lstat(save); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("there is a copy at %s already: %v", save, err)
		}
		_, err := Recover(t.Context(), o, nil, save)
		must(t, err)
		if _, err := folder.Inspect(save); err != nil {
			t.Errorf("the copy of the data is none: %v", err)
		}
		for _, name := range []string{"copy", "backups"} {
			if _, err := os.Lstat(filepath.Join(save, name)); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s is in the copy at %s: %v", name, save, err)
			}
		}
		must(t, os.RemoveAll(save))
	}
	g.restart(0, dir)
	waitReady(t, g.members[0])
	if got := get(t, g.members[0], "x"); got != "1" {
		t.Errorf("x is %q", got)
	}
}

func TestAResetFolderKeepsWhatIsNotTheMembers(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	dir := g.members[0].opt.Dir
	g.kill(0)
	must(t, os.MkdirAll(filepath.Join(dir, "backups"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "backups", "b"), []byte("b"), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, folder.IdentityFile), []byte("{broken"), 0o600))
	_, err := stopped.Reset(dir)
	must(t, err)
	if _, err := os.Stat(filepath.Join(dir, "backups", "b")); err != nil {
		t.Errorf("a backup is gone: %v", err)
	}
	entries, err := os.ReadDir(dir)
	must(t, err)
	for _, e := range entries {
		if !strings.Contains("backups "+folder.LockFile, e.Name()) && !folder.IsEmptyPlace(dir, e.Name()) {
			t.Errorf("%s is still there", e.Name())
		}
	}
	_, err = Init(t.Context(), g.options(dir))
	must(t, err)
}

// What was wrong with the state that the folder had says nothing of the next one.
func TestAResetFolderIsInQuarantineNoMore(t *testing.T) {
	dir := t.TempDir()
	must(t, folder.Identity{State: folder.StateMember, NodeID: uuid.NewString()}.Write(dir))
	must(t, os.WriteFile(filepath.Join(dir, folder.QuarantineFile), []byte(`{"reason":"it differed"}`), 0o600))
	_, err := stopped.Reset(dir)
	must(t, err)
	if _, err := os.Stat(filepath.Join(dir, folder.QuarantineFile)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("who joins here is in quarantine: %v", err)
	}
}
