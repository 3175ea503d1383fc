package storage

import (
	"bytes"
	"slices"

	"go.etcd.io/bbolt"
)

// Limits of a row, in bytes. They are those of the data file, where a sum follows
// each value.
const (
	MaxKey   = bbolt.MaxKeySize
	MaxValue = bbolt.MaxValueSize - sumSize
)

// Batch is a group of changes that readers see all at once. Only the apply
// goroutine uses it. From Begin to Commit it keeps readers out, so it must be
// short: one log entry.
type Batch struct {
	db   *DB
	undo []undo
	// rooms are what SetRoom replaced. Between two marks only the first change of a
	// room is noted.
	rooms []roomChange
	noted [RoomCount]bool
	given int64 // see Given
	waits int   // see Waits
	// uncounted is how many of undo were there when a range was last counted: they do not say what
	// they have done to it.
	uncounted int
}

type roomChange struct {
	slot   int
	former Room
}

// undo is what a Set or a Delete replaced in the active overlay.
type undo struct {
	key      []byte
	former   []byte
	replaced bool
	run      bool // key is the first of a run that was put
	rows     int8 // how many more there were then, of what counts counts
}

// Mark is a point in a batch to roll back to.
type Mark struct{ rows, rooms int }

// Begin starts a batch. It waits for readers and must be followed by Commit
// or Abort.
func (db *DB) Begin() *Batch {
	db.mu.Lock()
	return &db.batch
}

// Get implements Reader. What it returns lives on.
func (b *Batch) Get(key []byte) (value []byte, ok bool) {
	if value, ok := b.db.inMemory(key); ok {
		return value, value != nil
	}
	if value = b.db.written(key); value == nil {
		return nil, false
	}
	return append(make([]byte, 0, len(value)), value...), true
}

// written gives the value of a row as it is in the data file below the overlays, for the
// apply goroutine, which has looked in these.
func (db *DB) written(key []byte) []byte {
	value, ok := db.recent.get(key)
	if !ok {
		value, _ = db.base.rows.Get(key, db.batch.patience())
	}
	return value
}

func (b *Batch) patience() patience { return patience{waits: &b.waits} }

// Cold implements Loader.
func (b *Batch) Cold() bool { return b.db.base.rows.tree.cold() }

// Load implements Loader.
func (b *Batch) Load(keys [][]byte) { b.db.base.load(keys, b.db.aboveFile, b.patience()) }

// Ascend implements Reader. What it hands to fn lives on.
func (b *Batch) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	b.db.view.ascend(from, to, walk{lasting: true, patience: b.patience()}, fn)
}

// Descend implements Reader. What it hands to fn lives on.
func (b *Batch) Descend(from, to []byte, fn func(key, value []byte) bool) {
	b.db.view.descend(from, to, walk{lasting: true, patience: b.patience()}, fn)
}

// Look implements Writer.
func (b *Batch) Look(from, to []byte, fn func(key, value []byte) bool) {
	b.db.view.ascend(from, to, walk{patience: b.patience()}, fn)
}

// LookBack implements Writer.
func (b *Batch) LookBack(from, to []byte, fn func(key, value []byte) bool) {
	b.db.view.descend(from, to, walk{patience: b.patience()}, fn)
}

// Set implements Writer. It panics if the key is empty or a limit is
// exceeded: callers check what comes from clients.
func (b *Batch) Set(key, value []byte) { b.put(validRow(key, value), false) }

// Insert implements Writer. It panics as Set does.
func (b *Batch) Insert(key, value []byte) { b.put(validRow(key, value), true) }

func validRow(key, value []byte) row {
	if len(key) == 0 || len(key) > MaxKey || len(value) > MaxValue {
		panic("storage: row outside of its limits")
	}
	if value == nil {
		value = noBytes
	}
	return row{key, value}
}

// Delete is Remove of a row that may not be there.
func (b *Batch) Delete(key []byte) { b.put(tombstone(key), false) }

// Remove implements Writer.
func (b *Batch) Remove(key []byte) { b.put(tombstone(key), true) }

func tombstone(key []byte) row {
	if len(key) == 0 || len(key) > MaxKey {
		panic("storage: key outside of its limits")
	}
	return row{key: key}
}

