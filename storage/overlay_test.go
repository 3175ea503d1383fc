package storage

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"unsafe"
	"weak"
)

// Writers are held back, and checkpoints begin, by OverlayBytes. Values that no log entry brought, as those of a
// COPY, are in no other account: one that is replaced, deleted or undone is either let go or stays in this one.
func TestValuesThatAreGoneAreFreedOrCounted(t *testing.T) {
	t.Parallel()
	const size, rounds = 64 << 10, 100
	inOrder := func(b *Batch) { b.Look(nil, nil, func(_, _ []byte) bool { return true }) }
	for _, c := range []struct {
		name  string
		do    func(b *Batch, key, value []byte)
		copy  bool // a long read begins after each batch
		freed bool // so that no checkpoint is due
	}{
		{name: "undone", freed: true, do: func(b *Batch, key, value []byte) {
			b.Set(key, value)
			b.RollbackTo(Mark{})
		}},
		{name: "replaced and undone", freed: true, do: func(b *Batch, key, value []byte) {
			b.Set(bytes.Clone(key), nil)
			before := b.Mark()
			b.Set(key, value)
			b.RollbackTo(before)
		}},
		{name: "replaced", freed: true, do: func(b *Batch, _, value []byte) { b.Set([]byte("the same"), value) }},
		{name: "replaced beside long reads", copy: true, do: func(b *Batch, _, value []byte) { b.Set([]byte("the same"), value) }},
		{name: "inserted and deleted", freed: true, do: func(b *Batch, key, value []byte) {
			b.Insert(key, value)
			b.Delete(bytes.Clone(key))
		}},
		{name: "undone in order", do: func(b *Batch, key, value []byte) {
			key[0] = key[len(key)-1] // a shelf that nobody reads again
			b.Set(key, value)
			b.Look(key, []byte{key[0] + 1}, func(_, _ []byte) bool { return true })
			b.RollbackTo(Mark{})
		}},
		{name: "deleted from among others in order", do: func(b *Batch, key, value []byte) {
			key[0] = key[len(key)-1]
			b.Set(key, value)
			for i := range nodeWidth {
				b.Set(fmt.Appendf(nil, "%s %d", key, i), nil)
			}
			inOrder(b)
			b.Delete(bytes.Clone(key))
			inOrder(b)
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			db := tempDB(t, Options{})
			var values []weak.Pointer[[size]byte]
			for i := range rounds {
				row := new([size]byte) // key and value side by side, as the typed layer makes them
				values = append(values, weak.Make(row))
				b := db.Begin()
				row[0], row[1] = 'k', byte(i+1)
				c.do(b, row[:2:2], row[2:])
				b.Commit(State{Index: uint64(i + 1)})
				if c.copy {
					s, err := db.Snapshot()
					if err != nil {
						t.Fatal(err)
					}
					s.Close()
				}
			}
			runtime.GC()
			var alive int64
			for _, v := range values {
				if v.Value() != nil {
					alive += size
				}
			}
			switch counted := db.OverlayBytes(); {
			case alive > counted:
				t.Errorf("%d bytes of values are in memory, and %d are counted", alive, counted)
			case c.freed && counted > 2*size:
				t.Errorf("%d bytes are counted for one value of %d at most", counted, size)
			}
		})
	}
}

// The index of an overlay does not shrink: after a large rollback a checkpoint has to come for it.
func TestRoomOfRowsThatWereUndoneIsCounted(t *testing.T) {
	t.Parallel()
	db := tempDB(t, Options{})
	b := db.Begin()
	for i := range 10_000 {
		b.Set(fmt.Appendf(nil, "key %d", i), nil)
	}
	b.Abort()
	if room, counted := int64(db.active.index.n)*int64(unsafe.Sizeof(indexed{})), db.OverlayBytes(); counted < room {
		t.Errorf("the index takes %d bytes, and %d are counted", room, counted)
	}
}
