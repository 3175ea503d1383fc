package node

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
)

// fakeDisks are the members' disks, each as large and as full as a test wants.
type fakeDisks struct {
	mu   sync.Mutex
	free map[string]uint64 // by name of the data folder
}

const fakeTotal = 100 << 30

func (d *fakeDisks) set(m *Node, free uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.free[filepath.Base(m.opt.Dir)] = free
}

func (d *fakeDisks) of(path string) folder.Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	for name, free := range d.free {
		if strings.HasSuffix(path, "/"+name) || strings.Contains(path, "/"+name+"/") {
			return folder.Disk{Total: fakeTotal, Free: free}
		}
	}
	return folder.Disk{Total: fakeTotal, Free: fakeTotal / 2}
}

func formOnDisks(t *testing.T) (*group, *fakeDisks) {
	d := &fakeDisks{free: map[string]uint64{}}
	g := form(t, 3, func(o *Options) {
		o.disk = d.of
		o.Limits.DiskFree = 10 << 30
		o.Timing.Forgive, o.Timing.Calm = 300*time.Millisecond, 50*time.Millisecond
	})
	return g, d
}

// alarmed waits until all members know of so many alarms.
func (g *group) alarmed(n int) {
	g.t.Helper()
	g.wait("everybody to know of the alarms", func() bool {
		for _, m := range g.members {
			if m != nil && len(m.Alarms()) != n {
				return false
			}
		}
		return true
	})
}

// The disk of one member fills up. The whole group takes nothing more, over a
// change of leader too, but lets people remove things, and it goes on by itself
// once there is room, not a moment before there is some to spare.
func TestAFullDiskMakesTheGroupTakeOnlyWhatMakesRoom(t *testing.T) {
	t.Parallel()
	g, disks := formOnDisks(t)
	full := g.members[g.follower()]
	g.do(full, "SET", "x", "1")
	disks.set(full, 9<<30)
	g.alarmed(1)
	for _, m := range g.members {
		a := m.Alarms()[0]
		if a.Member != full.NodeID() || !strings.Contains(a.Reason, "9.0 GB left") && !strings.Contains(a.Reason, "9 GB left") || a.Since.IsZero() {
			t.Errorf("the alarm is %+v", a)
		}
		if _, err := try(t.Context(), m, "SET", "y", "1"); !errors.Is(err, command.ErrNoSpace) {
			t.Errorf("a write is answered %v", err)
		}
		g.do(m, "HSET", "system:learners", "nobody", "1") // what the group writes for itself
		g.do(m, "HDEL", "system:learners", "nobody")
	}
	// Of one call, what makes room is carried out; of one request, all or nothing.
	set, del := command.New("SET", "y", "1"), command.New("DEL", "x")
	results := full.Propose(t.Context(), []command.Request{
		{Commands: []command.Args{set}}, {Commands: []command.Args{del, set}}, {Commands: []command.Args{del}},
	})
	if !errors.Is(results[0].Err, command.ErrNoSpace) || !errors.Is(results[1].Err, command.ErrNoSpace) || results[2].Err != nil || results[2].Replies[0].Int != 1 {
		t.Errorf("a write, one with a removal, and a removal are answered %+v", results)
	}
	if got := get(t, full, "x") + get(t, full, "y"); got != "" {
		t.Errorf("there is %q", got)
	}
	must(t, full.ReadIndex(t.Context()))
	if s := full.Status(t.Context()); len(s.Alarms) != 1 || memberIn(s, full.NodeID()).Alarm == "" {
		t.Errorf("status tells %+v", s.Alarms)
	}

	must(t, ask(t, full, DoTransfer, full.NodeID()))
	g.wait("the full one to lead", full.IsLeader)
	if _, err := try(t.Context(), full, "SET", "y", "1"); !errors.Is(err, command.ErrNoSpace) {
		t.Errorf("with another leader a write is answered %v", err)
	}

	disks.set(full, 14<<30) // enough, but with nothing to spare
	for range 3 {
		full.watchRoom(t.Context())
	}
	g.alarmed(1)
	disks.set(full, 20<<30)
	g.alarmed(0)
	g.do(full, "SET", "y", "1")
	g.converge()
}

// A member with a full disk dies: the group goes on without it, as it would
// without any other. When it comes back it says again that it is full.
func TestTheAlarmOfADeadMemberEnds(t *testing.T) {
	t.Parallel()
	g, disks := formOnDisks(t)
	f := g.follower()
	dir := g.members[f].opt.Dir
	disks.set(g.members[f], 1<<30)
	g.alarmed(1)
	g.kill(f)
	g.alarmed(0)
	g.do(g.members[g.leader()], "SET", "x", "1")
	g.restart(f, dir)
	g.alarmed(1)
}

