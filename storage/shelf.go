package storage

import (
	"bytes"
	"slices"
	"sync"
	"unsafe"
)

// shelf is the rows of an overlay whose keys begin with one byte, which is how
// the typed layer tells kinds of rows apart: some kinds are read in order all
// the time, others hardly ever.
//
// Writes are noted as they come, one for each row, and are brought in order, all at
// once and sorted, when somebody reads in order: done for each row alone that
// would be most of the cost of a write. A row has several where a copy holds the
// former ones, and one stays of a row that is gone. When these pile up, the shelf is
// brought in order beside the writers (order.go). Only if that does not keep up do
// they move the oldest over themselves, a few at a time.
//
// Several may read at the same time, while nobody writes. The first of them
// that reads in order fills in what is missing; from then until the next write
// nothing is left to be filled in, so the order stands still under who reads it.
type shelf struct {
	mu       sync.Mutex         // of readers that bring rows in order; writers are alone
	placed   btree              // the rows in order
	recent   changes            // what was written after them
	first    uint64             // number of the oldest of them; the first of all has number 1
	rows     int                // in order and in recent
	peak     int                // the most that they have been
	searches int                // see find
	byKey    map[string]*change // see find: the last change of each row in recent; nil: it was not made
	draining bool               // writers bring changes in order
	flooded  bool               // see flood
}

// change is a row put into a shelf or, with forget, taken out.
type change struct {
	row
	forget bool
}

func newShelf() *shelf { return &shelf{first: 1} }

// copy gives a shelf that does not see later writes to s, in constant time.
// Nobody may write to s meanwhile; readers may bring it in order.
func (s *shelf) copy() *shelf {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &shelf{placed: s.placed.copy(), recent: s.recent.copy(), first: s.first, rows: s.rows, peak: s.peak}
}

// takeOver takes rows in order with the n changes that were the oldest when first was
// the number of the oldest, unless some of them are in order by now, or none were not:
// then somebody may be reading what sorted gave. Nobody may write meanwhile.
func (s *shelf) takeOver(o btree, first uint64, n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.first == first && n > 0 {
		s.placed = o
		s.recent.cut(n)
		s.first += uint64(n)
	}
}

const (
	// fewRecent is how many writes may always wait to be brought in order.
	fewRecent = 4096
	// drainStep is how many of them a writer moves, once they are too many.
	drainStep = 32
	// Changes are a pile when they are pileFrom times as many as the shelf has had rows, and
	// too many at drainFrom times.
	pileFrom, drainFrom = 2, 3
)

// put notes a change and gives its number. last is the number of the change of
// the same row before it, 0 if there was none; it is replaced, if it is still
// here and no copy has it.
func (s *shelf) put(c change, last uint64) (number uint64) {
	if last >= s.first+uint64(s.recent.shared) {
		*s.recent.at(int(last - s.first)) = c
		return last
	}
	number = s.first + uint64(s.recent.n)
	s.recent.add(c)
	switch n := s.recent.n; {
	case n < fewRecent, s.flooded:
		s.draining = false
	case !s.draining:
		s.draining = n >= drainFrom*s.peak
	}
	if s.draining {
		s.fill(drainStep)
	}
	return number
}

// flood is for a writer of thousands of changes at a time. They are brought in order
// all together when he is done, which takes a fraction of what it does a few at a time.
func (s *shelf) flood() (done func()) {
	s.flooded = true
	return func() {
		s.flooded = false
		s.fill(s.recent.n)
	}
}

// piled says whether most changes are of no use any more.
func (s *shelf) piled() bool { return s.recent.n >= pileFrom*s.peak }

// ready says whether sorted has little to do.
func (s *shelf) ready() bool {
	if !s.mu.TryLock() { // somebody is sorting
		return false
	}
	defer s.mu.Unlock()
	return s.recent.n <= fewRecent
}

// sorted gives everything in order. Who has it must not use it after the next
// write.
func (s *shelf) sorted() *btree {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fill(s.recent.n)
	return &s.placed
}

// fewSearches is how many rows are looked for one change after the other before it
// is better to have a map of these.
const fewSearches = 16

// get gives a row's value. It is for shelves without an index.
func (s *shelf) get(key []byte) (value []byte, ok bool) { return s.sorted().get(key) }

// find is get for copies that nobody writes to. For single rows nothing is brought
// into order, which takes ten times as long as a map and would have to be done
// again in the next copy.
func (s *shelf) find(key []byte) (value []byte, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.lookUp(key); c != nil {
		return c.value, !c.forget
	}
	return s.placed.get(key)
}

