package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
	"go.etcd.io/bbolt"
)

// failToCompact does what a compaction does that began by itself and failed.
func failToCompact(db *DB) {
	db.disk.Lock()
	defer db.disk.Unlock()
	db.file.notCompacted = true
}

// listed says whether the data file of a folder has a list of its free pages.
func listed(t *testing.T, dir string) bool {
	t.Helper()
	f, err := os.Open(filepath.Join(dir, dataName))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	m, ok := findBoltMeta(f)
	if !ok {
		t.Fatal("the data file is not understood")
	}
	return m.freelist != noList
}

// crowded is a table of which a third was removed, here and there, on a disk that has
// no room for a copy of it unless somebody makes some.
type crowded struct {
	*DB
	t    *testing.T
	free atomic.Int64
	rows int
}

const littleRoom = 100 << 10

func newCrowded(t *testing.T) *crowded {
	const rows = 1500
	c := &crowded{t: t}
	c.free.Store(littleRoom)
	c.DB = openDB(t, memDir(t), Options{
		ClusterID: "g", CompactBytes: -1, steps: steps{rows: 20}, light: true, Logger: slog.New(slog.DiscardHandler),
		Disk: func() Disk { return Disk{Total: 8 << 20, Free: c.free.Load()} },
	})
	t.Cleanup(func() { _ = c.Close() })
	c.hasty.Add(1)
	fillRows(t, c.DB, rows)
	b := c.Begin()
	for i := range rows {
		if i%3 == 0 {
			b.Delete(rowKey(i))
		} else {
			c.rows++
		}
	}
	b.Commit(State{Index: 2, Term: 1})
	checkpoint(t, c.DB)
	return c
}

// rewrite writes a checkpoint of rows that are there already.
func (c *crowded) rewrite() {
	index := c.State().Index + 1
	b := c.Begin()
	for range 20 {
		i := 3*rand.IntN(c.rows/2) + 1
		b.Set(rowKey(i), bytes.Repeat([]byte{byte(i)}, largeRow))
	}
	b.Commit(State{Index: index, Term: 1})
	checkpoint(c.t, c.DB)
}

// crash gives the folder that a kill would leave.
func (c *crowded) crash() string {
	c.disk.Lock()
	defer c.disk.Unlock()
	dir := memDir(c.t)
	copyFolder(c.t, c.dir, dir)
	return dir
}

// whole fails unless a folder has all rows, and each page used or free.
func (c *crowded) whole(dir string) {
	c.t.Helper()
	r, err := Check(dir, CheckOptions{})
	if err != nil || len(r.Damage) > 0 || r.Rows != int64(c.rows) {
		c.t.Errorf("checked: %v, %+v", err, r)
	}
}

