package storage

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/disktest"
	"github.com/parlorchat/parlor/testdata/long"
	"golang.org/x/sys/unix"
)

// freeOn is how many bytes the file system of a folder has left when it has done all that it was asked.
func freeOn(t *testing.T, dir string) int64 {
	t.Helper()
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var fs unix.Statfs_t
	if err = unix.Syncfs(int(f.Fd())); err == nil {
		err = unix.Fstatfs(int(f.Fd()), &fs)
	}
	if err != nil {
		t.Fatal(err)
	}
	return int64(fs.Bavail) * int64(fs.Bsize)
}

func TestOnEachFileSystem(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			dir := t.TempDir()
			disktest.Mount(t, kind, 512<<20, dir)
			t.Run("a table that is changed here and there takes its length", func(t *testing.T) { changedTakesItsLength(t, dir) })
			t.Run("what the table gives back the disk has", func(t *testing.T) { givenBackIsFree(t, dir) })
			t.Run("a snapshot takes no more room than has come of it", func(t *testing.T) { snapshotTakesItsBytes(t, dir) })
		})
	}
}

func changedTakesItsLength(t *testing.T, dir string) {
	const rows, rounds = 3000, 10
	before := freeOn(t, dir)
	db := openDB(t, filepath.Join(dir, "changed"), Options{CompactBytes: -1, light: true})
	defer db.Close()
	defer db.Hurry()()
	fillRows(t, db, rows)
	random := rand.New(rand.NewPCG(1, 2))
	for range rounds {
		var changed []string
		for range rows / rounds {
			changed = append(changed, string(rowKey(random.IntN(rows))), strings.Repeat("x", largeRow))
		}
		set(db, db.State().Index+1, changed...)
		checkpoint(t, db)
	}
	if takes, has := before-freeOn(t, dir), bytesIn(t, db.dir); takes > has*11/10 {
		t.Errorf("files of %d bytes take %d of the disk", has, takes)
	}
}

func bytesIn(t *testing.T, dir string) (bytes int64) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, path := range files {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		bytes += TakenBy(info)
	}
	return bytes
}

func givenBackIsFree(t *testing.T, dir string) {
	const rows = 3000
	db := openDB(t, filepath.Join(dir, "table"), Options{CompactBytes: -1, light: true})
	defer db.Close()
	defer db.Hurry()()
	fillRows(t, db, rows)
	removeRows(t, db, rows, 10)
	before := freeOn(t, dir)
	given, err := db.GiveBack(noLimit)
	if err != nil {
		t.Fatal(err)
	}
	if more := freeOn(t, dir) - before; more < given*9/10 {
		t.Errorf("%d bytes were given back, and the disk has %d more", given, more)
	}
}

func snapshotTakesItsBytes(t *testing.T, dir string) {
	db := openDB(t, filepath.Join(dir, "receiver"), Options{light: true})
	defer db.Close()
	in, err := db.Receive()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Discard()
	piece := bytes.Repeat([]byte{1}, streamChunk)
	for come := int64(0); come < 12<<20; {
		if _, err := in.Write(piece); err != nil {
			t.Fatal(err)
		}
		if come += streamChunk; db.Passing() > come+1<<20 {
			t.Fatalf("%d bytes have come, and take %d", come, db.Passing())
		}
	}
}

func TestCompactingHasATableThatWasCopiedToBtrfsWrittenInPlace(t *testing.T) {
	t.Parallel()
	from, to := t.TempDir(), t.TempDir()
	disktest.Mount(t, "btrfs", 256<<20, to)
	if err := openDB(t, from, Options{light: true}).Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		t.Fatal(err)
	}
	if !CopiedOnWrite(to) {
		t.Error("the copy is not noticed")
	}
	if _, err := Compact(to, CompactOptions{}); err != nil {
		t.Fatal(err)
	}
	if CopiedOnWrite(to) {
		t.Error("the new file is copied on write, too")
	}
}

// The list of free pages would have to be written. That it cannot be says nothing against the table.
func TestAnUnlistedTableOnADiskThatTakesNoWritesIsNotDamaged(t *testing.T) {
	// Not in parallel: a process that another test starts may hold a file that was written, and the disk would be busy.
	dir := t.TempDir()
	disktest.Mount(t, "ext4", 64<<20, dir)
	c := newCrowded(t)
	c.rewrite()
	copyFolder(t, c.crash(), dir)
	if err := unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	_, inspected := Inspect(dir)
	_, checked := Check(dir, CheckOptions{})
	for _, err := range []error{inspected, checked} {
		if !errors.Is(err, unix.EROFS) || errors.Is(err, ErrDamaged) {
			t.Errorf("it says %v", err)
		}
	}
	elsewhere := memDir(t)
	copyFolder(t, dir, elsewhere)
	c.whole(elsewhere)
}
