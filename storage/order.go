package storage

import (
	"strings"
	"time"
)

// Rows are brought into order by who needs it, see shelf. Those who must not take
// long leave it to others: readers in a hurry to who reads a Snapshot, and writers,
// who cannot be sent away, to a goroutine of the table's that is ahead of them.

// disorderIn gives the first shelf with rows of a range on which much is in no order; -1: there is none.
func (o *overlay) disorderIn(from, to []byte) int {
	low, high := shelvesOf(from, to)
	for i := low; i <= high; i++ {
		if s := o.shelves[i]; s != nil && !s.ready() {
			return i
		}
	}
	return -1
}

// askOrder says whether a range of the active overlay, or of a copy of it, is in order. If not, the next Walk sees to that.
func (db *DB) askOrder(o *overlay, from, to []byte) (has bool) {
	i := o.disorderIn(from, to)
	if i >= 0 {
		db.disordered.Store(int32(i) + 1)
	}
	return i < 0
}

// tidy brings the shelf in order that a reader has found to be in none. Who finds it so
// meanwhile waits for that: each of a crowd would sort a copy of his own otherwise.
func (db *DB) tidy() {
	if i := int(db.disordered.Swap(0)) - 1; i >= 0 {
		db.tidying.Lock()
		defer db.tidying.Unlock()
		if s, _, n, _ := db.unordered(byte(i)); n > fewRecent {
			db.orderBeside(s)
		}
	}
}

const (
	// leftUnordered is how many changes of a shelf that writers walk over may be in
	// no order while more come, or a part of those that are, if that is more.
	leftUnordered     = 4 * fewRecent
	leftUnorderedPart = 4
	// orderRest is for how long at least nothing is brought into order after
	// something was.
	orderRest = 20 * time.Millisecond
)

// keepOrder brings neglected shelves in order, beside everything else, until the table
// is closed.
func (db *DB) keepOrder() {
	stood := map[byte]uint64{} // by shelf: the number of its last change at the last look
	for waiting := false; ; {
		if !waiting {
			select {
			case <-db.disorder:
			case <-db.ctx.Done():
				return
			}
		}
		began := time.Now()
		waiting = false
		db.mu.RLock()
		kinds := db.neglected(nil)
		db.mu.RUnlock()
		for _, kind := range kinds {
			s, last, n, many := db.unordered(kind)
			if n <= fewRecent {
				continue
			}
			waiting = true
			if many || stood[kind] == last {
				db.orderBeside(s)
			}
			stood[kind] = last
		}
		if !rest(db.ctx, max(time.Since(began), orderRest)) {
			return
		}
	}
}

// unordered gives a shelf of the active overlay, the number of its last change, how
// many are in no order, and whether these are too many.
func (db *DB) unordered(kind byte) (s *shelf, last uint64, n int, many bool) {
	db.mu.RLock()
	defer db.mu.RUnlock()
	if s = db.active.shelves[kind]; s == nil {
		return nil, 0, 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	n = s.recent.n
	return s, s.first + uint64(n), n, s.piled() || n > max(leftUnordered, s.placed.rows/leftUnorderedPart)
}

// orderFrozen brings in order what writers walk over of a frozen overlay. Who writes
// the checkpoint would do so first, but keep them out meanwhile.
func (db *DB) orderFrozen(o *overlay) {
	for _, kind := range []byte(db.opt.InOrder) {
		if s := o.shelves[kind]; s != nil && !s.ready() {
			db.orderBeside(s)
		}
	}
}

// orderBeside brings a shelf in order while others read and write it: in a copy,
// whose order it takes over, unless somebody was faster.
func (db *DB) orderBeside(s *shelf) {
	db.mu.RLock()
	c := s.copy()
	db.mu.RUnlock()
	first, n := c.first, c.recent.n
	c.fill(n)
	db.mu.Lock()
	defer db.mu.Unlock()
	s.takeOver(c.placed, first, n)
	db.copied = nil // or who shares it would do the same again
}

// neglected appends the shelves of the active overlay that have more than few changes in no
// order, and on which these pile up or writers walk. The caller holds mu.
func (db *DB) neglected(kinds []byte) []byte {
	for kind, s := range &db.active.shelves {
		if s == nil {
			continue
		}
		s.mu.Lock()
		if s.recent.n > fewRecent && (s.piled() || strings.IndexByte(db.opt.InOrder, byte(kind)) >= 0) {
			kinds = append(kinds, byte(kind))
		}
		s.mu.Unlock()
	}
	return kinds
}

// tellDisorder is called with mu held.
func (db *DB) tellDisorder() {
	var few [16]byte
	if len(db.neglected(few[:0])) > 0 {
		select {
		case db.disorder <- struct{}{}:
		default:
		}
	}
}
