package storage

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
)

// A data file that a disk has changed, or that came from somebody whose disk has, is read
// here without bbolt, which trusts what it reads: a page that points behind the end of the
// file ends the process, one that points at itself never lets go.

// fileReader reads all of a data file, as the last transaction has left it: each page is
// used once or free, what is in it lies in it, keys are in order, and each row agrees with its sum.
type fileReader struct {
	file io.ReaderAt
	last boltMeta
	used []uint64 // a bit for each page
	most sweep
	// found hears what is wrong, row of each row; who has heard enough says false.
	// Without row, rows are not compared with their sums.
	found func(error) bool
	row   func(key, value []byte) bool
	tired bool
}

// readRows calls row for each row of a data file, in no order, and found for all that is wrong with it.
func readRows(path string, pageSize int, found func(error) bool, row func(key, value []byte) bool) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	r := &fileReader{file: f, most: sweep{sweepPages, sweepBytes}, found: found, row: row}
	return r.all(info.Size(), pageSize)
}

// CheckPages says whether bbolt can work with a file of its kind that is no table, and not open. It
// gives the first thing that is wrong. What the rows say it cannot tell.
func CheckPages(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	m, ok := findBoltMeta(f)
	if _ = f.Close(); !ok {
		return errors.New("its first pages are not understood")
	}
	var first error
	err = readRows(path, int(m.pageSize), func(err error) bool { first = err; return false }, nil)
	return errors.Join(first, err)
}

// all reads a file of so many bytes.
func (r *fileReader) all(size int64, pageSize int) (err error) {
	if r.last, err = lastBoltMeta(r.file, pageSize); err != nil {
		return err
	}
	if err := r.begin(size); err != nil {
		return err
	}
	r.buckets(r.bucket)
	r.leftOver()
	return nil
}

// buckets marks the free pages and their list, and gives fn the buckets.
func (r *fileReader) buckets(fn func(element)) {
	free, err := r.last.freeSpans(r.file)
	if err != nil {
		r.damaged("%w", err)
	}
	for _, s := range free {
		r.use(uint64(s.from/r.last.pageSize), uint64((s.to-s.from)/r.last.pageSize))
	}
	if _, err := r.page(r.last.freelist); err != nil {
		r.damaged("%w", err)
	}
	r.tree(subtree{page: r.last.root}, fn)
}

// allButRows leaves only the pages of the rows' tree unmarked, and gives its root. 0: the
// rows are too few for one, and were read.
func (r *fileReader) allButRows() (root uint64) {
	r.buckets(func(e element) {
		if bytes.Equal(e.key, bucketRows) && e.root() != 0 {
			root = e.root()
		} else {
			r.bucket(e)
		}
	})
	return root
}

// begin comes before any page is read of a file of so many bytes.
func (r *fileReader) begin(size int64) error {
	if r.last.pages > uint64(size/r.last.pageSize) {
		return fmt.Errorf("it has %d bytes, and speaks of %d pages of %d", size, r.last.pages, r.last.pageSize)
	}
	r.used = make([]uint64, r.last.pages/64+1)
	r.use(0, 2)
	return nil
}

func (r *fileReader) damaged(format string, args ...any) {
	if !r.tired {
		r.tired = !r.found(fmt.Errorf("the structure of the file is damaged: "+format, args...))
	}
}

// use marks pages, and says whether none was marked before.
func (r *fileReader) use(id, n uint64) (first bool) {
	first = true
	for ; n > 0; id, n = id+1, n-1 {
		first = first && !r.isUsed(id)
		r.used[id/64] |= 1 << (id % 64)
	}
	return first
}

func (r *fileReader) isUsed(id uint64) bool { return r.used[id/64]&(1<<(id%64)) != 0 }

// leftOver looks for pages that are neither used nor free.
func (r *fileReader) leftOver() {
	for id := uint64(0); id < r.last.pages && !r.tired; id++ {
		if !r.isUsed(id) {
			r.damaged("page %d is neither used nor free", id)
		}
	}
}

// page reads a page with all that belongs to it, and marks them as used.
func (r *fileReader) page(id uint64) ([]byte, error) { return r.read(id, r.use) }

