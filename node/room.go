package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/storage"
)

// Every member watches how much room it has left: on the file systems of its
// data folder, and below the quota of its table. What it finds goes to the
// leader, who makes it known to the group: see alarm.go.

const (
	// roomShare and roomMost are how much of a file system must be free where
	// nobody has said otherwise: a tenth, but 2 GB at most.
	roomShare = 10
	roomMost  = 2 << 30
	// roomFloor is the part of it that must be free beside the free pages of
	// the table: log and journal cannot use those. It is no more when an alarm is
	// to end: removing rows makes pages free, the file stays as large.
	roomFloor = 4
	// An alarm ends when so many hundredths are free, or no more than those of
	// the quota are used, so that it does not come and go.
	roomOver   = 150
	quotaBelow = 90
	// roomEarly is the same for free pages of the table to be given back, and for the log to be
	// cut whoever needs it.
	roomEarly = 250
	// roomFiles is how many more files a file system must be able to have; a tenth of all, if that is less.
	// Whoever takes them is somebody else: a member makes a few at a time.
	roomFiles = 256
	// checkpointFiles is what a checkpoint and the log may make before the next look.
	checkpointFiles = 4
)

// need is how many bytes of a file system of a size must be free.
func (l Limits) need(total uint64) uint64 {
	if l.DiskFree > 0 {
		return uint64(l.DiskFree)
	}
	return min(total/roomShare, roomMost)
}

// usage is what a member has used and left, in bytes.
type usage struct {
	disks    []diskUse
	table    uint64 // used for rows, in the file and in memory
	reusable uint64 // taken by free pages of the table's file
	back     uint64 // that the table can give back to its disk
	unlisted bool   // see storage.Stats
}

type diskUse struct {
	folder.Disk
	path     string
	coming   uint64 // bytes that log and journal may yet take
	rows     uint64 // that wait in memory to be written here
	hasTable bool   // the table can grow into its free pages here
}

// of gives the use of one of its disks.
func (u usage) of(disk folder.Disk) diskUse {
	return u.disks[max(slices.IndexFunc(u.disks, func(d diskUse) bool { return d.Device == disk.Device }), 0)]
}

// fullestDisk is the one that status and metrics tell of.
func (o *Options) fullestDisk() folder.Disk { return folder.Fullest(o.disk, o.Dir) }

// smallestDisk is the size in bytes of the log's disk or the table's, whichever is less; 0: not known.
func (o *Options) smallestDisk() uint64 {
	return min(o.disk(filepath.Join(o.Dir, folder.Log)).Total, o.disk(filepath.Join(o.Dir, folder.Table)).Total)
}

// judge says what is too little; "" if there is enough. raised: there was too
// little before, so it takes more to be enough.
func (l Limits) judge(u usage, raised bool) string {
	if l.DiskFree < 0 {
		u.disks = nil
	}
	for _, d := range u.disks {
		if d.Total == 0 {
			continue // this system does not tell
		}
		need := l.need(d.Total)
		wanted := need
		if raised {
			wanted = need / 100 * roomOver
		}
		if d.lacksFiles(raised) {
			return fmt.Sprintf("the disk of %s can have %d more files: it has run out of inodes; remove other files", d.path, d.FreeFiles)
		}
		if u.enough(d, need, wanted) {
			continue
		}
		reason := fmt.Sprintf("the disk of %s has %s left; %s is to be free, and %s more for what is yet to be written",
			d.path, folder.SizeText(d.Free), folder.SizeText(need), folder.SizeText(d.coming+d.rows))
		if !d.hasTable || d.Free+u.reusable+u.table < need/100*roomOver+d.coming+d.rows {
			reason += "; no removing of data makes enough room: remove other files, or make the disk larger"
		}
		return reason
	}
	quota := uint64(max(l.TableQuota, 0))
	most := quota
	if raised {
		most = quota / 100 * quotaBelow
	}
	if quota > 0 && u.table > most {
		return fmt.Sprintf("the table holds %s, its quota is %s", folder.SizeText(u.table), folder.SizeText(quota))
	}
	return ""
}

