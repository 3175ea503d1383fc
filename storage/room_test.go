package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/testdata/long"
	"go.etcd.io/bbolt"
)

const largeRow = 3 << 10 // one on each page

func rowKey(i int) []byte { return fmt.Appendf(nil, "key%05d", i) }

// fillRows commits so many rows, one on each page, and writes them to the data file.
func fillRows(t *testing.T, db *DB, rows int) {
	t.Helper()
	index := db.State().Index + 1
	b := db.Begin()
	for i := range rows {
		b.Set(rowKey(i), bytes.Repeat([]byte{byte(i)}, largeRow))
	}
	b.Commit(State{Index: index, Term: 1})
	checkpoint(t, db)
}

// removeRows removes all rows but every nth.
func removeRows(t *testing.T, db *DB, rows, nth int) {
	t.Helper()
	index := db.State().Index + 1
	b := db.Begin()
	for i := range rows {
		if i%nth != 0 {
			b.Delete(rowKey(i))
		}
	}
	b.Commit(State{Index: index, Term: 1})
	checkpoint(t, db)
}

// countRows fails if a row is not what fillRows has written.
func countRows(t *testing.T, r Reader) (n int) {
	t.Helper()
	r.Ascend(nil, nil, func(k, v []byte) bool {
		var i int
		if _, err := fmt.Sscanf(string(k), "key%d", &i); err != nil || !bytes.Equal(v, bytes.Repeat([]byte{byte(i)}, largeRow)) {
			t.Errorf("row %q has %d bytes that are not its own", k, len(v))
			return false
		}
		n++
		return true
	})
	return n
}

// needExactHoles skips a test that counts what holes give back, where that cannot be done.
func needExactHoles(t *testing.T, db *DB) {
	t.Helper()
	if !db.file.holesHelp || db.file.packed {
		t.Skip("files have no holes here, or are packed")
	}
}

// What ZFS says that a file takes, less its rows, is not what its free pages take.
func TestWhatAPackedFileHasToGiveBack(t *testing.T) {
	t.Parallel()
	const rows = 2000
	var holes atomic.Int64
	db := openDB(t, t.TempDir(), Options{CompactBytes: -1, light: true, Crash: func(point string) {
		if point == "hole-made" {
			holes.Add(1)
		}
	}})
	defer db.Hurry()()
	if !db.file.holesHelp {
		t.Skip(errNoHoles)
	}
	db.file.packed = true
	expect := func(when string, least, most int64) { // percent of what it takes
		t.Helper()
		s := db.Stats()
		for _, s.TakenBytes = range []int64{s.FileBytes / 4, 2 * s.FileBytes} { // compressed, and with copies
			if back := 100 * db.file.toGiveBack(s) / s.TakenBytes; back < least || back > most {
				t.Errorf("%s, a file of %d bytes that takes %d would give back %d %%", when, s.FileBytes, s.TakenBytes, back)
			}
			if s.ReusableBytes() > s.FreeBytes() {
				t.Errorf("%s, %d bytes are to be used again, of %d that are free", when, s.ReusableBytes(), s.FreeBytes())
			}
		}
	}
	fillRows(t, db, rows)
	expect("full", 0, 2)
	removeRows(t, db, rows, 2)
	expect("with half of the rows", 45, 75)
	if _, err := db.GiveBack(noLimit); err != nil {
		t.Fatal(err)
	}
	expect("with holes", 0, 2)
	made := holes.Swap(0)
	if _, err := db.GiveBack(noLimit); err != nil || holes.Load() > made/2 { // long ones are
		t.Errorf("of %d holes %d are made again, error %v", made, holes.Load(), err)
	}
	expect("with the same holes", 0, 2)
	fillRows(t, db, rows)
	removeRows(t, db, rows, 2)
	expect("when these were filled and are free again", 45, 85)
}