// read is page for who says himself whether pages may be used.
func (r *fileReader) read(id uint64, use func(id, n uint64) bool) ([]byte, error) {
	if id < 2 || id >= r.last.pages {
		return nil, fmt.Errorf("page %d is used, of %d", id, r.last.pages)
	}
	b := make([]byte, r.last.pageSize)
	if _, err := r.file.ReadAt(b, int64(id)*r.last.pageSize); err != nil {
		return nil, fmt.Errorf("reading page %d: %w", id, err)
	}
	size, err := r.claim(id, b, use)
	if err != nil || size == r.last.pageSize {
		return b, err
	}
	b = append(b, make([]byte, size-r.last.pageSize)...)
	if _, err := r.file.ReadAt(b[r.last.pageSize:], int64(id+1)*r.last.pageSize); err != nil {
		return nil, fmt.Errorf("reading what follows page %d: %w", id, err)
	}
	return b, nil
}

// claim gives the bytes that a page has with all that belongs to it, if its head can be believed.
func (r *fileReader) claim(id uint64, page []byte, use func(id, n uint64) bool) (size int64, err error) {
	n := binary.NativeEndian
	more := uint64(n.Uint32(page[12:]))
	size = int64(more+1) * r.last.pageSize
	switch {
	case n.Uint64(page) != id:
		return 0, fmt.Errorf("page %d says that it is page %d", id, n.Uint64(page))
	case id+more >= r.last.pages:
		return 0, fmt.Errorf("page %d goes on for %d pages, of %d", id, more, r.last.pages)
	case id != r.last.freelist && size > nodeEnd(page)+r.last.pageSize: // it may be more than there is memory
		return 0, fmt.Errorf("page %d goes on for %d pages, and has nothing for them", id, more)
	case !use(id, more+1):
		return 0, fmt.Errorf("page %d is used twice, or free", id)
	}
	return size, nil
}

// nodeEnd is where the last element of a node ends, by its first page, which has the heads of all; 0: it does not tell.
func nodeEnd(page []byte) int64 {
	n := binary.NativeEndian
	at := pageHeader + (int(n.Uint16(page[10:]))-1)*elementSize
	if at < pageHeader || at+elementSize > len(page) {
		return 0
	}
	word := func(i int) int64 { return int64(n.Uint32(page[at+4*i:])) }
	if n.Uint16(page[8:]) == branchFlag {
		return int64(at) + word(0) + word(1)
	}
	return int64(at) + word(1) + word(2) + word(3)
}

const (
	branchFlag  = 1
	leafFlag    = 2
	elementSize = 16 // of a branch: pos (4), key's length (4), page (8); of a leaf: flags, pos, lengths of key and value (4 each)
	bucketFlag  = 1  // of a leaf's element
	bucketHead  = 16 // of its value: page (8), sequence (8); without a page it is all there
)

// element is a row, a bucket, or the first key of a page below.
type element struct {
	key, value []byte
	page       uint64 // of a branch
	bucket     bool   // of a leaf
}

// root is the first page of a bucket; 0: it has none, or is none.
func (e element) root() uint64 {
	if !e.bucket || len(e.value) < bucketHead {
		return 0
	}
	return binary.NativeEndian.Uint64(e.value)
}

// row gives the value of a row without its sum.
func (e element) row() ([]byte, error) {
	switch {
	case e.bucket:
		return nil, fmt.Errorf("row %.80q is a bucket", e.key)
	case len(e.key) == 0 || len(e.key) > MaxKey:
		return nil, fmt.Errorf("there is a row with a key of %d bytes", len(e.key))
	}
	return unsealed(e.key, e.value)
}

