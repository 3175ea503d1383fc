// Package disk is a disk that can fail: it forgets what was not synced when
// its power is cut, it hangs, it is slow, it is sick, and it tells lies about what
// it has synced. It is a FUSE file system over a folder; it knows nothing of who uses
// it. It needs Linux with FUSE and the right to mount.
package disk

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// Disk is a file system that keeps in memory what was written, until it is
// told to sync. A cut of the power loses the rest, or some of it: each page
// that was not synced may have come to the medium or not. What was done to a
// folder (made, renamed, removed) and not synced is undone, from some moment on.
type Disk struct {
	Mount  string // where the file system is
	medium string // folder with what is on the medium
	attic  string // removed files that a cut may bring back
	rng    *rand.Rand
	server *fuse.Server

	mu      sync.Mutex
	free    *sync.Cond    // a hanging disk goes on
	hangs   bool          // it does not sync, and does not say so either
	slow    time.Duration // that each sync takes longer
	sick    bool          // it fails to write and to read, now and then
	lies    bool          // it says that it has synced, and has not
	plain   bool          // it takes no writes past the page cache
	dead    bool
	watch   func(Event)
	files   map[uint64]*content // by inode
	folders sync.Map            // of *folder: those that are open
	done    []change            // to folders, not synced, oldest first
	names   int

	lost, kept, undone int // pages and changes at cuts, for the report
}

// New makes the disk in the folder base, which keeps what is on the medium,
// and mounts it. The seed decides what cuts lose.
func New(base string, seed uint64) (*Disk, error) {
	d := &Disk{
		rng: rand.New(rand.NewPCG(seed, 1)),

		medium: filepath.Join(base, "medium"), attic: filepath.Join(base, "attic"), Mount: filepath.Join(base, "mnt"),
	}
	d.free = sync.NewCond(&d.mu)
	for _, dir := range []string{d.medium, d.attic, d.Mount} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, err
		}
	}
	return d, d.On()
}

// On mounts the disk.
func (d *Disk) On() error {
	d.dead, d.hangs, d.slow, d.sick, d.files, d.done = false, false, 0, false, map[uint64]*content{}, nil
	root := &fs.LoopbackRoot{Path: d.medium}
	root.NewNode = func(data *fs.LoopbackRoot, _ *fs.Inode, _ string, _ *syscall.Stat_t) fs.InodeEmbedder {
		return &node{LoopbackNode: fs.LoopbackNode{RootData: data}, d: d}
	}
	top := &node{LoopbackNode: fs.LoopbackNode{RootData: root}, d: d}
	root.RootNode = top
	server, err := fs.Mount(d.Mount, top, &fs.Options{MountOptions: fuse.MountOptions{
		DirectMount: true, FsName: "forgets", Name: "forgets", MaxWrite: 1 << 20, ExplicitDataCacheControl: true,
		DisableSplice: true, // the longest reads do not fit into a pipe, and each would say so
	}})
	if err != nil {
		return fmt.Errorf("mounting %s: %w", d.Mount, err)
	}
	d.server = server
	keepDevice()
	return server.WaitMount()
}

// keepDevice keeps /dev/fuse, which the library has opened, from the programs that this one starts. If it is killed
// they would hold the mount up with nobody to answer, and whoever touches it would hang for good, they first.
func keepDevice() {
	open, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range open {
		if to, _ := os.Readlink(link); to == "/dev/fuse" {
			fd, _ := strconv.Atoi(filepath.Base(link))
			syscall.CloseOnExec(fd)
		}
	}
}

// Cut takes the power away: from now on nothing is written any more. What
// waits for a disk that hangs fails.
func (d *Disk) Cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dead = true
	d.free.Broadcast()
}

// Hang lets no sync end, or lets all go on that wait.
func (d *Disk) Hang(hangs bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hangs = hangs
	d.free.Broadcast()
}

// Slow has each sync take so much longer.
func (d *Disk) Slow(by time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.slow = by
}

// Sick has half of all syncs fail, and a write or a read now and then. A sync that fails
// has brought some of what was written to the medium, and the rest it will not
// be asked for again: the system's page cache goes on showing it as long as the
// power is there.
func (d *Disk) Sick(sick bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sick = sick
}

// Plain has the disk refuse, or take, writes past the page cache.
func (d *Disk) Plain(plain bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.plain = plain
}

// Lie has the disk say that it has synced when it has not.
func (d *Disk) Lie(lies bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lies = lies
}

// Event is what is about to be done to a file or a folder: it is synced, or renamed.
type Event struct {
	Path    string // below Mount
	Renamed bool
}

func (e Event) String() string {
	if e.Renamed {
		return "the renaming of " + e.Path
	}
	return "the sync of " + e.Path
}

// Watch has fn called before each Event: it may Cut. Several calls may be at the same
// time. nil ends it.
func (d *Disk) Watch(fn func(Event)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.watch = fn
}

func (d *Disk) tell(e Event) {
	d.mu.Lock()
	watch := d.watch
	d.mu.Unlock()
	if watch != nil {
		watch(e)
	}
}

// Losses tells what the cuts did.
func (d *Disk) Losses() string {
	return fmt.Sprintf("%d unsynced pages lost, %d kept, %d changes of folders undone", d.lost, d.kept, d.undone)
}

// Off unmounts the disk after a cut, when nobody uses it, and leaves on the
// medium what a power cut may leave.
func (d *Disk) Off() error {
	var err error
	for range 200 {
		if err = d.server.Unmount(); err == nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	if err != nil {
		return fmt.Errorf("unmounting %s: %w", d.Mount, err)
	}
	for f := range d.folders.Range { // the kernel tells of a close later, and not at all once it has unmounted
		f.(*folder).Releasedir(context.Background(), 0)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, c := range d.files {
		d.wear(c)
		_ = syscall.Close(c.fd)
	}
	from := len(d.done)
	if from > 0 {
		from = d.rng.IntN(from + 1)
	}
	for i := len(d.done) - 1; i >= from; i-- {
		// A folder that was removed does not come back, nor what was in it.
		if err := d.done[i].undo(); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("undoing what was not synced: %w", err)
		}
		d.undone++
	}
	if err := os.RemoveAll(d.attic); err != nil {
		return err
	}
	return os.Mkdir(d.attic, 0o700)
}