// Change implements Writer.
func (b *Batch) Change(rows []Row) {
	b.undo = slices.Grow(b.undo, len(rows)+len(rows)/8) // what comes after them must not move them all
	if len(rows) >= fewRecent {
		defer b.db.active.shelf(rows[0].Key).flood()()
	}
	var keys [fetchStep][]byte
	for some := range slices.Chunk(rows, fetchStep) {
		for i := range some {
			keys[i] = some[i].Key
		}
		b.db.active.fetch(keys[:len(some)], true)
		for _, r := range some {
			if r.Value == nil {
				b.Delete(r.Key)
			} else {
				b.Set(r.Key, r.Value)
			}
		}
	}
}

// Given is how many bytes of rows were set or deleted since Begin, whether that
// was undone or not. It is the same on every node.
func (b *Batch) Given() int64 { return b.given }

// put is told whether the caller is sure that there is one row more then, or one less.
func (b *Batch) put(r row, sure bool) {
	b.given += int64(len(r.key) + len(r.value))
	if r.value != nil {
		b.db.gaps.cut(r.key)
	}
	var former []byte
	var replaced bool
	if r.value == nil && b.db.active.alone(r.key) {
		former, replaced = b.db.active.forget(r.key)
	} else {
		former, replaced = b.db.active.put(r, sure && r.value != nil)
	}
	u := undo{key: r.key, former: former, replaced: replaced}
	if b.db.counts.concern[r.key[0]] && b.db.counts.concerns(r.key) {
		by := b.db.difference(r, former, replaced, sure)
		b.db.counts.note(r.key, by)
		u.rows = int8(by)
	}
	b.undo = append(b.undo, u)
}

// Room implements Reader.
func (b *Batch) Room(slot int) Room { return b.db.state.Rooms[slot] }

// SetRoom implements Writer.
func (b *Batch) SetRoom(slot int, r Room) {
	if !b.noted[slot] {
		b.noted[slot] = true
		b.rooms = append(b.rooms, roomChange{slot, b.db.state.Rooms[slot]})
	}
	b.db.state.Rooms[slot] = r
}

// Mark gives the present point of the batch.
func (b *Batch) Mark() Mark {
	b.noted = [RoomCount]bool{}
	return Mark{len(b.undo), len(b.rooms)}
}

// RollbackTo undoes every change after m.
func (b *Batch) RollbackTo(m Mark) {
	if m.rows < b.uncounted {
		b.db.counts.forget()
		b.uncounted = 0
	}
	o := b.db.active
	for i := len(b.undo) - 1; i >= m.rows; i-- {
		c := &b.undo[i]
		b.db.counts.note(c.key, -int64(c.rows))
		if c.run {
			b.db.gaps.forget(c.key[0])
			o.dropRun(c.key)
			continue
		}
		// The overlay keeps the key in either case, and it may be in one piece of memory with the value that goes.
		key := bytes.Clone(c.key)
		b.db.gaps.cut(key)
		if c.replaced {
			o.set(row{key, c.former})
		} else {
			o.forget(key)
		}
	}
	clear(b.undo[m.rows:])
	b.undo = b.undo[:m.rows]
	for i := len(b.rooms) - 1; i >= m.rooms; i-- {
		b.db.state.Rooms[b.rooms[i].slot] = b.rooms[i].former
	}
	b.rooms = b.rooms[:m.rooms]
	b.noted = [RoomCount]bool{}
}

// Retain adds n bytes to the account of memory that the rows of this batch
// keep alive: rows refer to the log entry that brought them.
func (b *Batch) Retain(n int) { b.db.active.pinned += int64(n) }

// Commit makes the changes visible, with the state they lead to; its Rooms are
// those of the batch.
func (b *Batch) Commit(s State) {
	if len(b.undo) > 0 || len(b.rooms) > 0 {
		b.db.copied = nil
	}
	s.Rooms = b.db.state.Rooms
	b.db.state = s
	b.end()
}

// Abort undoes all changes of the batch and ends it.
func (b *Batch) Abort() {
	b.RollbackTo(Mark{})
	b.end()
}

// maxUndo is the capacity of the undo log that is kept for the next batch.
const maxUndo = 1 << 14

func (b *Batch) end() {
	clear(b.undo)
	b.undo, b.rooms = b.undo[:0], b.rooms[:0]
	b.noted, b.given, b.uncounted = [RoomCount]bool{}, 0, 0
	if cap(b.undo) > maxUndo {
		b.undo, b.rooms = nil, nil
	}
	b.db.tellDisorder()
	b.db.unlock()
}
