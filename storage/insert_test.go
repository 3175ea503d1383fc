package storage

import (
	"fmt"
	"maps"
	"testing"
)

func queueKey(i int) []byte { return fmt.Appendf(nil, "q%06d", i) }

// A session is renewed again and again, and has another row in the index of times each time. These
// must neither bring the next checkpoint nearer by much, nor be a part of it.
func TestInsertedRowsGoWithoutATombstone(t *testing.T) {
	t.Parallel()
	const renewals = 10_000
	db := tempDB(t, Options{})
	entry(db, func(b *Batch) { b.Insert(queueKey(0), nil) })
	checkpoint(t, db)
	entry(db, func(b *Batch) { b.Set(queueKey(0), []byte("changed")) })
	for i := range renewals {
		entry(db, func(b *Batch) {
			if i%2 == 0 && firstRow(b) != string(queueKey(i)) { // so half of them were in order
				t.Errorf("the first row is %s, want %s", firstRow(b), queueKey(i))
			}
			b.Delete(queueKey(i))
			b.Insert(queueKey(i+1), nil)
		})
	}
	if n := db.Stats().OverlayRows; n != 2 {
		t.Errorf("%d rows are in memory, want the last one and the tombstone of the first", n)
	}
	if each, key := db.OverlayBytes()/renewals, int64(len(queueKey(0))); each != key {
		t.Errorf("%d bytes are counted for a row that is gone, want the %d of its key", each, key)
	}
	checkpoint(t, db)
	if got, want := dbContents(t, db), map[string]string{string(queueKey(renewals)): ""}; !maps.Equal(got, want) {
		t.Errorf("the table has %v, want %v", got, want)
	}
}

// A lock that was held during a checkpoint is released, taken and released.
func TestARowInsertedOverATombstoneLeavesOne(t *testing.T) {
	t.Parallel()
	db, lock := tempDB(t, Options{}), []byte("lock")
	entry(db, func(b *Batch) { b.Insert(lock, nil) })
	checkpoint(t, db)
	entry(db, func(b *Batch) {
		b.Delete(lock)
		b.Insert(lock, nil)
		b.Delete(lock)
	})
	if rows := dbContents(t, db); len(rows) != 0 {
		t.Errorf("what was deleted is there: %v", rows)
	}
}

// A queue was filled at once and is emptied one by one. Nothing is left of its first rows for anybody to pass.
func TestInsertedRowsThatWereInOrderLeaveNothing(t *testing.T) {
	t.Parallel()
	const rows, taken = 1000, 400
	db := tempDB(t, Options{})
	entry(db, func(b *Batch) {
		for i := range rows {
			b.Insert(queueKey(i), nil)
		}
		for range taken {
			b.Delete([]byte(firstRow(b)))
		}
		first := func(_, _ []byte) bool { return false }
		if !db.ascend(nil, nil, walk{most: 1}, first) {
			t.Error("a deleted row lies before the first")
		}
	})
	checkpoint(t, db)
	if n := len(dbContents(t, db)); n != rows-taken {
		t.Errorf("%d rows are left, want %d", n, rows-taken)
	}
}

// A command that was undone has never been: the next one may lay the same rows, below those of the shelves.
func TestAnInsertThatWasUndoneHidesNoRun(t *testing.T) {
	t.Parallel()
	db := tempDB(t, Options{leastRun: 2})
	rows := []Row{{Key: []byte(runKey(1, 1))}, {Key: []byte(runKey(1, 2))}}
	entry(db, func(b *Batch) {
		for _, r := range rows {
			b.Insert(r.Key, nil)
		}
		contents(b) // they are in order now
		b.RollbackTo(Mark{rows: 1})
		contents(b)
		b.RollbackTo(Mark{})
		b.SetRun(rows)
	})
	if got := dbContents(t, db); len(got) != len(rows) {
		t.Errorf("of %d rows there are %v", len(rows), got)
	}
}