func (d diskUse) lacksFiles(raised bool) bool {
	wanted := min(d.Files/roomShare, roomFiles)
	if raised {
		wanted = wanted * roomOver / 100
	}
	return d.FreeFiles < wanted
}

// enough says whether a disk has as much room as is wanted.
func (u usage) enough(d diskUse, need, wanted uint64) bool {
	free := d.Free - min(d.Free, d.coming)
	room := free
	if d.hasTable {
		room += u.reusable / 2 // not every gap is large enough for what comes
		room -= min(room, d.rows)
	}
	return room >= wanted && free >= need/roomFloor
}

// tableUse is what a table has used, in bytes.
type tableUse struct {
	rows     uint64 // in its file
	reusable uint64 // taken by free pages of it
	waiting  uint64 // in memory, to be written
	passing  uint64 // taken by files that will not stay
}

// usage looks at the disks and at the table. For an alarm to end, the most that
// may wait in memory must fit too: else it would come and go with checkpoints.
func (n *Node) usage(raised bool) usage {
	st := n.db.Stats()
	t := tableUse{rows: uint64(st.FileBytes - st.FreeBytes()), reusable: uint64(st.ReusableBytes())}
	t.waiting = max(uint64(st.OverlayBytes), uint64(n.opt.Limits.OverlayBytes))
	if raised {
		t.waiting = max(t.waiting, uint64(n.opt.Limits.OverlayHard))
	}
	t.passing = uint64(n.db.Passing()) // before the disk is asked: what goes in between would be missing in both
	u := n.opt.usage(t)
	u.table += uint64(st.OverlayBytes)
	u.back, u.unlisted = uint64(st.ToGiveBack), st.Unlisted
	return u
}

// usage looks at the disks of a data folder.
func (o *Options) usage(t tableUse) usage {
	u := usage{reusable: t.reusable, table: t.rows}
	paths := []string{filepath.Clean(o.Dir), filepath.Join(o.Dir, folder.Table), filepath.Join(o.Dir, folder.Log)}
	tableDisk, logDisk := o.disk(paths[1]), o.disk(paths[2])
	for i, d := range []folder.Disk{o.disk(paths[0]), tableDisk, logDisk} {
		if len(u.disks) > 0 && d.Device == u.disks[0].Device {
			continue // on the same one as the data folder, as is usual
		}
		use := diskUse{Disk: d, path: paths[i], hasTable: d.Device == tableDisk.Device}
		if use.hasTable {
			use.coming, use.rows = uint64(o.Limits.OverlayHard), t.waiting
			use.Free += t.passing
		}
		if d.Device == logDisk.Device {
			use.coming += o.logComing()
		}
		u.disks = append(u.disks, use)
	}
	return u
}

// checkpointPages is what a checkpoint writes anew at a time, about, besides its rows: a
// share of small disks.
const (
	checkpointPages      = 64 << 20
	checkpointPagesShare = 128
)

// checkRoom fails if the next checkpoint would find the disk full half-way, most likely,
// which ends the process. Its rows are in the log, and can wait in memory as long as there is
// room for more: then it is tried all the same, and where nobody cares how full the disk is.
func (n *Node) checkRoom() error {
	if n.opt.Limits.DiskFree < 0 || n.overloaded() {
		return nil
	}
	u := n.usage(false)
	takes := 2 * uint64(n.db.OverlayBytes()) // in its journal and in the table
	for _, d := range u.disks {
		takes := takes + min(d.Total/checkpointPagesShare, checkpointPages)
		if d.hasTable && d.Total > 0 && d.Free+u.reusable/2 < takes {
			return fmt.Errorf("the disk of %s has %s left, and it takes %s", d.path, folder.SizeText(d.Free), folder.SizeText(takes))
		}
		if d.hasTable && d.Files > 0 && d.FreeFiles < checkpointFiles {
			return fmt.Errorf("the disk of %s can have %d more files", d.path, d.FreeFiles)
		}
	}
	return nil
}