// What is deleted makes room on the disk at once, in the middle of the file too, but
// not while somebody reads it.
func TestFreePagesAreGivenBack(t *testing.T) {
	t.Parallel()
	const rows, nth = 4000, 50
	dir := t.TempDir()
	db := openDB(t, dir, Options{CompactBytes: -1})
	db.hasty.Add(1)
	fillRows(t, db, rows)
	reader, err := db.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	removeRows(t, db, rows, nth)
	if given, err := db.GiveBack(noLimit); err != nil || given != 0 {
		t.Errorf("%d bytes were given back while they are read, error %v", given, err)
	}
	if n := countRows(t, reader); n != rows {
		t.Errorf("the reader sees %d rows", n)
	}
	reader.Close()

	before := db.Stats().TakenBytes
	given, err := db.GiveBack(noLimit)
	needExactHoles(t, db)
	after := db.Stats()
	if err != nil || given < rows*largeRow*3/4 || before-after.TakenBytes != given {
		t.Errorf("%d bytes were given back of %d, the file takes %d; error %v", given, before, after.TakenBytes, err)
	}
	if again, err := db.GiveBack(noLimit); err != nil || again > 1<<20 {
		t.Errorf("%d bytes were given back again, error %v", again, err)
	}
	fillRows(t, db, rows/2) // over the holes
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	r, err := Check(dir, CheckOptions{Verify: func(r Reader, _ State) error {
		if n := countRows(t, r); n != rows/2+rows/2/nth {
			return fmt.Errorf("%d rows", n)
		}
		return nil
	}})
	if err != nil || len(r.Damage) > 0 {
		t.Errorf("checked: %v, %+v", err, r)
	}
}