// elements takes a page apart.
func elements(b []byte) (out []element, leaf bool, err error) {
	n := binary.NativeEndian
	flags, count := n.Uint16(b[8:]), int(n.Uint16(b[10:]))
	leaf = flags == leafFlag
	if !leaf && flags != branchFlag {
		return nil, false, fmt.Errorf("it is no part of a tree: %#x", flags)
	}
	if pageHeader+count*elementSize > len(b) || count == 0 && !leaf {
		return nil, leaf, fmt.Errorf("%d elements cannot be in it", count)
	}
	if first := b[pageHeader:min(len(b), pageHeader+elementSize)]; count == 0 && len(bytes.Trim(first, "\x00")) > 0 {
		return nil, leaf, errors.New("it says that it is empty, and is not") // any other wrong count puts the first key elsewhere
	}
	next := uint64(pageHeader + count*elementSize) // bbolt leaves no gaps
	out = make([]element, 0, count)
	for i := range count {
		at := pageHeader + i*elementSize
		head := b[at:]
		e := element{}
		var pos, key, value uint64
		if leaf {
			e.bucket = n.Uint32(head)&bucketFlag != 0
			pos, key, value = uint64(n.Uint32(head[4:])), uint64(n.Uint32(head[8:])), uint64(n.Uint32(head[12:]))
		} else {
			pos, key, e.page = uint64(n.Uint32(head)), uint64(n.Uint32(head[4:])), n.Uint64(head[8:])
		}
		from := uint64(at) + pos
		if from != next || from+key+value > uint64(len(b)) {
			return nil, leaf, fmt.Errorf("element %d is not where it should be", i)
		}
		next = from + key + value
		e.key, e.value = b[from:from+key], b[from+key:from+key+value]
		out = append(out, e)
	}
	return out, leaf, nil
}

// subtree is a page with all below. Its keys begin with from and are below to; nil: any.
type subtree struct {
	page     uint64
	from, to []byte
}

// below is what the i-th of a branch's elements stands for. The branch's keys are below to.
func below(branch []element, i int, to []byte) subtree {
	if i+1 < len(branch) {
		to = branch[i+1].key
	}
	return subtree{branch[i].page, branch[i].key, to}
}

// open reads the first page of a subtree. It gives a branch's elements, and those of a leaf to fn.
func (r *fileReader) open(t subtree, fn func(element)) (branch []element, isLeaf bool) {
	if r.tired {
		return nil, false
	}
	b, err := r.page(t.page)
	if err != nil {
		r.damaged("%w", err)
		return nil, false
	}
	all, isLeaf, err := orderedElements(b, t.from, t.to)
	if err != nil {
		r.damaged("page %d: %w", t.page, err)
		return nil, false
	}
	if !isLeaf {
		return all, false
	}
	for _, e := range all {
		fn(e)
	}
	return nil, true
}

// tree reads a subtree in the order of its keys.
func (r *fileReader) tree(t subtree, fn func(element)) {
	branch, _ := r.open(t, fn)
	for i := range branch {
		r.tree(below(branch, i, t.to), fn)
	}
}

// orderedElements is elements for a page whose keys must be in order, and those of a subtree.
func orderedElements(b, from, to []byte) (all []element, leaf bool, err error) {
	all, leaf, err = elements(b)
	return all, leaf, cmp.Or(err, inOrder(all, from, to))
}

func inOrder(all []element, from, to []byte) error {
	for i, e := range all {
		if i == 0 && from != nil && !bytes.Equal(e.key, from) || i > 0 && bytes.Compare(e.key, all[i-1].key) <= 0 || to != nil && bytes.Compare(e.key, to) >= 0 {
			return fmt.Errorf("%.80q is not in order", e.key)
		}
	}
	return nil
}

// bucket reads one of the buckets that the file has.
func (r *fileReader) bucket(e element) {
	each := func(row element) {
		if row.bucket {
			r.damaged("%.80q in %q is a bucket", row.key, e.key)
		}
	}
	if bytes.Equal(e.key, bucketRows) && r.row != nil {
		each = r.readRow
	}
	r.inBucket(e, each)
}

// inBucket gives what a bucket has, in no order.
func (r *fileReader) inBucket(e element, each func(element)) {
	if !e.bucket || len(e.value) < bucketHead {
		r.damaged("%q is no bucket", e.key)
		return
	}
	if root := e.root(); root != 0 {
		r.sweepTree(root, each)
		return
	}
	err := errors.New("it is cut off")
	var all []element
	if len(e.value) >= bucketHead+pageHeader {
		all, _, err = orderedElements(e.value[bucketHead:], nil, nil)
	}
	if err != nil {
		r.damaged("bucket %q: %w", e.key, err)
	}
	for _, e := range all {
		each(e)
	}
}

func (r *fileReader) readRow(e element) {
	if r.tired {
		return
	}
	value, err := e.row()
	r.tired = err != nil && !r.found(err) || !r.row(e.key, value)
}
