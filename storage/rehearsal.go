package storage

import "bytes"

// Rehearser is a Reader that can find out which pages work to come will need.
type Rehearser interface {
	// Waits grows each time that this reader waits for the disk.
	Waits() int
	// Rehearsal begins one. The Rehearser must not be written to, or ended, while it is used.
	Rehearsal() *Rehearsal
}

// Rehearsal is a Writer whose changes nobody else sees, and which never waits for the disk: it
// ends who would, and notes what he lacks. So pieces of work that would each wait for their own pages
// have them read together beforehand.
//
// It is read and written within Try only. What it hands out dies with it.
type Rehearsal struct {
	view     *view
	above    func(key []byte) (value []byte, ok bool) // the rows that are not looked for in the data file
	patience patience                                 // of Await

	changed btree
	rooms   Rooms

	met   lack   // by the present try
	lacks []lack // of the tries since the last Await
	asked int64  // bytes of all that there have been
}

// lack is what a reader would have waited for.
type lack struct {
	key   []byte // where he was; nil: at several
	spans []span
}

// mostRehearsed is how many bytes are read for one rehearsal. They have to stay in memory until they are used.
const mostRehearsed = 2 * mostLoaded

// Waits implements Rehearser.
func (b *Batch) Waits() int { return b.waits }

// Rehearsal implements Rehearser.
func (b *Batch) Rehearsal() *Rehearsal {
	return &Rehearsal{view: &b.db.view, above: b.db.aboveFile, patience: b.patience(), rooms: b.db.state.Rooms}
}

// Waits implements Rehearser.
func (s *Snapshot) Waits() int { return s.waits }

// Rehearsal implements Rehearser.
func (s *Snapshot) Rehearsal() *Rehearsal {
	return &Rehearsal{view: &s.view, above: s.inMemory, patience: s.patience(), rooms: s.state.Rooms}
}

// stall is the panic that ends who would wait.
type stall struct{}

// Try calls fn, whose changes stay if it says so. Where it would wait for the disk it is ended, and has changed
// nothing; again says that it will get further after Await.
func (r *Rehearsal) Try(fn func() (keep bool)) (again bool) {
	changed, rooms, keep := r.changed.copy(), r.rooms, false
	r.met = lack{}
	defer func() {
		if !keep {
			r.changed, r.rooms = changed, rooms
		}
		if r.met.spans != nil { // else a panic is somebody else's
			again = recover() != nil && r.ask(r.met)
		}
	}()
	keep = fn()
	return false
}

// ask notes a lack for Await, unless it is too much.
func (r *Rehearsal) ask(l lack) bool {
	all := r.asked + spanBytes(l.spans)
	if all > mostRehearsed {
		return false
	}
	r.lacks, r.asked = append(r.lacks, l), all
	return true
}

// Await waits once for all that was lacking, and says whether it is worth trying again.
//
// It is not if everybody has stalled at the same row, as those do who take from one queue: they would get on one by
// one. Instead, as much as each has lacked is read for each on both sides of that row. One of them is in memory as a rule.
func (r *Rehearsal) Await() (again bool) {
	lacks, tree := r.lacks, &r.view.base.rows.tree
	if r.lacks = nil; len(lacks) < 2 {
		return false
	}
	var spans []span
	for _, l := range lacks {
		spans, again = append(spans, l.spans...), again || l.key == nil || !bytes.Equal(l.key, lacks[0].key)
	}
	if again {
		tree.cache.load(tree.mapped, joined(spans, 0), r.patience)
		return true
	}
	for _, way := range [...]errandKind{upward, downward} {
		tree.bring(errand{kind: way, key: lacks[0].key, ahead: min(spanBytes(spans), mostAhead)}, r.patience)
	}
	return false
}

func (r *Rehearsal) noting() patience { return patience{note: &r.met} }

func stallUnless(done bool) {
	if !done {
		panic(stall{})
	}
}