// lookUp gives the last change of a row that is not in order yet; nil: there is
// none.
func (s *shelf) lookUp(key []byte) *change {
	if s.recent.n == 0 {
		return nil
	}
	if s.searches++; s.searches <= fewSearches {
		return s.recent.latest(key)
	}
	if s.byKey == nil {
		s.byKey = make(map[string]*change, s.recent.n)
		for i := range s.recent.n {
			c := s.recent.at(i)
			s.byKey[unsafe.String(unsafe.SliceData(c.key), len(c.key))] = c // nobody changes a row's key
		}
	}
	return s.byKey[string(key)]
}

// fewToSort is how many changes go into the tree as they came. More are sorted first, so
// that each node is fetched once.
const fewToSort = 256

// fill brings the n oldest changes in order.
func (s *shelf) fill(n int) {
	if n == 0 {
		return
	}
	recent := s.recent.cut(n)
	s.first += uint64(n)
	switch {
	case n <= fewToSort:
		for i := range n {
			s.place(recent.at(i))
		}
		s.recent.reuse(recent)
	case n < s.placed.rows: // to make it anew fetches all of its keys
		for c := range recent.sorted {
			s.place(c)
		}
	default:
		s.placeAnew(&recent)
	}
}

// placeAnew makes another tree of the rows that are in order and changes to them.
func (s *shelf) placeAnew(recent *changes) {
	var made btreeLoader
	var old btreeCursor
	more := old.seek(&s.placed, nil)
	for c := range recent.sorted {
		for ; more; more = old.next() {
			order := bytes.Compare(old.row().key, c.key)
			if order > 0 {
				break
			}
			if order < 0 {
				made.add(old.row())
			}
		}
		if !c.forget {
			made.add(c.row)
		}
	}
	for ; more; more = old.next() {
		made.add(old.row())
	}
	s.placed = made.done()
}

func (s *shelf) place(c *change) {
	if c.forget {
		s.placed.delete(c.key)
	} else {
		s.placed.set(c.row)
	}
}

// changes is a list in pieces, which does not move when it grows.
type changes struct {
	pieces [][]change // all full but the last
	cutOff int        // changes of the first piece that are not of the list any more
	n      int
	shared int // so many, the oldest, must not be replaced: a copy has them as well
}

const pieceSize = 256

func (l *changes) add(c change) {
	if l.cutOff+l.n == len(l.pieces)*pieceSize {
		var piece []change // the first one grows: many shelves get few changes
		if l.n > 0 {
			piece = make([]change, 0, pieceSize)
		}
		l.pieces = append(l.pieces, piece)
	}
	last := &l.pieces[len(l.pieces)-1]
	*last = append(*last, c)
	l.n++
}

func (l *changes) at(i int) *change {
	i += l.cutOff
	return &l.pieces[i/pieceSize][i%pieceSize]
}

// latest gives the last change of a row; nil: there is none.
func (l *changes) latest(key []byte) *change {
	for p, piece := range slices.Backward(l.pieces) {
		if p == 0 {
			piece = piece[l.cutOff:]
		}
		for i := len(piece) - 1; i >= 0; i-- {
			if c := &piece[i]; bytes.Equal(c.key, key) {
				return c
			}
		}
	}
	return nil
}

// copy gives a list that is not to be added to, and does not see what is added
// to l, nor what is replaced there.
func (l *changes) copy() changes {
	if l.n == 0 {
		return changes{} // see reuse
	}
	l.shared = l.n
	return changes{pieces: slices.Clone(l.pieces), cutOff: l.cutOff, n: l.n, shared: l.n}
}

// cut takes the n oldest changes out, as a list that is not to be added to.
func (l *changes) cut(n int) changes {
	oldest := changes{pieces: l.pieces, cutOff: l.cutOff, n: n, shared: min(n, l.shared)}
	if n == l.n {
		*l = changes{}
		return oldest
	}
	end := l.cutOff + n
	l.pieces, l.cutOff = l.pieces[end/pieceSize:], end%pieceSize
	l.n -= n
	l.shared = max(l.shared-n, 0)
	return oldest
}

// reuse gives an empty list the room of changes that were cut from it and have served, unless a copy
// may have them. Where each write is followed by a read in order, that spares each an allocation.
func (l *changes) reuse(cut changes) {
	if l.n == 0 && len(cut.pieces) == 1 && cut.cutOff == 0 && cut.shared == 0 {
		clear(cut.pieces[0])
		cut.pieces[0] = cut.pieces[0][:0]
		l.pieces = cut.pieces
	}
}
