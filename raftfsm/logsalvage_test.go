package raftfsm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// salvaged gives where a copy of the log begins and ends that was damaged, and salvaged for a table.
func (h *usedLog) salvaged(t *testing.T, table uint64, damage func(dir string) error) (first, last uint64) {
	t.Helper()
	dir := t.TempDir()
	copyFlat(t, h.dir, dir)
	if err := damage(dir); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(SalvageLog(dir, table), SalvageLog(dir, table)); err != nil { // as after an interruption
		t.Fatal(err)
	}
	first, last, err := h.has(dir)
	if err != nil {
		t.Fatal(err)
	}
	return first, last
}

func TestALogWithoutItsRecordIsSalvagedWhole(t *testing.T) {
	t.Parallel()
	for _, ending := range endings {
		h := writeUsedLog(t, ending)
		for _, table := range []uint64{h.first - 1, h.first + 5, h.last} {
			first, last := h.salvaged(t, table, func(dir string) error { return os.Remove(filepath.Join(dir, metaFile)) })
			if first > table+1 || last != h.last {
				t.Errorf("%s, a table at %d: of %d to %d there is %d to %d", ending, table, h.first, h.last, first, last)
			}
		}
	}
}

// What is gone or damaged behind the table ends the log. Before it, it costs nothing.
func TestALogIsSalvagedAsFarAsNoEntryIsMissing(t *testing.T) {
	t.Parallel()
	h := writeUsedLog(t, "next file")
	r, err := readRecord(h.dir)
	if err != nil || len(r.Segments) < 4 {
		t.Fatalf("%d files, %v", len(r.Segments), err)
	}
	second := r.Segments[1]
	gone := func(dir string) error { return os.Remove(segmentPath(dir, second)) }
	rotten := func(dir string) error {
		b, err := os.ReadFile(segmentPath(dir, second))
		if err != nil {
			return err
		}
		b[1500] ^= 1 // in its third entry
		return os.WriteFile(segmentPath(dir, second), b, 0o600)
	}
	for i, c := range []struct {
		damage      func(string) error
		table, last uint64
	}{
		{gone, h.first, second.BaseIndex - 1},
		{gone, second.BaseIndex, 0},
		{gone, second.MaxIndex, h.last},
		{rotten, h.first, second.BaseIndex + 1},
		{rotten, second.MaxIndex, h.last},
	} {
		if _, last := h.salvaged(t, c.table, c.damage); last != c.last {
			t.Errorf("case %d: the log ends at %d, not at %d", i, last, c.last)
		}
	}
}

// A process that ends between cutting the log back and removing files leaves entries that are void.
func TestEntriesThatWereCutOffAreNotSalvaged(t *testing.T) {
	t.Parallel()
	h, left := writeUsedLog(t, "next file"), t.TempDir()
	copyFlat(t, h.dir, left)
	w, err := openUsedLog(h.dir)
	if err != nil {
		t.Fatal(err)
	}
	next := mendEntry(h.first + 3)
	next.Term, h.terms[next.Index] = 8, 8
	if err := errors.Join(w.DeleteRange(next.Index, h.last), w.StoreLog(next), w.Close()); err != nil {
		t.Fatal(err)
	}
	_, last := h.salvaged(t, h.first, func(dir string) (err error) {
		back := slices.DeleteFunc(segmentNames(t, left), func(name string) bool {
			return os.Link(name, filepath.Join(dir, filepath.Base(name))) != nil // it is there
		})
		if len(back) < 2 {
			return fmt.Errorf("%d files were cut off", len(back))
		}
		return nil
	})
	if last != next.Index {
		t.Errorf("the log ends at %d, not at %d", last, next.Index)
	}
}
