package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"
)

const spooledRows, spooledRow = 1000, 4000

// overwrite gives all rows of a table of 4 MB other values, in the data file.
func overwrite(t *testing.T, db *DB) {
	b := db.Begin()
	for i := range spooledRows {
		b.Set(fmt.Appendf(nil, "key%04d", i), bytes.Repeat([]byte{byte(1 + rand.N(255))}, spooledRow))
	}
	b.Commit(State{Index: db.view.state.Index + 1, Term: 1})
	checkpoint(t, db)
}

// outwritten is a stream whose reader takes a chunk for each time that all rows are written anew.
type outwritten struct {
	*Stream
	db   *DB
	want map[string]string
	got  bytes.Buffer
}

func outwrite(t *testing.T, disk func() Disk) *outwritten {
	db := tempDB(t, Options{ClusterID: "g", OverlayBudget: 1 << 20, CompactBytes: -1, Disk: disk, light: true})
	t.Cleanup(db.Hurry())
	overwrite(t, db)
	overwrite(t, db) // so that there are free pages, and holes in a copy
	s, err := db.OpenStream()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return &outwritten{Stream: s, db: db, want: dbContents(t, db)}
}

func (o *outwritten) goOn(t *testing.T, times int) error {
	for range times {
		overwrite(t, o.db)
		if _, err := io.CopyN(&o.got, o, streamChunk); err != nil {
			return err
		}
	}
	return nil
}

// letGo returns when the stream does not read the data file any more.
func (o *outwritten) letGo(t *testing.T) {
	if err := o.goOn(t, 4); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); o.base.refs.Load() > 0; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the stream keeps the data file as it was")
		}
	}
}

// finish reads the rest, which must make the table as it was.
func (o *outwritten) finish(t *testing.T) {
	if _, err := io.Copy(&o.got, o); err != nil {
		t.Fatal(err)
	}
	to := tempDB(t, Options{ClusterID: "g"})
	install(t, to, o.got.Bytes(), nil)
	if int64(o.got.Len()) != o.Size() || !maps.Equal(dbContents(t, to), o.want) {
		t.Error("the snapshot is not the table as it was at the beginning")
	}
}

func TestASlowReaderOfAStreamDoesNotMakeTheFileGrowWithoutEnd(t *testing.T) {
	t.Parallel()
	o := outwrite(t, nil)
	o.letGo(t)
	before := o.db.SnapshotSize()
	if err := o.goOn(t, 8); err != nil {
		t.Fatal(err)
	}
	if grown := o.db.SnapshotSize() - before; grown > 2*spooledRows*spooledRow {
		t.Errorf("the data file has grown by another %d MB", grown>>20)
	}
	o.finish(t)
}

func TestAStreamWithoutRoomForACopyGoesOnWithout(t *testing.T) {
	t.Parallel()
	o := outwrite(t, func() Disk { return Disk{Total: 100 << 30, Free: spareBytes + 3<<20} })
	if err := o.goOn(t, 6); err != nil {
		t.Fatal(err)
	}
	if o.base.refs.Load() == 0 {
		t.Error("it was copied")
	}
	o.finish(t)
}

func TestTheCopyOfAStreamDoesNotFillTheDisk(t *testing.T) {
	t.Parallel()
	var taken atomic.Int64
	db := tempDB(t, Options{Disk: func() Disk { return Disk{Total: 100 << 30, Free: 50<<30 - taken.Load()} }})
	s := &spool{db: db, from: db.base, to: io.Discard}
	if !s.begin() {
		t.Fatal("there is no copy")
	}
	defer s.discard()
	taken.Store(50<<30 - 1<<20)
	if _, err := s.Write([]byte("more")); !errors.Is(err, ErrNoRoom) {
		t.Errorf("it goes on with %v", err)
	}
	if err := s.flush(); err != nil {
		t.Error(err)
	}
}

func TestAStreamThatWasCopiedEndsWithItsTable(t *testing.T) {
	t.Parallel()
	o := outwrite(t, nil)
	o.letGo(t)
	if err := o.db.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, o); !errors.Is(err, ErrClosed) {
		t.Errorf("it ends with %v", err)
	}
}