// The list of free pages is read as bbolt means it, however long it is.
func TestTheListOfFreePages(t *testing.T) {
	t.Parallel()
	const pageSize, pages = 1 << 10, 256 // of each row
	for _, rows := range []int{0, 2, longList / pages * 5 / 4} {
		path := filepath.Join(t.TempDir(), "data")
		b, err := bbolt.Open(path, 0o600, &bbolt.Options{PageSize: pageSize, NoSync: true, FreelistType: bbolt.FreelistMapType})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		update := func(fn func(rows *bbolt.Bucket, key []byte) error) {
			err := b.Update(func(tx *bbolt.Tx) error {
				bucket, err := tx.CreateBucketIfNotExists(bucketRows)
				for i := 0; i < rows && err == nil; i++ {
					err = fn(bucket, rowKey(i))
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		update(func(b *bbolt.Bucket, key []byte) error { return b.Put(key, make([]byte, pages*pageSize)) })
		update(func(b *bbolt.Bucket, key []byte) error {
			if key[len(key)-1] == '7' {
				return nil // it stays
			}
			return b.Delete(key)
		})

		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		m, err := lastBoltMeta(f, pageSize)
		if err != nil {
			t.Fatal(err)
		}
		free, err := m.freeSpans(f)
		if err != nil {
			t.Fatal(err)
		}
		tx, err := b.Begin(true)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for id := int64(0); id*pageSize < tx.Size(); id++ {
			for len(free) > 0 && free[0].to <= id*pageSize {
				free = free[1:]
			}
			listed := len(free) > 0 && free[0].from <= id*pageSize
			p, err := tx.Page(int(id))
			if err != nil || (p.Type == "free") != listed {
				t.Fatalf("page %d of a table that had %d rows is %+v, listed: %v; error %v", id, rows, p, listed, err)
			}
			if listed {
				found++
			}
		}
		if err := tx.Rollback(); err != nil {
			t.Fatal(err)
		}
		if found < rows*pages*85/100 {
			t.Errorf("%d pages are free after %d rows", found, rows)
		}
	}
}

// A row is removed from each page of a table that has no free ones: where there is
// little room, the pages that this replaces are used again before its end.
func TestRemovingTakesLittleRoomOnAFullDisk(t *testing.T) {
	t.Parallel()
	const rows = 3000
	grown := func(t *testing.T, disk Disk) (part float64) {
		var more atomic.Int64 // for the compaction
		db := tempDB(t, Options{CompactBytes: -1, Disk: func() Disk { return Disk{disk.Total, disk.Free + more.Load()} }, steps: steps{rows: 50}, light: true})
		db.hasty.Add(1)
		b := db.Begin()
		for i := range 3 * rows {
			b.Set(rowKey(i), make([]byte, largeRow/3)) // three on each page
		}
		b.Commit(State{Index: 1, Term: 1})
		checkpoint(t, db)
		more.Store(1 << 30)
		if _, err := db.Compact(context.Background()); err != nil {
			t.Fatal(err)
		}
		more.Store(0)
		before := db.Stats().FileBytes
		b = db.Begin()
		for i := range rows {
			b.Delete(rowKey(3 * i))
		}
		b.Commit(State{Index: 2, Term: 1})
		checkpoint(t, db)
		if n := len(dbContents(t, db)); n != 2*rows {
			t.Errorf("%d rows are left", n)
		}
		return float64(db.Stats().FileBytes-before) / float64(before)
	}
	if part := grown(t, Disk{Total: 1 << 30, Free: 1 << 30}); part < 0.5 {
		t.Errorf("with room enough the file grew by %.2f: this test tells nothing", part)
	}
	if part := grown(t, Disk{Total: 1 << 30, Free: 1 << 20}); part > 0.2 {
		t.Errorf("on a full disk the file grew by %.2f", part)
	}
}

// A small disk has no 256 MB to spare, neither for free pages nor beside the copy.
func TestASmallDiskIsCompactedToo(t *testing.T) {
	t.Parallel()
	const rows = 3000
	db := tempDB(t, Options{light: true, Disk: func() Disk { return Disk{Total: 64 << 20, Free: 12 << 20} }})
	db.hasty.Add(1)
	fillRows(t, db, rows)
	removeRows(t, db, rows, 50)
	for end := time.Now().Add(20 * time.Second); db.Stats().Compactions == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("nothing was compacted: %+v", db.Stats())
		}
	}
	if s := db.Stats(); s.FileBytes > rows*largeRow/10 {
		t.Errorf("the file has %d bytes", s.FileBytes)
	}
}

// Others take the room that a compaction counted on: it gives way.
func TestACompactionGivesWayOnAFullDisk(t *testing.T) {
	t.Parallel()
	var free atomic.Int64
	free.Store(1 << 30)
	db := tempDB(t, Options{
		CompactBytes: -1, light: true, Disk: func() Disk { return Disk{Total: 2 << 30, Free: free.Load()} },
		Crash: func(point string) {
			if point == "compaction-step" {
				free.Store(1 << 20)
			}
		},
	})
	db.hasty.Add(1)
	fillRows(t, db, 2000)
	if _, err := db.Compact(context.Background()); !errors.Is(err, ErrNoRoom) {
		t.Errorf("it ended with %v", err)
	}
	if _, err := os.Stat(filepath.Join(db.dir, compactingName)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("of its copy there is %v", err)
	}
	if bytes := db.Passing(); bytes != 0 {
		t.Errorf("%d bytes are taken for a while", bytes)
	}
	if n := countRows(t, (*live)(db)); n != 2000 {
		t.Errorf("%d rows are there", n)
	}
}

// A table that was sent takes the room of its rows where it arrives, not that of the
// free pages that its sender has.
func TestASnapshotTakesTheRoomOfItsRows(t *testing.T) {
	t.Parallel()
	const rows, nth = 3000, 100
	from := tempDB(t, Options{CompactBytes: -1, light: true})
	from.hasty.Add(1)
	fillRows(t, from, rows)
	removeRows(t, from, rows, nth)
	data := sendAll(t, from)
	to := tempDB(t, Options{CompactBytes: -1, light: true})
	in, err := to.Receive()
	if err != nil {
		t.Fatal(err)
	}
	for len(data) > 0 { // as networks do
		n := min(len(data), 10_007)
		if _, err := in.Write(data[:n]); err != nil {
			t.Fatal(err)
		}
		data = data[n:]
	}
	if err := errors.Join(in.Finish(nil), to.Install(in)); err != nil {
		t.Fatal(err)
	}
	if n := countRows(t, (*live)(to)); n != rows/nth {
		t.Errorf("%d rows have arrived", n)
	}
	if s := to.Stats(); to.file.raw != nil && s.TakenBytes > s.FileBytes/10 {
		t.Errorf("the file of %d bytes takes %d", s.FileBytes, s.TakenBytes)
	}
}

// A snapshot that does not fit beside the table is refused before the disk is full,
// and leaves the table as it was; if free pages of the table are in its way, they go.
func TestASnapshotForASmallDisk(t *testing.T) {
	t.Parallel()
	const rows = 3000
	from := tempDB(t, Options{CompactBytes: -1, light: true})
	from.hasty.Add(1)
	fillRows(t, from, rows)
	data := sendAll(t, from)

	var to *DB
	to = tempDB(t, Options{CompactBytes: -1, light: true, Disk: func() Disk {
		const total = rows * 6 << 10
		return Disk{Total: total, Free: total - taken(to.file.raw) - to.Passing()}
	}})
	needExactHoles(t, to)
	to.hasty.Add(1)
	fillRows(t, to, rows)
	if _, err := receive(to, data, nil); !errors.Is(err, ErrNoRoom) {
		t.Errorf("it was received with %v", err)
	}
	if left := to.Passing(); left != 0 {
		t.Errorf("%d bytes of it are left", left)
	}
	if n := countRows(t, (*live)(to)); n != rows {
		t.Errorf("%d rows are there", n)
	}

	removeRows(t, to, rows, 10)
	install(t, to, data, nil)
	if n := countRows(t, (*live)(to)); n != rows {
		t.Errorf("%d rows have arrived", n)
	}
}

// However much room there is: a list of all pages that were replaced would be written
// with each transaction.
func TestACheckpointOfEveryPageDoesNotDoubleTheFile(t *testing.T) {
	t.Parallel()
	const rows = 2000
	db := tempDB(t, Options{CompactBytes: -1, light: true, steps: steps{pages: 16}})
	defer db.Hurry()()
	fillRows(t, db, rows)
	before := db.base.size()
	fillRows(t, db, rows)
	if after := db.base.size(); after > before*5/4 {
		t.Errorf("the same rows took %d bytes, and now take %d", before, after)
	}
}

func TestAStreamWaitsForTheCheckpointThatHasWrittenOverTheLast(t *testing.T) {
	t.Parallel()
	const rows, stall = 500, time.Millisecond
	var db *DB
	opened := make(chan error, 1)
	open := func() {
		s, err := db.OpenStream()
		if err == nil {
			defer s.Close()
			if index := s.State().Index; index != 2 {
				err = fmt.Errorf("it is of checkpoint %d", index)
			}
		}
		opened <- err
	}
	db = tempDB(t, Options{CompactBytes: -1, light: true, steps: steps{pages: 16}, StreamStall: stall, Crash: func(point string) {
		if point == "checkpoint-rows-written" && db.State().Index == 2 {
			go open()
			time.Sleep(50 * stall) // the checkpoint takes longer than a stream may stall
		}
	}})
	fillRows(t, db, rows)
	fillRows(t, db, rows)
	if err := <-opened; err != nil {
		t.Error(err)
	}
}

func TestPagesAreWellFilled(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, c := range []struct {
		rows  string
		key   func(n int) []byte
		least int // percent
	}{
		{"that come anywhere", func(n int) []byte { return fmt.Appendf(nil, "k%016x", RowHash(rowKey(n), nil).Lo) }, 60},
		{"that come in order", func(n int) []byte { return fmt.Appendf(nil, "k%016d", n) }, 80},
		{"of many streams", func(n int) []byte { return fmt.Appendf(nil, "x%08d%08d", n%20, n) }, 75},
	} {
		db := tempDB(t, Options{Appended: "x", light: true})
		for index := range 100 {
			b := db.Begin()
			for n := range 300 {
				b.Set(c.key(300*index+n), nil)
			}
			b.Commit(State{Index: uint64(index + 1), Term: 1})
			checkpoint(t, db)
		}
		if s := db.base.rows.bucket.Stats(); s.LeafInuse*100 < s.LeafAlloc*c.least {
			t.Errorf("rows %s fill %d%% of their pages, want %d%%", c.rows, s.LeafInuse*100/s.LeafAlloc, c.least)
		}
	}
}
