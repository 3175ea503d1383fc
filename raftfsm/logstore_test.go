package raftfsm

import (
	"errors"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// brokenLog is a log store whose disk fails.
type brokenLog struct {
	*raft.InmemStore
	err error
}

func (b *brokenLog) StoreLogs(logs []*raft.Log) error {
	if b.err != nil {
		return b.err
	}
	return b.InmemStore.StoreLogs(logs)
}

func (b *brokenLog) DeleteRange(first, last uint64) error {
	if b.err != nil {
		return b.err
	}
	return b.InmemStore.DeleteRange(first, last)
}

type monotonic struct {
	*raft.InmemStore
	is bool
}

func (m monotonic) IsMonotonic() bool { return m.is }

func TestLogStoreSaysWhetherItIsMonotonic(t *testing.T) {
	for _, c := range []struct {
		inner raft.LogStore
		want  bool
	}{
		{monotonic{raft.NewInmemStore(), true}, true},
		{monotonic{raft.NewInmemStore(), false}, false},
		{raft.NewInmemStore(), false},
	} {
		if got := NewLogStore(c.inner, nil).IsMonotonic(); got != c.want {
			t.Errorf("%T: %v", c.inner, got)
		}
	}
	if !openLog(t, t.TempDir()).IsMonotonic() {
		t.Error("the product's log is monotonic, and raft must know it")
	}
}

func TestAnEntryThatWasRemovedIsNotFound(t *testing.T) {
	l := openLog(t, t.TempDir())
	appendLogs(t, l, 1, 3, 1)
	if err := l.DeleteRange(1, 1); err != nil {
		t.Fatal(err)
	}
	if err := l.GetLog(1, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("the first entry: %v", err)
	}
	if err := l.GetLog(2, new(raft.Log)); err != nil {
		t.Errorf("the second entry: %v", err)
	}
}

// brokenStable is a stable store whose disk fails.
type brokenStable struct {
	*raft.InmemStore
	err error
}

func (b brokenStable) Set([]byte, []byte) error       { return b.err }
func (b brokenStable) SetUint64([]byte, uint64) error { return b.err }

// Rule 6, for raft's term and vote.
func TestATermThatCannotBeWrittenDownIsFatal(t *testing.T) {
	disk := errors.New("input/output error")
	for name, write := range map[string]func(*StableStore) error{
		"term": func(s *StableStore) error { return s.SetUint64([]byte("CurrentTerm"), 7) },
		"vote": func(s *StableStore) error { return s.Set([]byte("LastVoteCand"), []byte("alice")) },
	} {
		var fatal []error
		note := func(err error) { fatal = append(fatal, err) }
		if err := write(NewStableStore(raft.NewInmemStore(), note)); err != nil || len(fatal) > 0 {
			t.Errorf("%s: error %v, fatal %v", name, err, fatal)
		}
		if err := write(NewStableStore(brokenStable{raft.NewInmemStore(), disk}, note)); !errors.Is(err, disk) || len(fatal) != 1 || !errors.Is(fatal[0], disk) {
			t.Errorf("%s: error %v, fatal %v", name, err, fatal)
		}
	}
}

// Rule 6: a failed append or truncation ends the process.
func TestLogStoreErrorsAreFatal(t *testing.T) {
	disk := errors.New("no space left on device")
	for name, do := range map[string]func(*LogStore) error{
		"append":   func(s *LogStore) error { return s.StoreLog(entry(1, request(bob, 1, 1, set("k", 1)))) },
		"truncate": func(s *LogStore) error { return s.DeleteRange(1, 2) },
	} {
		var fatal []error
		s := NewLogStore(&brokenLog{InmemStore: raft.NewInmemStore(), err: disk},
			func(err error) { fatal = append(fatal, err) })
		if err := do(s); !errors.Is(err, disk) || len(fatal) != 1 || !errors.Is(fatal[0], disk) {
			t.Errorf("%s: error %v, fatal %v", name, err, fatal)
		}
	}
}

// Rule 8: a bit that flipped on disk is noticed when the entry is read.
func TestLogStoreChecksEntries(t *testing.T) {
	inner := raft.NewInmemStore()
	var fatal []error
	s := NewLogStore(inner, func(err error) { fatal = append(fatal, err) })
	good, bad := entry(1, request(bob, 1, 1, set("k", 1))), entry(2, request(bob, 1, 2, set("k", 2)))
	bad.Data[30] ^= 4
	config := &raft.Log{Index: 3, Type: raft.LogConfiguration, Data: []byte("raft's own")}
	if err := inner.StoreLogs([]*raft.Log{good, bad, config}); err != nil {
		t.Fatal(err)
	}
	var l raft.Log
	for _, i := range []uint64{1, 3} {
		if err := s.GetLog(i, &l); err != nil {
			t.Errorf("entry %d: %v", i, err)
		}
	}
	if err := s.GetLog(4, &l); !errors.Is(err, raft.ErrLogNotFound) || len(fatal) > 0 {
		t.Errorf("an entry that does not exist: %v, fatal %v", err, fatal)
	}
	if err := s.GetLog(2, &l); !errors.Is(err, ErrDamaged) || len(fatal) != 1 {
		t.Errorf("a damaged entry: %v, fatal %v", err, fatal)
	}
}

// What raft keeps beside the data is covered too: an entry that has become a no-op would be left out.
func TestLogStoreChecksWhatRaftSaysOfAnEntry(t *testing.T) {
	for name, damage := range map[string]func(*raft.Log){
		"term":  func(l *raft.Log) { l.Term ^= 2 },
		"type":  func(l *raft.Log) { l.Type = raft.LogNoop },
		"index": func(l *raft.Log) { l.Index++ },
		"data":  func(l *raft.Log) { l.Data = append([]byte("x"), l.Data[1:]...) },
	} {
		for _, stored := range []*raft.Log{entry(1, request(bob, 1, 1, set("k", 1))), {Index: 1, Type: raft.LogConfiguration, Data: []byte("raft's own")}} {
			fatal := 0
			s := NewLogStore(rotten{raft.NewInmemStore(), damage}, func(error) { fatal++ })
			if err := s.StoreLog(stored); err != nil {
				t.Fatal(err)
			}
			if err := s.GetLog(1, new(raft.Log)); err == nil || fatal != 1 {
				t.Errorf("a %v with another %s: %v, fatal %d times", stored.Type, name, err, fatal)
			}
		}
	}
}

// rotten gives other entries than it was given.
type rotten struct {
	raft.LogStore
	damage func(*raft.Log)
}

func (r rotten) GetLog(index uint64, l *raft.Log) error {
	defer r.damage(l)
	return r.LogStore.GetLog(index, l)
}

// interrupted is a file system on which something happens before the next read.
type interrupted struct {
	walfs.FS
	by atomic.Pointer[func()]
}

func (i *interrupted) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := i.FS.Create(dir, name, size)
	return interruptedFile{f, i}, err
}