// Get implements Reader.
func (r *Rehearsal) Get(key []byte) ([]byte, bool) {
	value, known := r.inMemory(key)
	if !known {
		value, known = r.view.base.rows.Get(key, r.noting())
		stallUnless(known)
	}
	return value, value != nil
}

func (r *Rehearsal) inMemory(key []byte) (value []byte, ok bool) {
	if value, ok := r.changed.get(key); ok {
		return value, true
	}
	return r.above(key)
}

// Cold implements Loader.
func (r *Rehearsal) Cold() bool { return r.view.base.rows.tree.cold() }

// Load implements Loader.
func (r *Rehearsal) Load(keys [][]byte) { stallUnless(r.view.base.load(keys, r.inMemory, r.noting())) }

// Ascend implements Reader.
func (r *Rehearsal) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	w := weave{fn: fn, order: 1}
	w.more = w.own.seek(&r.changed, from)
	stallUnless(r.view.ascend(from, to, walk{patience: r.noting()}, w.pass))
	w.ownWhile(func(key []byte) bool { return to == nil || bytes.Compare(key, to) < 0 })
}

// Descend implements Reader.
func (r *Rehearsal) Descend(from, to []byte, fn func(key, value []byte) bool) {
	w := weave{fn: fn, order: -1}
	w.more = w.own.seekBefore(&r.changed, to)
	stallUnless(r.view.descend(from, to, walk{patience: r.noting()}, w.pass))
	w.ownWhile(func(key []byte) bool { return bytes.Compare(key, from) >= 0 })
}

// weave puts a rehearsal's own rows between those of a walk over the table.
type weave struct {
	fn    func(key, value []byte) bool
	order int // 1: ascending; -1: descending
	own   btreeCursor
	more  bool // own stands at a row
	ended bool // by fn
}

// pass is given the table's rows.
func (w *weave) pass(key, value []byte) bool {
	last := w.ownWhile(func(own []byte) bool { return bytes.Compare(own, key)*w.order <= 0 })
	w.ended = w.ended || !bytes.Equal(last, key) && !w.fn(key, value)
	return !w.ended
}

// ownWhile passes own rows for as long as it is their turn, and gives the key of the last.
func (w *weave) ownWhile(turn func(key []byte) bool) (last []byte) {
	for w.more && !w.ended && turn(w.own.row().key) {
		r := w.own.row()
		last, w.ended = r.key, r.value != nil && !w.fn(r.key, r.value)
		if w.order > 0 {
			w.more = w.own.next()
		} else {
			w.more = w.own.prev()
		}
	}
	return last
}

// Look implements Writer.
func (r *Rehearsal) Look(from, to []byte, fn func(key, value []byte) bool) { r.Ascend(from, to, fn) }

// LookBack implements Writer.
func (r *Rehearsal) LookBack(from, to []byte, fn func(key, value []byte) bool) {
	r.Descend(from, to, fn)
}

// Set implements Writer.
func (r *Rehearsal) Set(key, value []byte) { r.changed.set(validRow(key, value)) }

// Insert implements Writer.
func (r *Rehearsal) Insert(key, value []byte) { r.Set(key, value) }

// Remove implements Writer.
func (r *Rehearsal) Remove(key []byte) { r.changed.set(tombstone(key)) }

// Change implements Writer.
func (r *Rehearsal) Change(rows []Row) {
	for _, c := range rows {
		r.changed.set(row{c.Key, c.Value})
	}
}

// SetRun implements Writer.
func (r *Rehearsal) SetRun(rows []Row) {
	for _, c := range rows {
		r.Set(c.Key, c.Value)
	}
}

// Room implements Reader.
func (r *Rehearsal) Room(slot int) Room { return r.rooms[slot] }

// SetRoom implements Writer.
func (r *Rehearsal) SetRoom(slot int, room Room) { r.rooms[slot] = room }
