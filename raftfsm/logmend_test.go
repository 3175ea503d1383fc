package raftfsm

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
)

// fullMeta is a disk that has room for the last append of a segment, and none
// for beginning the next one.
type fullMeta struct {
	metadb.BoltMetaDB
	commits int
}

var errFull = errors.New("no space left on device")

func (m *fullMeta) CommitState(s types.PersistentState) error {
	if m.commits++; m.commits > 1 {
		return errFull
	}
	return m.BoltMetaDB.CommitState(s)
}

const mendSegment = 16 << 10

// fullSegment makes a log whose first segment is full while the second one was
// not begun, and gives its last index and the length of what is before the
// append that filled it.
func fullSegment(t *testing.T, dir string) (last uint64, before int) {
	t.Helper()
	w, err := wal.Open(dir, wal.WithLogger(hclog.NewNullLogger()), wal.WithSegmentSize(mendSegment), wal.WithMetaStore(&fullMeta{}))
	if err != nil {
		t.Fatal(err)
	}
	for {
		b, err := readUsed(onlySegment(t, dir))
		if err != nil {
			t.Fatal(err)
		}
		length, _ := goodPrefix(b)
		logs := []*raft.Log{mendEntry(last + 1), mendEntry(last + 2)}
		if err := w.StoreLogs(logs); errors.Is(err, wal.ErrSealed) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		before, last = length, last+2
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return last, before
}

func mendEntry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 1, Type: raft.LogNoop, Data: make([]byte, 500+index%50)}
}

func onlySegment(t *testing.T, dir string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil || len(names) != 1 {
		t.Fatalf("segments %v, %v", names, err)
	}
	return names[0]
}

// goesOn opens a log after mending it, appends, into the next segment too, and
// reads all of it. It gives the last index before.
func goesOn(t *testing.T, dir string) (last uint64) {
	t.Helper()
	if err := MendLog(dir); err != nil {
		t.Fatal(err)
	}
	w, err := wal.Open(dir, wal.WithLogger(hclog.NewNullLogger()), wal.WithSegmentSize(mendSegment))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	last, _ = w.LastIndex()
	for i := range uint64(4) { // the first fills a torn segment again
		if err := w.StoreLogs([]*raft.Log{mendEntry(last + 1 + i)}); err != nil {
			t.Fatalf("append %d after index %d: %v", i, last, err)
		}
	}
	end, _ := w.LastIndex()
	for i := uint64(1); i <= end; i++ {
		var l raft.Log
		if err := w.GetLog(i, &l); err != nil || l.Index != i || len(l.Data) != len(mendEntry(i).Data) {
			t.Fatalf("entry %d of %d: %v", i, end, err)
		}
	}
	return last
}

// The process ends after the append that fills a segment, before the next
// segment is begun: killed in between, or because the disk was full.
func TestALogThatEndsBetweenTwoSegmentsGoesOn(t *testing.T) {
	dir := t.TempDir()
	want, _ := fullSegment(t, dir)
	if got := goesOn(t, dir); got != want {
		t.Errorf("the log ends at %d, %d was stored", got, want)
	}
}

// The append that fills a segment is torn, wherever: it was never acknowledged,
// and the log goes on after the one before.
func TestALogWhoseLastAppendOfASegmentIsTornGoesOn(t *testing.T) {
	t.Parallel()
	from := t.TempDir()
	last, before := fullSegment(t, from)
	name := onlySegment(t, from)
	content, err := readUsed(name)
	if err != nil {
		t.Fatal(err)
	}
	end, _ := goodPrefix(content)
	for at := before; at < end; at += every(end - before) {
		dir := t.TempDir()
		copyFlat(t, from, dir)
		torn := slices.Clone(content)
		clear(torn[at:])
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(name)), torn, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := goesOn(t, dir); got != last-2 {
			t.Fatalf("torn at byte %d of %d to %d: the log ends at %d, acknowledged were %d", at, before, end, got, last-2)
		}
	}
}