// A member with a full disk is removed: that is what an operator may do who
// cannot make room there.
func TestTheAlarmOfARemovedMemberEnds(t *testing.T) {
	t.Parallel()
	g, disks := formOnDisks(t)
	f := g.follower()
	leader := g.members[g.leader()]
	disks.set(g.members[f], 1<<30)
	g.alarmed(1)
	must(t, leader.Remove(t.Context(), g.members[f].NodeID(), true))
	g.members[f] = nil // it runs on, and hears nothing any more
	g.alarmed(0)
	g.do(leader, "SET", "x", "1")
}

// The table outgrows its quota; removing rows, and a checkpoint that makes
// their pages free, end it.
func TestTheQuotaOfTheTable(t *testing.T) {
	t.Parallel()
	g := form(t, 1, func(o *Options) {
		o.Limits.TableQuota, o.Limits.DiskFree = 4<<20, -1
		o.Timing.Calm = 50 * time.Millisecond
	})
	m := g.members[0]
	value := strings.Repeat("x", 1<<20)
	refused := false
	for i := 0; i < 100 && !refused; i++ {
		_, err := try(t.Context(), m, "SET", "large"+string(rune('a'+i)), value)
		refused = errors.Is(err, command.ErrNoSpace)
		m.watchRoom(t.Context())
	}
	if !refused || !strings.Contains(m.Alarms()[0].Reason, "its quota is 4 MB") {
		t.Fatalf("refused %v, alarms %v", refused, m.Alarms())
	}
	for i := range 100 {
		g.do(m, "DEL", "large"+string(rune('a'+i)))
	}
	g.wait("the pages to be free", func() bool {
		m.checkpoint()
		return len(m.Alarms()) == 0
	})
	g.do(m, "SET", "small", "x")
}

// What is too little: by hand, by share, with free pages of the table, with
// several disks.
func TestHowMuchRoomIsTooLittle(t *testing.T) {
	t.Parallel()
	const mb, gb = 1 << 20, 1 << 30
	disk := func(total, free uint64) usage {
		return usage{disks: []diskUse{{Disk: folder.Disk{Total: total, Free: free}, path: "data", hasTable: true}}}
	}
	pages := disk(100*gb, gb)
	pages.reusable = 2 * gb
	noLog := disk(100*gb, 400*mb) // the log cannot use the table's pages
	noLog.reusable = 50 * gb
	own := disk(10*gb, gb+700*mb) // the log has still to grow to what is kept of it
	own.disks[0].coming = 768 * mb
	two := disk(100*gb, 50*gb)
	two.disks = append(two.disks, diskUse{Disk: folder.Disk{Total: gb, Free: 50 * mb}, path: "log"})
	for _, c := range []struct {
		name   string
		limits Limits
		u      usage
		raised bool
		low    bool
	}{
		{"a large disk", Limits{}, disk(100*gb, 3*gb), false, false},
		{"a large disk, nearly full", Limits{}, disk(100*gb, 2*gb-1), false, true},
		{"a large disk with hardly more", Limits{}, disk(100*gb, 2*gb+900*mb), true, true},
		{"a large disk with more", Limits{}, disk(100*gb, 3*gb), true, false},
		{"a small disk", Limits{}, disk(256*mb, 30*mb), false, false},
		{"a small disk, nearly full", Limits{}, disk(256*mb, 20*mb), false, true},
		{"by hand", Limits{DiskFree: 10 * gb}, disk(100*gb, 9*gb), false, true},
		{"whatever", Limits{DiskFree: -1}, disk(100*gb, 0), false, false},
		{"free pages of the table", Limits{}, pages, false, false},
		{"free pages alone", Limits{}, noLog, false, true},
		{"free pages alone, still", Limits{}, noLog, true, true},
		{"what the member itself takes", Limits{}, own, false, true},
		{"another disk for the log", Limits{}, two, false, true},
		{"a system that does not tell", Limits{}, disk(0, 0), false, false},
		{"within the quota", Limits{TableQuota: gb}, usage{table: gb}, false, false},
		{"beyond the quota", Limits{TableQuota: gb}, usage{table: gb + 1}, false, true},
		{"hardly below the quota", Limits{TableQuota: gb}, usage{table: gb - 10*mb}, true, true},
		{"below the quota", Limits{TableQuota: gb}, usage{table: 900 * mb}, true, false},
	} {
		if reason := c.limits.judge(c.u, c.raised); (reason != "") != c.low {
			t.Errorf("%s: %q", c.name, reason)
		}
	}
}

