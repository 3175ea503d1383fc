package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// knowing repairs a table of known rows, and gives those that are lacking where they are said to be.
func knowing(want map[string]string) RepairOptions {
	return RepairOptions{
		Mend: func(saved Reader, lost Ranges) (lacking []Row, err error) {
			for k, v := range want {
				if _, ok := saved.Get([]byte(k)); !ok && lost.Has([]byte(k)) {
					lacking = append(lacking, Row{Key: []byte(k), Value: []byte(v)})
				}
			}
			return lacking, nil
		},
		Verify: func(rows Reader, _ State) error {
			if !maps.Equal(contents(rows), want) {
				return errors.New("other rows")
			}
			return nil
		},
	}
}

// badSector is a file of which one page cannot be read.
type badSector struct {
	io.ReaderAt
	at int64
}

func (b badSector) ReadAt(p []byte, at int64) (int, error) {
	if at >= b.at+boltPage || at+int64(len(p)) <= b.at {
		return b.ReaderAt.ReadAt(p, at)
	}
	n, _ := b.ReaderAt.ReadAt(p[:max(b.at-at, 0)], at)
	return n, syscall.EIO
}

// Whatever happens to a node of the tree, only its own rows are lost, and it is known where.
func TestAnyNodeOfATableIsSalvaged(t *testing.T) {
	long.Test(t)
	t.Parallel()
	db, dir := worn(t), t.TempDir()
	opt, good := knowing(dbContents(t, db)), sendAll(t, db)
	if err := os.WriteFile(filepath.Join(dir, dataName), good, 0o600); err != nil {
		t.Fatal(err)
	}
	try := func(what string, page uint64, file io.ReaderAt, mayLose int) {
		var r RepairReport
		err := offline(dir, func(o *offlineFile) error {
			c, err := newCopy(filepath.Join(dir, compactingName), o.base)
			if err != nil {
				return err
			}
			return errors.Join(r.fill(c, o, file, opt), c.discard())
		})
		if err != nil || r.Mended > mayLose {
			t.Errorf("page %d, %s: %d rows are lost, not %d at most; %v", page, what, r.Mended, mayLose, err)
		}
	}
	changed := func(at int, with ...byte) io.ReaderAt {
		return bytes.NewReader(slices.Concat(good[:at], with, good[at+len(with):]))
	}
	rng := rand.New(rand.NewPCG(1, 2))
	branches, large, before := 0, 0, make([]byte, boltPage)
	for pages := []uint64{uint64(db.base.rows.bucket.Root())}; len(pages) > 0; pages = pages[1:] {
		page, at := pages[0], int(pages[0])*boltPage
		end := int(nodeEnd(good[at:]))
		branch, rows, _ := takeApart(good[at:], subtree{})
		for _, e := range branch {
			pages = append(pages, e.page)
		}
		try("zeros", page, changed(at, make([]byte, boltPage)...), len(rows))
		try("cannot be read", page, badSector{bytes.NewReader(good), int64(at)}, len(rows))
		try("another one", page, changed(at, append(binary.NativeEndian.AppendUint64(nil, page), before[8:]...)...), len(rows))
		try("its last byte", page, changed(at+end-1, ^good[at+end-1]), min(len(rows), 1))
		if branches += min(len(branch), 1); len(rows) > 0 {
			before = good[at : at+boltPage]
		}
		if end > guessedBytes {
			large++
			continue
		}
		for _, within := range []int{pageHeader, pageHeader + 2*elementSize, end} {
			i := at + rng.IntN(within)
			try("a bit", page, changed(i, good[i]^1<<rng.IntN(8)), 0)
		}
	}
	if branches < 3 || large == 0 {
		t.Errorf("the table has %d branches and %d large leaves", branches, large)
	}
}

// A checkpoint has ended the process in its middle. A repair changes nothing until it can prove all.
func TestARepairTakesAnUnfinishedCheckpointIn(t *testing.T) {
	long.Test(t)
	t.Parallel()
	db, dir := worn(t), t.TempDir()
	set(db, 8, "a", "precious")
	checkpoint(t, db)
	crash := sync.OnceFunc(func() { copyFolder(t, db.dir, dir) })
	db.opt.Crash = func(point string) {
		if point == "checkpoint-step" {
			crash()
		}
	}
	set(db, 9, many(0, 20_000, "new")...)
	checkpoint(t, db)
	want := dbContents(t, db)
	if s, err := Inspect(dir); err != nil || s.Unfinished != 9 {
		t.Fatalf("%+v, %v", s, err)
	}
	path := filepath.Join(dir, dataName)
	file, err := os.ReadFile(path)
	file = bytes.ReplaceAll(file, []byte("precious"), []byte("spurious"))
	if err := errors.Join(err, os.WriteFile(path, file, 0o600)); err != nil {
		t.Fatal(err)
	}

	helpless := knowing(want)
	helpless.Mend = knowing(nil).Mend
	if _, err := Repair(dir, helpless); !errors.Is(err, ErrDamaged) {
		t.Errorf("without the row: %v", err)
	}
	if after, err := os.ReadFile(path); err != nil || !bytes.Equal(after, file) {
		t.Errorf("the file has changed; %v", err)
	}

	if r, err := Repair(dir, knowing(want)); err != nil || r.Mended != 1 || len(r.Damage) != 1 {
		t.Fatalf("%+v, %v", r, err)
	}
	again := openDB(t, dir, Options{ClusterID: "g"})
	defer again.Close()
	if !maps.Equal(dbContents(t, again), want) || again.State() != db.State() {
		t.Errorf("other rows, or another state: %+v", again.State())
	}
}
