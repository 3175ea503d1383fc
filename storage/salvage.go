package storage

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
)

// salvage takes the rows out of a damaged data file that agree with their sums. It follows the tree where that
// is sound. Then it looks into the pages that are neither free nor were come to so: the damaged ones, and all below these.
type salvage struct {
	to       *rowCopy
	progress func(rows int64) // may be nil

	lost   Ranges  // where rows may be lacking
	damage []error // at most maxDamage findings

	r       fileReader
	next    []byte // the first key behind the last sound leaf
	guessed int    // nodes whose bits were tried
	rows    []row  // not yet in the copy
	size    int64  // of these
	err     error  // of writing the copy
}

const (
	// A bit that has turned over is looked for in the first mostGuessed nodes of up to guessedBytes
	// that are damaged: each takes up to a few seconds.
	mostGuessed  = 16
	guessedBytes = 16 << 10
)

// file does all of that. What says where the rows are, and which pages are free, must be sound.
func (s *salvage) file(f io.ReaderAt, pageSize int) (err error) {
	var damage error
	s.r = fileReader{
		file: f, most: sweep{sweepPages, sweepBytes},
		found: func(err error) bool { damage = err; return false },
		row:   func(key, value []byte) bool { s.keep(row{key, value}); return true },
	}
	if s.r.last, err = lastBoltMeta(f, pageSize); err != nil {
		return err
	}
	if err := s.r.begin(s.r.last.size()); err != nil {
		return err
	}
	root := s.r.allButRows()
	if damage != nil {
		return fmt.Errorf("%w: %w", ErrDamaged, damage)
	}
	if root != 0 {
		s.tree(subtree{page: root})
	}
	for id := uint64(0); id < s.r.last.pages && s.err == nil; id++ {
		if !s.r.isUsed(id) {
			s.stray(id)
		}
	}
	s.flush()
	return s.err
}

// tree keeps the rows of a subtree's sound leaves, and marks the sound nodes as used.
func (s *salvage) tree(t subtree) {
	b, err := s.r.read(t.page, s.allUnused)
	if err != nil {
		s.lose(err)
		return
	}
	branch, rows, err := takeApart(b, t)
	if err != nil {
		s.lose(fmt.Errorf("page %d: %w", t.page, err))
		return
	}
	s.r.use(t.page, s.r.last.pagesFor(int64(len(b))))
	for i := 0; i < len(branch) && s.err == nil; i++ {
		s.tree(below(branch, i, t.to))
	}
	if len(rows) == 0 {
		return
	}
	if s.losing() {
		s.lost[len(s.lost)-1].To = bytes.Clone(rows[0].key)
	}
	s.next = behind(rows[len(rows)-1].key)
	for _, r := range rows {
		s.keep(r)
	}
}

// takeApart gives the elements of a branch or the sound rows of a leaf, and the first thing that is wrong.
func takeApart(node []byte, t subtree) (branch []element, rows []row, err error) {
	all, isLeaf, err := orderedElements(node, t.from, t.to)
	if !isLeaf {
		return all, nil, err
	}
	rows = make([]row, 0, len(all))
	for _, e := range all {
		if value, wrong := e.row(); wrong == nil {
			rows = append(rows, row{e.key, value})
		} else {
			err = cmp.Or(err, wrong)
		}
	}
	return nil, rows, err
}

// lose notes that rows may be lacking from the last sound leaf to the next. The keys of branches
// would tell it more closely, but have no sums.
func (s *salvage) lose(why error) {
	if len(s.damage) < maxDamage {
		s.damage = append(s.damage, why)
	}
	if !s.losing() {
		s.lost = append(s.lost, Range{From: s.next})
	}
}

func (s *salvage) losing() bool { return len(s.lost) > 0 && s.lost[len(s.lost)-1].To == nil }

// unused counts the pages from one on that are not marked, up to most.
func (s *salvage) unused(id, most uint64) (n uint64) {
	for n < most && id+n < s.r.last.pages && !s.r.isUsed(id+n) {
		n++
	}
	return n
}

func (s *salvage) allUnused(id, n uint64) bool { return s.unused(id, n) == n }

// stray keeps the lost rows of the leaf that begins at a page, if one does.
func (s *salvage) stray(id uint64) {
	node := s.readUnused(id, guessedBytes)
	if len(node) == 0 {
		return
	}
	whole := node
	if size, err := s.r.claim(id, node, s.allUnused); err == nil && size > guessedBytes {
		whole = s.readUnused(id, size)
	}
	_, rows, err := takeApart(whole, subtree{})
	if err != nil && s.guessed < mostGuessed {
		if s.guessed++; turnBack(node) {
			whole = node
			_, rows, err = takeApart(whole, subtree{})
		}
	}
	if err == nil {
		s.r.use(id, s.r.last.pagesFor(nodeEnd(whole)))
	}
	for _, r := range rows {
		if s.lost.Has(r.key) { // else the disk has lost a write, and this is what was there before
			s.keep(row{bytes.Clone(r.key), bytes.Clone(r.value)})
		}
	}
}

// readUnused gives the pages that so many bytes from a page on are in, as far as they are unused and can be read.
func (s *salvage) readUnused(id uint64, size int64) []byte {
	m := s.r.last
	b := make([]byte, int64(s.unused(id, m.pagesFor(size)))*m.pageSize)
	n, _ := s.r.file.ReadAt(b, int64(id)*m.pageSize)
	return b[:int64(n)-int64(n)%m.pageSize]
}

// turnBack makes a sound leaf of a node by turning one bit over, if there is such a bit.
func turnBack(node []byte) bool {
	for bit := range 8 * len(node) {
		node[bit/8] ^= 1 << (bit % 8)
		if _, rows, err := takeApart(node, subtree{}); err == nil && len(rows) > 0 {
			return true
		}
		node[bit/8] ^= 1 << (bit % 8)
	}
	return false
}

func (s *salvage) keep(r row) {
	s.rows, s.size = append(s.rows, r), s.size+r.size()
	if s.size >= copySteps().bytes {
		s.flush()
	}
}

func (s *salvage) flush() {
	if s.err == nil {
		s.err = s.to.add(s.rows)
	}
	s.to.rows += int64(len(s.rows))
	if s.rows, s.size = nil, 0; s.progress != nil {
		s.progress(s.to.rows)
	}
}