// A process may end before it has made the next file of the log: it is made at the start.
// If there were entries in it, somebody has taken it away.
func TestTheLastFileIsMissedOnceItWasBegun(t *testing.T) {
	const size = 64 << 10
	dir := t.TempDir()
	store := func(w filedLog, index uint64) {
		t.Helper()
		if err := errors.Join(w.StoreLog(mendEntry(index)), w.DeleteRange(index+1, index+1)); err != nil { // which waits for the next file
			t.Fatal(err)
		}
	}
	last := func() string {
		names, err := filepath.Glob(filepath.Join(dir, "*.wal"))
		if err != nil {
			t.Fatal(err)
		}
		return slices.Max(names)
	}
	w, next := openWAL(t, dir, size), uint64(1)
	for first := last(); last() == first; next++ {
		store(w, next)
	}
	if err := errors.Join(w.Close(), os.Remove(last()), MendLog(dir)); err != nil {
		t.Fatal(err)
	}
	w = openWAL(t, dir, size)
	if end, err := w.LastIndex(); err != nil || end != next-1 {
		t.Fatalf("the log ends at %d, %v; %d were stored", end, err, next-1)
	}
	store(w, next)
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	name := last()
	if err := os.Rename(name, name+".away"); err != nil {
		t.Fatal(err)
	}
	if err := MendLog(dir); !errors.Is(err, ErrLogDamaged) || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a log without its last file is taken: %v", err)
	}
	if err := errors.Join(os.Rename(name+".away", name), MendLog(dir)); err != nil {
		t.Errorf("with its last file: %v", err)
	}
}

// A log that needs nothing stays as it is.
func TestMendingChangesNothingInAGoodLog(t *testing.T) {
	d := writeLog(t)
	before, err := os.ReadFile(d.segment)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(MendLog(d.dir), MendLog(t.TempDir())); err != nil {
		t.Fatal(err)
	}
	after, err := os.ReadFile(d.segment)
	if err != nil || !slices.Equal(before, after) {
		t.Errorf("the segment has changed, or %v", err)
	}
	if last, err := d.open(t, after); err != nil || last != d.last {
		t.Errorf("the log ends at %d, %v", last, err)
	}
}

// Segments without the store's record are no leftovers: what opens the log would
// remove them.
func TestSegmentsWithoutTheirRecordAreKept(t *testing.T) {
	d := writeLog(t)
	record := filepath.Join(d.dir, metaFile)
	if err := os.Rename(record, record+".lost"); err != nil {
		t.Fatal(err)
	}
	if err := MendLog(d.dir); !errors.Is(err, ErrLogDamaged) {
		t.Fatalf("a log without its record is taken: %v", err)
	}
	if err := os.Rename(record+".lost", record); err != nil {
		t.Fatal(err)
	}
	if last, err := d.open(t, d.content); err != nil || last != d.last {
		t.Errorf("with its record, the log ends at %d, %v, and not at %d", last, err, d.last)
	}
}

// A log that was cut back goes on in a segment before others, which are removed next.
// A process that ends in between leaves them, and what the disk has changed in the
// log's own last segment is no torn append.
func TestTheLastSegmentIsNotAlwaysTheLastFile(t *testing.T) {
	d := writeLog(t)
	left := filepath.Join(d.dir, "00000000000000099999-0000000000000063.wal")
	content := slices.Clone(d.content)
	content[(d.ends[3]+d.ends[4])/2] ^= 1
	if err := errors.Join(os.WriteFile(left, d.content, 0o600), os.WriteFile(d.segment, content, 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := MendLog(d.dir); !errors.Is(err, ErrLogDamaged) || !strings.Contains(err.Error(), d.segment+": it does not make sense") {
		t.Errorf("a damaged log is mended: %v", err)
	}
	if after, err := os.ReadFile(d.segment); err != nil || !slices.Equal(after, content) {
		t.Errorf("what is left of the log was changed, or %v", err)
	}
}

func copyFlat(t *testing.T, from, to string) {
	t.Helper()
	entries, err := os.ReadDir(from)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		b, err := os.ReadFile(filepath.Join(from, e.Name()))
		if err == nil {
			err = os.WriteFile(filepath.Join(to, e.Name()), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// What a start finds need not be on disk: the last append is written again,
// and no other.
func TestTheLastAppendIsWrittenAgain(t *testing.T) {
	d := writeLog(t)
	long := time.Now().Add(-time.Hour)
	if err := os.Chtimes(d.segment, long, long); err != nil {
		t.Fatal(err)
	}
	if err := MendLog(d.dir); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(d.segment); err != nil || !info.ModTime().After(long) {
		t.Errorf("nothing was written: %v", err)
	}
	if got, err := os.ReadFile(d.segment); err != nil || !bytes.Equal(got, d.content) {
		t.Errorf("the log is another one: %v", err)
	}
	end, latest := goodPrefix(d.content)
	if want := d.ends[len(d.ends)-2:]; latest != want[0] || end != want[1] {
		t.Errorf("the last append is taken to be %d to %d, want %v", latest, end, want)
	}
}