// checkBackupRoom refuses a backup of so many bytes onto a disk of this member's on which it would leave too little.
// One that is the last chance, of files that were removed, may try.
func (n *Node) checkBackupRoom(device, bytes uint64) error {
	if device == 0 || n.opt.Limits.DiskFree < 0 || n.Unlinked() != nil {
		return nil
	}
	u := n.usage(false)
	for _, d := range u.disks {
		left, need := d, n.opt.Limits.need(d.Total)
		left.Free -= min(d.Free, bytes)
		if d.Device == device && !u.enough(left, need, need) {
			return fault.New(fault.NoSpace, fmt.Sprintf("the backup takes %s, and the disk of %s has %s left: with less the group would take no writes. Write it to another disk, or to a pipe",
				folder.SizeText(bytes), d.path, folder.SizeText(d.Free)))
		}
	}
	return nil
}

// Room says how a member that does not run is off for room: what is too little of it for
// the group to take writes, "" if nothing, and what its table takes, in bytes. The folder
// need not exist yet.
func Room(dir string) (short string, table uint64) {
	o := Options{Dir: dir}.withDefaults()
	t := tableUse{waiting: uint64(o.Limits.OverlayBytes)}
	if s, err := storage.Inspect(filepath.Join(dir, folder.Table)); err == nil { // else there is none, or others say what is wrong
		t.rows = uint64(s.FileBytes - s.FreeBytes)
		if info, err := os.Stat(s.Path); err == nil {
			t.reusable = uint64(storage.Reusable(s.FileBytes, s.FreeBytes, storage.TakenBy(info)))
		}
	}
	return o.Limits.judge(o.usage(t), false), t.rows
}

// logComing is by how much the log may grow before its beginning is cut off.
func (o *Options) logComing() uint64 {
	most := o.Limits.logMost()
	return most - min(most, folder.LogSize(o.Dir))
}

// logMost is how many bytes the files of the log take at most, unless more is kept for a member (keptlog.go).
func (l Limits) logMost() uint64 {
	return uint64(l.LogBytes + l.OverlayBytes + 2*int64(l.SegmentBytes)) // one is being filled, one is spare
}

// watchingRoom looks at the room regularly, and sooner if much is written.
func (n *Node) watchingRoom(ctx context.Context) {
	every := time.NewTicker(n.opt.Timing.Housekeep)
	defer every.Stop()
	for {
		n.watchRoom(ctx)
		select {
		case <-every.C:
		case <-n.wal.grown:
		case <-ctx.Done():
			return
		}
	}
}

// watchRoom has the leader raise this member's alarm or end it, if that is to
// be done.
func (n *Node) watchRoom(ctx context.Context) {
	n.looking.Lock()
	defer n.looking.Unlock()
	n.opt.giveUpBallast()
	raised := n.field(alarmsKey, n.id.NodeID) != nil
	u := n.usage(raised)
	n.giveBack(u)
	reason := n.opt.Limits.judge(u, raised)
	if reason == "" {
		n.keepBallast(u.disks[0].Disk)
	} else {
		n.tight = time.Now()
	}
	if (reason != "") == raised || raised && time.Since(n.tight) < n.opt.Timing.Calm {
		return
	}
	if err := n.reportRoom(ctx, reason); err != nil && ctx.Err() == nil {
		n.complain("this node has told nobody how much room it has left", n.id.NodeID, err)
	}
}

// wantsBack says whether the table's free pages are to be given back to a disk. That may
// take some seconds, so it begins well before there is an alarm. Not so for an unlisted
// table, which does not grow by itself, but a little each time that it makes holes.
func (u usage) wantsBack(d diskUse, need uint64) bool {
	if !d.hasTable || u.back < max(need/roomFloor, 1) {
		return false
	}
	if u.unlisted {
		return !u.enough(d, 2*need, need/100*roomOver)
	}
	u.reusable = 0
	return !u.enough(d, need, need/100*roomEarly)
}