// A file without its list of free pages is read from beginning to end when it
// is opened, and a list that is kept as one makes each commit slower.
func TestTheFreePagesAreKept(t *testing.T) {
	t.Parallel()
	c := newCrowded(t)
	if c.file.bolt.FreelistType != bbolt.FreelistMapType {
		t.Errorf("free pages are kept as %q", c.file.bolt.FreelistType)
	}
	c.free.Store(1 << 30)
	if c.rewrite(); !listed(t, c.dir) {
		t.Error("there is no list, though the file could be compacted")
	}
	failToCompact(c.DB)
	if c.rewrite(); listed(t, c.dir) {
		t.Error("there is a list, though the file was not compacted")
	}
	if _, err := c.Compact(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.free.Store(littleRoom)
	if c.rewrite(); !listed(t, c.dir) {
		t.Error("there is no list, though it would be short")
	}
}

// A file that cannot be compacted is written no list, which would make it grow for ever.
// Who needs one gets it.
func TestAFileThatCannotBeCompactedIsUnlisted(t *testing.T) {
	t.Parallel()
	c := newCrowded(t)
	for name, needs := range map[string]func(){
		"a stream": func() {
			to := memDB(t)
			install(t, to, sendAll(t, c.DB), nil)
			if n := len(dbContents(t, to)); n != c.rows {
				t.Errorf("%d rows were sent", n)
			}
		},
		"holes": func() {
			given, err := c.GiveBack(noLimit)
			if !c.file.holesHelp {
				_ = sendAll(t, c.DB)
			} else if err != nil || given < 1<<20*boltPage/int64(os.Getpagesize()) { // a folder in memory frees whole pages of the system's
				t.Errorf("%d bytes were given back, error %v", given, err)
			}
		},
	} {
		if c.rewrite(); listed(t, c.dir) || !c.Stats().Unlisted {
			t.Fatal("the list is written")
		}
		if needs(); !listed(t, c.dir) {
			t.Errorf("there is no list for %s", name)
		}
	}

	c.rewrite()
	c.free.Store(0)
	if _, err := c.OpenStream(); !errors.Is(err, ErrNoRoom) {
		t.Errorf("a stream on a full disk: %v", err)
	}
	if given, err := c.GiveBack(noLimit); given != 0 || err != nil {
		t.Errorf("%d bytes were given back on a full disk, error %v", given, err)
	}
	c.free.Store(littleRoom)
	if err := c.Close(); err != nil || !listed(t, c.dir) {
		t.Errorf("there is no list for the next start; error %v", err)
	}
	c.whole(c.dir)
}

// A start finds the free pages that bbolt would find, wherever the one before has ended.
func TestAStartAfterACrashFindsTheFreePages(t *testing.T) {
	t.Parallel()
	c := newCrowded(t)
	for range 2 { // the two first pages take turns
		c.rewrite()
		if free := c.Stats().FreePages; free == 0 || listed(t, c.dir) {
			t.Fatalf("%d pages are free, or the list is written: this test tells nothing", free)
		}
		want := freeByBolt(t, c.crash())
		again := &crashes{t: t, dir: c.crash(), armed: true}
		db := openDB(t, again.dir, Options{Crash: again.hit, GarbageBudget: 1, light: true, Logger: c.opt.Logger})
		if got := db.Stats().FreePages; got != want {
			t.Errorf("%d pages are free, want %d", got, want)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		if len(again.found) != 1 || listed(t, again.found[0].dir) {
			t.Fatalf("crashes on the way: %v", again.found)
		}
		c.whole(again.dir)
		c.whole(again.found[0].dir)
	}
}

// A start that was ended has not taken what it had not read yet for free, nor for damaged.
func TestAStartThatReadsAllTellsHowFarItIsAndCanBeEnded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := newCrowded(t)
	c.rewrite()
	dir, enough := c.crash(), errors.New("enough")
	for most := 1; ; most++ {
		told, last := 0, int64(0)
		db, err := Open(dir, Options{light: true, Logger: c.opt.Logger, Reading: func(read, size int64) error {
			if told++; told > most || read < last || read > size {
				t.Errorf("call %d of %d: %d bytes of %d, after %d", told, most, read, size, last)
			}
			if last = read; told == most {
				return enough
			}
			return nil
		}})
		if err == nil {
			if used := int64(c.rows) * largeRow; last < used {
				t.Errorf("it has told of %d bytes, and the rows are %d", last, used)
			}
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			break
		}
		if !errors.Is(err, enough) || errors.Is(err, ErrDamaged) || listed(t, dir) {
			t.Fatalf("ended at call %d: %v", most, err)
		}
	}
	c.whole(dir)
}

// freeByBolt counts the free pages that bbolt finds by itself.
func freeByBolt(t *testing.T, dir string) int {
	t.Helper()
	b, err := bbolt.Open(filepath.Join(dir, dataName), 0o600, &bbolt.Options{NoFreelistSync: true})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	return b.Stats().FreePageN
}

// bbolt takes the list for one of its own, however long it is and whatever the size of pages.
func TestTheListThatAStartWrites(t *testing.T) {
	t.Parallel()
	const pageSize = 1 << 10
	for _, pages := range []int{0, 120, 121, 122, 123, 124, 125, 126, longList + 10} { // some end where a page does
		dir := memDir(t)
		path := filepath.Join(dir, dataName)
		b, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: pageSize, NoSync: true, NoFreelistSync: true})
		if err != nil {
			t.Fatal(err)
		}
		gone := []byte("gone")
		err = errors.Join(b.Update(func(tx *bbolt.Tx) error {
			bucket, err := tx.CreateBucket(gone)
			if err != nil {
				return err
			}
			return bucket.Put(gone, make([]byte, pages*pageSize))
		}), b.Update(func(tx *bbolt.Tx) error {
			return errors.Join(tx.DeleteBucket(gone), initFile(tx, "g"))
		}), b.Close())
		if err != nil {
			t.Fatal(err)
		}
		want := freeByBolt(t, dir)
		if err := relist(path, Options{Logger: slog.New(slog.DiscardHandler)}); err != nil || !listed(t, dir) {
			t.Fatalf("no list of %d pages: %v", want, err)
		}
		if b, err = bbolt.Open(path, 0o600, nil); err != nil {
			t.Fatal(err)
		}
		if got := b.Stats().FreePageN; got != want || want < pages {
			t.Errorf("%d pages are free after a row of %d, want %d", got, pages, want)
		}
		if err := errors.Join(b.View(func(tx *bbolt.Tx) error { return <-tx.Check() }), b.Close()); err != nil {
			t.Errorf("%d free pages: %v", want, err)
		}
	}
}

