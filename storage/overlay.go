package storage

import "bytes"

// row is a row of an overlay. A nil value is a tombstone: it hides a row of
// the same key in the layers below.
type row struct {
	key   []byte
	value []byte
}

// noBytes stands for a value of length 0, which is not a tombstone.
var noBytes = []byte{}

// rowOverhead is what a row costs in memory besides its bytes: its place among the
// changes or in a tree, its place in a hash table that is two thirds full, and the
// headers of two allocations.
const (
	rowOverhead     = treeRowOverhead + 80
	treeRowOverhead = 96
)

// overlay is rows in memory, with tombstones, above the data file. A frozen
// overlay is never written to again.
//
// The index finds a row without the dozen comparisons of a tree, each of which
// fetches a key from elsewhere in memory. The order is in the shelves, which
// sort what was written when somebody asks for it. A copy has no index: it is
// read in order, mostly.
type overlay struct {
	shelves [256]*shelf // by first byte of the key
	index   *index      // nil: none
	still   bool        // a copy that nobody writes to
	runs    runs        // below both
	rows    int
	bytes   int64 // memory of the rows
	pinned  int64 // memory besides theirs: the log entries they came from, what is left of former ones
}

func newOverlay() *overlay { return &overlay{index: newIndex(0)} }

// roomAhead is for how many rows at most an overlay takes room before they
// come, which spares the table most of its growing.
const roomAhead = 1 << 16

// next gives an empty overlay for what comes after o, probably much the same.
func (o *overlay) next() *overlay {
	return &overlay{index: newIndex(min(o.rows, roomAhead))}
}

// copy gives an overlay that does not see later changes of o. It takes
// constant time but makes the next writes to o copy the nodes they touch. It
// must not run at the same time as a write to o.
func (o *overlay) copy() *overlay {
	c := &overlay{runs: o.runs, rows: o.rows, bytes: o.bytes, pinned: o.pinned}
	for i, s := range o.shelves {
		if s != nil {
			c.shelves[i] = s.copy()
		}
	}
	return c
}

// get gives a row's value, nil if it is a tombstone.
func (o *overlay) get(key []byte) (value []byte, ok bool) {
	if value, ok = o.above(key); !ok && len(o.runs) > 0 {
		value, ok = o.runs.get(key)
	}
	return value, ok
}

// inRun says whether there is a row below the shelves.
func (o *overlay) inRun(key []byte) bool {
	if len(o.runs) == 0 {
		return false
	}
	_, ok := o.runs.get(key)
	return ok
}

// above is get, but for what is in runs.
func (o *overlay) above(key []byte) (value []byte, ok bool) {
	if o.index != nil {
		return o.index.get(key)
	}
	s := o.shelves[key[0]]
	switch {
	case s == nil:
		return nil, false
	case o.still:
		return s.find(key)
	}
	return s.get(key)
}

// set puts a row or a tombstone and gives the value that it replaced, unless
// that is in a run.
func (o *overlay) set(r row) (former []byte, replaced bool) { return o.put(r, false) }

// put is set; inserted says that the table has no such row.
func (o *overlay) put(r row, inserted bool) (former []byte, replaced bool) {
	var none indexed
	at := &none
	if o.index != nil {
		at, former, replaced = o.index.set(r)
	} else {
		former, replaced = o.above(r.key)
	}
	s := o.shelf(r.key)
	o.bytes += r.size()
	if replaced {
		o.bytes -= row{r.key, former}.size()
	} else {
		at.alone = inserted
		o.count(s, r.key, 1)
	}
	last := at.change
	if at.change = s.put(change{row: r}, last); replaced && at.change != last {
		o.outlive(row{r.key, former})
	}
	return former, replaced
}

// count is told of a row that comes to a shelf (1) or leaves it (-1). Index and shelf do not shrink:
// the place of one that has left stays in the account until another one takes it.
func (o *overlay) count(s *shelf, key []byte, by int) {
	if s.rows += by; s.rows > s.peak {
		s.peak = s.rows
	} else {
		o.pinned -= int64(by) * rowOverhead
	}
	if !o.inRun(key) {
		o.rows += by
	}
}

// outlive accounts for what was replaced or forgotten but may still be on its shelf: in order, or among the changes
// that a copy has as well. Thousands of changes can come before it is gone from there, and no log entry need have
// brought it (COPY). Small rows are left out, of which so many are little.
func (o *overlay) outlive(r row) {
	const small = 4 << 10
	if size := r.size(); size > small {
		o.pinned += size
	}
}

// alone says whether a row is here and known to be in no layer below: it needs no tombstone.
func (o *overlay) alone(key []byte) bool {
	if o.index == nil {
		return false
	}
	at := o.index.at(key)
	return at != nil && at.alone
}

// forget removes a row as if it had never been set, and gives its value. One of a run
// comes to light again.
func (o *overlay) forget(key []byte) (former []byte, ok bool) {
	if former, ok = o.above(key); !ok {
		return nil, false
	}
	var last uint64
	if o.index != nil {
		last = o.index.forget(key)
	}
	s := o.shelf(key)
	if s.put(change{row: row{key: key}, forget: true}, last) != last {
		o.outlive(row{key, former})
	}
	o.pinned += int64(len(key)) // that change keeps it
	o.count(s, key, -1)
	o.bytes -= row{key, former}.size()
	return former, true
}

// shelf gives the shelf that a key belongs on.
func (o *overlay) shelf(key []byte) *shelf {
	s := o.shelves[key[0]]
	if s == nil {
		s = newShelf()
		o.shelves[key[0]] = s
	}
	return s
}

// each calls fn for all rows in order until it returns false.
func (o *overlay) each(fn func(r row) bool) {
	below, more := runCursor{runs: o.runs}, true
	o.eachAbove(func(r row) bool {
		for below.ok() && more {
			w := below.item()
			order := bytes.Compare(w.Key, r.key)
			if order > 0 {
				break
			}
			if order < 0 {
				more = fn(row{w.Key, w.Value})
			}
			below.next()
		}
		more = more && fn(r)
		return more
	})
	for ; below.ok() && more; below.next() {
		w := below.item()
		more = fn(row{w.Key, w.Value})
	}
}

// eachAbove is each, but for what is in runs.
func (o *overlay) eachAbove(fn func(r row) bool) {
	more := true
	for _, s := range o.shelves {
		if s != nil && more {
			s.sorted().each(func(r row) bool {
				more = fn(r)
				return more
			})
		}
	}
}

// overlayLoader makes an overlay without an index of rows that come in order. It is not for writing.
type overlayLoader struct {
	shelves [256]btreeLoader
	bytes   int64
}

func (l *overlayLoader) add(r row) {
	l.shelves[r.key[0]].add(r)
	l.bytes += int64(len(r.key)+len(r.value)) + runRowOverhead
}

func (l *overlayLoader) done() *overlay {
	o := &overlay{bytes: l.bytes}
	for kind := range l.shelves {
		if rows := l.shelves[kind].done(); rows.rows > 0 {
			s := newShelf()
			s.placed, s.rows, s.peak = rows, rows.rows, rows.rows
			o.shelves[kind] = s
			o.rows += s.rows
		}
	}
	return o
}

func (r row) size() int64 { return int64(len(r.key)+len(r.value)) + rowOverhead }