// giveBack has the table begin to give free pages back to a disk that is getting short
// of room: then the log can use it as well, and a compaction.
func (n *Node) giveBack(u usage) {
	for _, d := range u.disks {
		d.rows = max(d.rows, uint64(n.opt.Limits.OverlayHard)) // as for an alarm to end
		need := n.opt.Limits.need(d.Total)
		if !u.wantsBack(d, need) || !n.giving.CompareAndSwap(false, true) {
			continue
		}
		n.background(func() {
			defer n.giving.Store(false)
			given, err := n.db.GiveBack(int64(2 * need))
			if err != nil {
				n.complaining("giving free pages of the table back to the disk", err)
			} else if given > 0 {
				n.log.Debug("gave free pages of the table back to the disk, which is getting short of room", "bytes", given)
			}
		})
	}
}

// budget is what a member keeps in its log and in memory, where nobody has said
// otherwise: its share of the disk and of the memory it may take, in bytes; 0:
// not known. The more rows wait for a checkpoint, the more of them share a page
// of the data file and the more are written only once; but a start after a
// crash takes the longer.
func (l Limits) budget(disk, memory uint64) Limits {
	if l.OverlayBytes == 0 {
		l.OverlayBytes = int64(min(max(memory/64, overlayBytes), overlayMost))
		if disk > 0 {
			l.OverlayBytes = min(l.OverlayBytes, int64(disk/64))
		}
	}
	if disk == 0 {
		return l
	}
	if l.LogBytes == 0 {
		l.LogBytes = int64(min(logBytes, disk/8))
	}
	if l.SegmentBytes == 0 {
		l.SegmentBytes = int(min(max(disk/64, 1<<20), segmentBytes))
	}
	return l
}

// withRoom says what to do, if an error is that a file has no room.
func withRoom(dir string, err error) error {
	switch {
	case comesOf(err, syscall.EDQUOT):
		return fault.New(fault.NoSpace, fmt.Sprintf("this user's quota on the disk is used up: raise it, and start this node again, nothing is lost: %v", err))
	case comesOf(err, syscall.EFBIG):
		return fault.New(fault.NoSpace, fmt.Sprintf("a file may not be as large as it has to: lift the limit (ulimit -f, LimitFSIZE=) or use another file system, and start this node again, nothing is lost: %v", err))
	case errors.Is(err, storage.ErrOutgrown):
		return fault.New(fault.NoSpace, fmt.Sprintf("the table has filled the address space that it was given at the start: start this node again, which gives it twice its size, nothing is lost: %v", err))
	case errors.Is(err, storage.ErrUnmapped):
		return fault.New(fault.NoSpace, fmt.Sprintf("the table needs more address space: lift the limit (ulimit -v, LimitAS=), and start this node again, nothing is lost: %v", err))
	case !comesOf(err, syscall.ENOSPC):
		return err // without asking a disk that may hang
	}
	if d := folder.DiskOf(filepath.Join(dir, folder.Log)); d.Files > 0 && d.FreeFiles == 0 {
		return fault.New(fault.NoSpace, fmt.Sprintf("the disk has run out of inodes: remove other files, and start this node again, nothing is lost: %v", err))
	}
	help := ""
	if folder.Ballast(dir) > 0 && folder.Fullest(folder.DiskOf, dir).Device == folder.DiskOf(dir).Device {
		help = " (for a start, delete " + filepath.Join(dir, folder.BallastFile) + ")"
	}
	return fault.New(fault.NoSpace, fmt.Sprintf("the disk is full: make room on it%s, or make it larger, and start this node again, nothing is lost: %v", help, err))
}

// comesOf goes by bbolt's words, too: of a file that it could not make longer, that passes on nothing else.
func comesOf(err error, cause syscall.Errno) bool {
	says := func(failure string) bool {
		return strings.Contains(err.Error(), failure) && strings.Contains(err.Error(), cause.Error())
	}
	return errors.Is(err, cause) || says("file resize error: ") || says("file sync error: ")
}