// What lies below a damaged page is not taken for free. A damaged value is in nobody's way.
func TestTheListOfADamagedFile(t *testing.T) {
	t.Parallel()
	c := newCrowded(t)
	c.rewrite()
	damaged := func(change func(data []byte)) (dir string, data []byte) {
		dir = c.crash()
		data, err := os.ReadFile(filepath.Join(dir, dataName))
		if err == nil {
			change(data)
			err = os.WriteFile(filepath.Join(dir, dataName), data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		return dir, data
	}

	dir, data := damaged(func(data []byte) {
		data[int(c.base.rows.bucket.RootPage())*c.Stats().PageSize+10]-- // it has one element less
	})
	if _, err := Open(dir, Options{Logger: c.opt.Logger}); !errors.Is(err, ErrDamaged) {
		t.Errorf("opened: %v", err)
	}
	if after, err := os.ReadFile(filepath.Join(dir, dataName)); err != nil || !bytes.Equal(after, data) {
		t.Errorf("the file was changed; error %v", err)
	}

	dir, _ = damaged(func(data []byte) {
		copy(data, bytes.ReplaceAll(data, append(rowKey(2), 2), append(rowKey(2), 3)))
	})
	if r, err := Check(dir, CheckOptions{}); err != nil || len(r.Damage) != 1 || !listed(t, dir) {
		t.Errorf("checked: %v, %+v", err, r)
	}
}

// With a page in it that is used, the list would have a checkpoint write over rows, a stream send zeros for
// them, and holes be made where they are.
func TestAListThatTheDiskHasChangedIsNotBelieved(t *testing.T) {
	t.Parallel()
	c := newCrowded(t)
	c.free.Store(1 << 30)
	c.rewrite()
	change := func(dir string) {
		f, err := os.OpenFile(filepath.Join(dir, dataName), os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		m, _ := findBoltMeta(f)
		free, err := m.freeSpans(f)
		if err == nil { // the last of the first free pages becomes the one behind them
			at := int64(m.freelist)*m.pageSize + pageHeader + 8*((free[0].to-free[0].from)/m.pageSize-1)
			_, err = f.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(free[0].to/m.pageSize)), at)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	stopped := c.crash()
	change(stopped)
	if err := openDB(t, stopped, Options{Logger: c.opt.Logger}).Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(stopped, listSumName)); err != nil { // or the check would mend it
		t.Fatal(err)
	}
	c.whole(stopped)

	change(c.dir)
	if _, err := receive(tempDB(t, Options{ClusterID: "g", light: true}), sendAll(t, c.DB), nil); err != nil {
		t.Errorf("a stream: %v", err)
	}
	change(c.dir)
	if _, err := c.GiveBack(noLimit); err != nil {
		t.Fatal(err)
	}
	c.whole(c.crash())
}