// Who can end an alarm by removing data is not told to buy a disk, and who cannot is.
func TestAnAlarmSaysIfRemovingDataIsInVain(t *testing.T) {
	t.Parallel()
	const mb = 1 << 20
	u := usage{table: 500 * mb, disks: []diskUse{{Disk: folder.Disk{Total: 1000 * mb, Free: 50 * mb}, path: "data", hasTable: true}}}
	const vain = "no removing of data makes enough room"
	if reason := (Limits{}).judge(u, false); reason == "" || strings.Contains(reason, vain) {
		t.Errorf("with 500 MB of data: %q", reason)
	}
	u.table = 50 * mb
	if reason := (Limits{}).judge(u, false); !strings.Contains(reason, vain) {
		t.Errorf("with 50 MB of data: %q", reason)
	}
}

// An unlisted table grows with each time that it makes holes: it is asked late, but
// before there is an alarm, and for as long as there is one.
func TestWhenFreePagesAreGivenBack(t *testing.T) {
	t.Parallel()
	const need = 100 << 20
	for _, c := range []struct {
		free, reusable   uint64 // hundredths of need
		listed, unlisted bool
	}{
		{free: 300, reusable: 1000},
		{free: 200, reusable: 1000, listed: true},
		{free: 45, reusable: 1000, listed: true, unlisted: true},
		{free: 110, reusable: 60, listed: true, unlisted: true},
		{free: 45, reusable: 10},
	} {
		d := diskUse{Disk: folder.Disk{Total: 10 * need, Free: c.free * need / 100}, hasTable: true}
		for unlisted, want := range map[bool]bool{false: c.listed, true: c.unlisted} {
			if got := (usage{reusable: c.reusable * need / 100, back: c.reusable * need / 100, unlisted: unlisted}).wantsBack(d, need); got != want {
				t.Errorf("%+v, unlisted %v: %v", c, unlisted, got)
			}
		}
	}
}

// A member whose folder is yet to be made knows the disk that it will be on: the first
// file of its log must fit there.
func TestTheDiskOfAFolderThatIsNotThere(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if above, below := folder.DiskOf(dir), folder.DiskOf(filepath.Join(dir, "new", "folder")); above.Total == 0 || below.Total != above.Total || below.Device != above.Device {
		t.Errorf("it is %+v, that of the folder above %+v", below, above)
	}
}

// What a member keeps fits its disk and its memory, and what somebody has set
// stays.
func TestTheBudgetOfAMachine(t *testing.T) {
	t.Parallel()
	const mb = 1 << 20
	const memory = 4 << 30
	small := Limits{}.budget(256*mb, memory).withDefaults()
	if small.LogBytes != 32*mb || small.OverlayBytes != 4*mb || small.SegmentBytes != 4*mb {
		t.Errorf("on 256 MB: %+v", small)
	}
	if uint64(3*small.SegmentBytes)+uint64(small.OverlayBytes) > small.need(256*mb) {
		t.Errorf("less is to be free (%d) than a checkpoint and the log may take", small.need(256*mb))
	}
	large, unknown := Limits{}.budget(1<<40, memory).withDefaults(), Limits{}.budget(0, 0).withDefaults()
	if large != unknown {
		t.Errorf("a large disk gives %+v, the defaults are %+v", large, unknown)
	}
	if set := (Limits{LogBytes: 5, OverlayBytes: 6}).budget(256*mb, memory); set.LogBytes != 5 || set.OverlayBytes != 6 {
		t.Errorf("what was set became %+v", set)
	}
	for memory, rows := range map[uint64]int64{1 << 30: 64 * mb, 8 << 30: 128 * mb, 64 << 30: 256 * mb} {
		if l := (Limits{}).budget(1<<40, memory).withDefaults(); l.OverlayBytes != rows || l.OverlayHard != min(4*rows, 512*mb) {
			t.Errorf("with %d GB of memory, %d MB of rows wait for a checkpoint, %d at most", memory>>30, l.OverlayBytes>>20, l.OverlayHard>>20)
		}
	}
}