type interruptedFile struct {
	types.WritableFile
	on *interrupted
}

func (f interruptedFile) ReadAt(p []byte, at int64) (int, error) {
	if by := f.on.by.Swap(nil); by != nil {
		(*by)()
	}
	return f.WritableFile.ReadAt(p, at)
}

// A leader reads for a follower that is behind while checkpoints cut its log. A file that
// was closed under the reader would be a storage error, and the end of the process.
func TestAnEntryIsReadWhileItsFileIsRemoved(t *testing.T) {
	dir, files := t.TempDir(), new(interrupted)
	w, err := wal.Open(dir, wal.WithSegmentFiler(segment.NewFiler(dir, files)))
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	logs := NewLogStore(w, func(err error) { t.Errorf("fatal: %v", err) })
	appendLogs(t, logs, 1, 3, 1)

	removed := make(chan error, 1)
	remove := func() { // as far as that gets without the reader
		go func() { removed <- errors.Join(logs.DeleteRange(1, 1), logs.DeleteRange(2, 3)) }()
		for len(removed) == 0 && logs.files.TryRLock() {
			logs.files.RUnlock()
			runtime.Gosched()
		}
	}
	files.by.Store(&remove)
	var l raft.Log
	if err := logs.GetLog(2, &l); err != nil || l.Index != 2 {
		t.Errorf("entry %d was read: %v", l.Index, err)
	}
	if err := <-removed; err != nil {
		t.Fatal(err)
	}
	if err := logs.GetLog(2, &l); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("afterwards: %v", err)
	}
}

// A node that stops in good order must not end with a storage error.
func TestWhoReadsTheLogAfterItsEndIsNotFatal(t *testing.T) {
	w, err := wal.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	logs := NewLogStore(w, func(err error) { t.Errorf("fatal: %v", err) })
	appendLogs(t, logs, 1, 1, 1)
	logs.End()
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	_, first := logs.FirstIndex()
	_, last := logs.LastIndex()
	for _, err := range []error{first, last, logs.GetLog(1, new(raft.Log))} {
		if !errors.Is(err, raft.ErrRaftShutdown) {
			t.Errorf("the reader is told: %v", err)
		}
	}
}
