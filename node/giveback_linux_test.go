package node

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/testdata/long"
)

// diskOfSize is a disk that has nothing on it but a folder.
func diskOfSize(total uint64, dir string) func(string) folder.Disk {
	return func(string) folder.Disk {
		used := removedButOpen(dir)
		_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return nil // files come and go
			}
			if info, err := e.Info(); err == nil {
				used += uint64(info.Sys().(*syscall.Stat_t).Blocks) * 512
			}
			return nil
		})
		return folder.Disk{Total: total, Free: total - min(used, total)}
	}
}

// removedButOpen is what files of a folder take that have no name any more, as the data
// file before a compaction has: a member counts on getting that back.
func removedButOpen(dir string) (bytes uint64) {
	open, _ := filepath.Glob("/proc/self/fd/*")
	seen := map[uint64]bool{}
	for _, fd := range open {
		var st syscall.Stat_t
		if name, _ := os.Readlink(fd); strings.HasPrefix(name, dir) && syscall.Stat(fd, &st) == nil && st.Nlink == 0 && !seen[st.Ino] {
			seen[st.Ino] = true
			bytes += uint64(st.Blocks) * 512
		}
	}
	return bytes
}

// A small disk fills up, and most is deleted: writes are taken again, as many as
// before, again and again, and the node need not be started anew for that.
func TestASmallDiskTakesAsMuchAgain(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const total = 64 << 20
	g := form(t, 1, func(o *Options) {
		o.disk = diskOfSize(total, o.Dir)
		o.Limits.SegmentBytes = 0            // as on such a disk
		o.Limits.CheckpointEvery = time.Hour // nothing but the alarm calls for one
		o.Timing.Calm = 50 * time.Millisecond
	})
	m := g.members[0]
	value := strings.Repeat("x", 40<<10)
	first := 0
	for round := range 3 {
		n := 0
		for {
			_, err := try(t.Context(), m, "SET", fmt.Sprint("key", n), value)
			if errors.Is(err, command.ErrNoSpace) {
				if n > first/2 {
					break
				}
				// On a slow machine writes overtake who gives back free pages and files of the log.
				g.wait(fmt.Sprintf("room for more than %d values in round %d, after %d before", n, round, first), func() bool { return len(m.Alarms()) == 0 })
				continue
			}
			must(t, err)
			if n++; n > total/len(value) {
				t.Fatal("more was taken than the disk can hold")
			}
		}
		t.Logf("round %d: %d values", round, n)
		first = max(first, n)
		var removals []command.Request
		for i := range n {
			if i%20 != 0 {
				removals = append(removals, command.Request{Commands: []command.Args{command.New("DEL", fmt.Sprint("key", i))}})
			}
		}
		for _, r := range m.Propose(t.Context(), removals) {
			must(t, r.Err)
		}
		g.wait("the alarm to end", func() bool { return len(m.Alarms()) == 0 })
	}
}

// A table that had much more in it than now needs little room where it is copied to: for
// a backup that is put back, and for what a recovery keeps of before.
func TestWhatIsFreeInTheTableTakesNoRoomInCopies(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := form(t, 1, func(o *Options) {
		o.disk = func(string) folder.Disk { return folder.Disk{Total: 128 << 20, Free: 16 << 20} }
		o.Limits.DiskFree = -1
	})
	m := g.members[0]
	const values = 250
	for i := range values {
		g.do(m, "SET", fmt.Sprint("key", i), strings.Repeat("x", 64<<10))
	}
	m.checkpoint()
	for i := range values - 1 {
		g.do(m, "DEL", fmt.Sprint("key", i))
	}
	var file []byte
	var man Manifest
	g.wait("most of the table to be free", func() bool {
		file, man = backupOf(t, m)
		return man.Used < man.Size/8
	})
	if man.Size < 12<<20 {
		t.Fatalf("the table has %d bytes: too few for this test", man.Size)
	}
	_, err := m.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	must(t, err)

	dir, save := m.opt.Dir, filepath.Join(t.TempDir(), "before")
	g.kill(0)
	o := g.options(dir)
	o.Cluster = ""
	_, err = Recover(t.Context(), o, nil, save)
	must(t, err)
	copied, err := filepath.Glob(filepath.Join(save, folder.Table, "*"))
	must(t, err)
	length, takes := int64(0), int64(0)
	for _, path := range copied {
		info, err := os.Stat(path)
		must(t, err)
		length, takes = length+info.Size(), takes+storage.TakenBy(info)
	}
	if length < man.Size/2 || takes > length/4 {
		t.Errorf("the copy of a table of %d bytes takes %d", length, takes)
	}
}