// A folder that was moved with `cp --sparse=always` has a ballast that takes nothing.
func TestAHollowBallastIsMadeAnew(t *testing.T) {
	t.Parallel()
	const size = 3 << 20
	g := form(t, 1, func(o *Options) { o.Limits.Ballast = size })
	m := g.members[0]
	path := filepath.Join(m.opt.Dir, folder.BallastFile)
	g.wait("the ballast", func() bool { return m.ballast() == size })
	must(t, errors.Join(m.Close(t.Context()), os.Truncate(path, 0), os.Truncate(path, size)))
	g.restart(0, m.opt.Dir)
	g.waitTakes(path, size)
}

// waitTakes waits until a file takes so many bytes of its disk, which ZFS tells some seconds late.
func (g *group) waitTakes(path string, size int64) {
	g.t.Helper()
	g.wait(path+" to take room", func() bool {
		info, err := os.Stat(path)
		return err == nil && storage.TakenBy(info) >= size
	})
}

// The ballast is made where there is room, really takes some, is not made anew
// before there is room again, and never on a disk that is short of it.
func TestTheBallast(t *testing.T) {
	t.Parallel()
	disks := &fakeDisks{free: map[string]uint64{}}
	g := form(t, 1, func(o *Options) {
		o.disk = disks.of
		o.Limits.DiskFree, o.Limits.Ballast, o.Limits.OverlayBytes = 1<<30, 3<<20, 64<<20
	})
	m := g.members[0]
	path := filepath.Join(m.opt.Dir, folder.BallastFile)
	g.wait("the ballast", func() bool { return m.ballast() == 3<<20 })
	g.waitTakes(path, 3<<20)
	disks.set(m, 2<<30)      // not enough for it
	m.watchRoom(t.Context()) // after one that saw the disk before
	must(t, os.Remove(path))
	for range 3 {
		m.watchRoom(t.Context())
	}
	if m.ballast() != 0 {
		t.Error("it was made on a disk that is short of room")
	}
	disks.set(m, 3<<30)
	g.wait("the ballast again", func() bool { return m.ballast() == 3<<20 })

	// Another program takes the whole disk. The ballast goes, and what would find no room waits.
	disks.set(m, 0)
	g.wait("the ballast to be given up", func() bool { return m.ballast() == 0 })
	g.do(m, "DEL", "something")
	before, _ := m.db.Checkpointed()
	m.checkpoint()
	if now, _ := m.db.Checkpointed(); now.Index != before.Index || m.Applied() == before.Index {
		t.Errorf("a checkpoint of %d was written to a full disk, after that of %d", now.Index, before.Index)
	}
	disks.set(m, 3<<30)
	m.checkpoint()
	if now, _ := m.db.Checkpointed(); now.Index == before.Index {
		t.Error("there is no checkpoint although there is room again")
	}
}

func memberIn(s Status, id string) Member {
	for _, m := range s.Members {
		if m.ID == id {
			return m
		}
	}
	return Member{}
}

// The data folder is on what the system's disk has left, and the table on a disk that was bought for it.
func TestAMemberGoesByTheDisksOfItsLogAndItsTable(t *testing.T) {
	t.Parallel()
	const mb = 1 << 20
	const system, table, log, elsewhere = 1, 2, 3, 4
	logDisk := folder.Disk{Total: 512 * mb, Free: 400 * mb, Device: log}
	g := form(t, 1, func(o *Options) {
		o.Limits = Limits{}
		o.disk = func(path string) folder.Disk {
			switch below, _ := filepath.Rel(o.Dir, path); {
			case strings.HasPrefix(below, folder.Table):
				return folder.Disk{Total: fakeTotal, Free: fakeTotal, Device: table}
			case below == folder.Log:
				return logDisk
			}
			return folder.Disk{Total: 8 * mb, Free: 7 * mb, Device: system}
		}
	})
	m := g.members[0]
	if kept := m.opt.Limits.LogBytes; kept != 64*mb {
		t.Errorf("it keeps %d MB of log on a disk of 512", kept/mb)
	}
	if status, err := NewAdmin(m.opt.Dir).Status(t.Context()); err != nil || status.Disk.Total != logDisk.Total {
		t.Errorf("its status tells of %+v, not of the fullest disk (%v)", status.Disk, err)
	}
	g.do(m, "SET", "large", strings.Repeat("v", 10*mb))
	file, _ := backupOf(t, m)
	_, err := m.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	must(t, err)

	for device, fits := range map[uint64]bool{system: false, table: true, elsewhere: true} {
		_, _, err := NewAdmin(m.opt.Dir).Backup(t.Context(), io.Discard, BackupOptions{Rate: -1, Onto: device})
		if fits {
			must(t, err)
		} else {
			wantCode(t, err, fault.NoSpace)
		}
	}
}
