package raftfsm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// usedLog is a log that has been through what changes its record.
type usedLog struct {
	dir         string
	first, last uint64
	terms       map[uint64]uint64 // of its entries
}

const usedSegment = 4 << 10

func openUsedLog(dir string) (*wal.WAL, error) {
	return wal.Open(dir, wal.WithLogger(hclog.NewNullLogger()), wal.WithSegmentSize(usedSegment))
}

// endings are what may have been written into a record last: bbolt forgets that without a word if its first pages are hit.
var endings = []string{"vote", "next file", "beginning cut", "end cut"}

// writeUsedLog makes a log of several files, whose beginning and end were cut off.
func writeUsedLog(t *testing.T, ending string) *usedLog {
	t.Helper()
	h := &usedLog{dir: t.TempDir(), first: 1, terms: map[uint64]uint64{}}
	w, err := openUsedLog(h.dir)
	term := uint64(1)
	store := func(n int) {
		for range n {
			h.last++
			l := mendEntry(h.last)
			l.Term, h.terms[h.last] = term, term
			l.Extensions = sumOf(l)
			err = errors.Join(err, w.StoreLog(l))
		}
	}
	steps := map[string]func(){
		"vote": func() {
			term++
			err = errors.Join(err, w.SetUint64(KeyTerm, term+1)) // which the next cut goes by
		},
		"next file": func() { store(8) },
		"beginning cut": func() {
			err = errors.Join(err, w.DeleteRange(h.first, h.first+9))
			h.first += 10
		},
		"end cut": func() {
			err = errors.Join(err, w.DeleteRange(h.last-1, h.last))
			h.last, term = h.last-2, term+1
			store(3)
		},
	}
	if err != nil {
		t.Fatal(err)
	}
	store(26)
	for _, step := range []string{"vote", "beginning cut", "end cut", "vote", ending} {
		steps[step]()
	}
	if err = errors.Join(err, w.DeleteRange(h.last+1, h.last+1), w.Close()); err != nil { // the first waits for the next file
		t.Fatal(err)
	}
	return h
}

// has opens a log as a member does, and says where it begins and ends. Its entries must be those that were
// written, and it must go on.
func (h *usedLog) has(dir string) (first, last uint64, err error) {
	if err := MendLog(dir); err != nil {
		return 0, 0, err
	}
	w, err := openUsedLog(dir)
	if err != nil {
		return 0, 0, err
	}
	defer w.Close()
	first, _ = w.FirstIndex()
	last, _ = w.LastIndex()
	for i := first; i <= last && i > 0; i++ {
		var l raft.Log
		if err := w.GetLog(i, &l); err != nil || l.Index != i || l.Term != h.terms[i] {
			return 0, 0, fmt.Errorf("entry %d of %d to %d is %d of term %d, %v", i, first, last, l.Index, l.Term, err)
		}
	}
	next := mendEntry(last + 1)
	next.Data = make([]byte, usedSegment) // fills the file
	return first, last, errors.Join(w.SetUint64(KeyTerm, 9), w.StoreLog(next), w.StoreLog(mendEntry(last+2)))
}

func segmentNames(t *testing.T, dir string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// The record has no sums, and raft-wal removes each file that it does not name.
func TestABitThatTurnsOverInTheLogsRecordCostsNoEntry(t *testing.T) {
	t.Parallel()
	for _, ending := range endings {
		t.Run(ending, func(t *testing.T) {
			t.Parallel()
			h := writeUsedLog(t, ending)
			record, err := os.ReadFile(filepath.Join(h.dir, metaFile))
			if err != nil {
				t.Fatal(err)
			}
			var used []int // bytes that are not far from one that is not zero
			for at := range record {
				if slices.Max(record[at&^15:at&^15+16]) > 0 {
					used = append(used, at)
				}
			}
			heads := []int{16, os.Getpagesize() + 16}
			for bit := 0; bit < 8*len(used); bit += every(8 * len(used) * len(endings)) {
				h.withBit(t, record, used[bit/8], bit%8)
			}
			for _, at := range heads {
				h.withBit(t, record, at, 0)
			}
		})
	}
}

func (h *usedLog) withBit(t *testing.T, record []byte, at, bit int) {
	t.Helper()
	dir := h.dir + "-copy"
	bad := slices.Clone(record)
	bad[at] ^= 1 << bit
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	copyFlat(t, h.dir, dir)
	if err := os.WriteFile(filepath.Join(dir, metaFile), bad, 0o600); err != nil {
		t.Fatal(err)
	}
	where := fmt.Sprintf("bit %d of byte %d (%q)", bit, at, bad[max(at-14, 0):at+2])
	defer func() {
		if p := recover(); p != nil {
			t.Errorf("%s: a panic: %v", where, p)
		}
	}()
	files := segmentNames(t, dir)
	first, last, err := h.has(dir)
	if errors.Is(err, ErrLogDamaged) {
		if left := segmentNames(t, dir); !slices.Equal(left, files) {
			t.Errorf("%s: of %v there is left %v", where, files, left)
		}
		return
	}
	// Where it begins is a matter between log and table: Reconcile.
	if err != nil || last != h.last || first > last {
		t.Errorf("%s: the log has %d to %d, %v; it had %d to %d", where, first, last, err, h.first, h.last)
	}
}
