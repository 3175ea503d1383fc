package storage

import (
	"bytes"
	"cmp"
	"io"
	"slices"
)

// A page that is written goes wherever one is free, so the leaves of a table that has been in use lie
// in no order. Who follows the tree through a file that is larger than memory waits for the disk once for
// each: five million times in 20 GB. So only the branches are read that way, one page in a hundred. The leaves are
// read as they lie, one part of the file after the other, with the keys between which their own must be.

// sweep is how much is read in one go: the leaves among so many pages, or as many of
// them as so many bytes of memory can name. Their branches may take as much again.
type sweep struct {
	pages uint64
	bytes int
}

const (
	sweepPages = 1 << 19
	sweepBytes = 64 << 20
	namedPage  = 64 // bytes of memory, besides its keys
)

// twig is a branch whose pages are leaves, and were not read yet.
type twig struct {
	page            uint64
	to              []byte
	lowest, highest uint64 // of these pages
}

// sweepTree is tree for a large one, in no order. Where keys are long, a branch has as few
// pages as a leaf has rows, and the file is swept more than once.
func (r *fileReader) sweepTree(root uint64, fn func(element)) {
	var twigs []twig
	size := 0
	r.eachTwig(root, fn, func(t twig) {
		twigs = append(twigs, t)
		if size += namedPage + len(t.to); size > r.most.bytes {
			r.sweepTwigs(twigs, fn)
			twigs, size = nil, 0
		}
	})
	r.sweepTwigs(twigs, fn)
}

// sweepTwigs reads the leaves of twigs, one part of the file after the other.
func (r *fileReader) sweepTwigs(twigs []twig, fn func(element)) {
	slices.SortFunc(twigs, func(a, b twig) int { return cmp.Compare(a.page, b.page) })
	for from := uint64(0); from < r.last.pages && !r.tired; from += r.most.pages {
		var leaves []subtree
		size := 0
		for _, t := range twigs {
			if t.highest < from || t.lowest >= from+r.most.pages {
				continue
			}
			branch := r.again(t.page)
			for i, e := range branch {
				if e.page >= from && e.page-from < r.most.pages {
					leaf := below(branch, i, t.to)
					leaves = append(leaves, subtree{leaf.page, bytes.Clone(leaf.from), bytes.Clone(leaf.to)})
					size += namedPage + len(leaf.from) + len(leaf.to)
				}
			}
			if size > r.most.bytes {
				r.readLeaves(leaves, fn)
				leaves, size = nil, 0
			}
		}
		r.readLeaves(leaves, fn)
	}
}

// eachTwig reads the branches of a tree. All its leaves are as deep as the first; in a damaged one
// they are read all the same, sooner or later.
func (r *fileReader) eachTwig(root uint64, fn func(element), found func(twig)) {
	leafDepth := -1
	var descend func(t subtree, depth int)
	descend = func(t subtree, depth int) {
		branch, isLeaf := r.open(t, fn)
		if isLeaf && leafDepth < 0 {
			leafDepth = depth
		}
		if depth+1 == leafDepth && len(branch) > 0 {
			byPage := func(a, b element) int { return cmp.Compare(a.page, b.page) }
			// Who speaks of a page behind the file's end is found out at once.
			if highest := slices.MaxFunc(branch, byPage).page; highest < r.last.pages {
				found(twig{t.page, bytes.Clone(t.to), slices.MinFunc(branch, byPage).page, highest})
				return
			}
		}
		for i := range branch {
			descend(below(branch, i, t.to), depth+1)
		}
	}
	descend(subtree{page: root}, 0)
}

// again gives the elements of a branch that was found good before.
func (r *fileReader) again(id uint64) (branch []element) {
	b, err := r.read(id, func(_, _ uint64) bool { return true })
	if err == nil {
		branch, _, err = elements(b)
	}
	if err != nil {
		r.damaged("page %d, read again: %w", id, err)
	}
	return branch
}

// readLeaves reads leaves in the order of the file.
func (r *fileReader) readLeaves(leaves []subtree, fn func(element)) {
	slices.SortFunc(leaves, func(a, b subtree) int { return cmp.Compare(a.page, b.page) })
	file := r.file
	defer func() { r.file = file }()
	r.file = &readAhead{file: file}
	for _, leaf := range leaves {
		r.tree(leaf, fn)
	}
}

// readAhead is a file of which streamChunk bytes are read at a time.
type readAhead struct {
	file  io.ReaderAt
	at    int64
	chunk []byte
}

// ReadAt implements io.ReaderAt, for one goroutine.
func (a *readAhead) ReadAt(p []byte, at int64) (int, error) {
	has := func() bool { return at >= a.at && at+int64(len(p)) <= a.at+int64(len(a.chunk)) }
	if !has() && len(p) < streamChunk {
		a.chunk = slices.Grow(a.chunk[:0], streamChunk)[:streamChunk]
		n, _ := a.file.ReadAt(a.chunk, at) // an error counts if it is about p, and comes again then
		a.at, a.chunk = at, a.chunk[:n]
	}
	if !has() {
		return a.file.ReadAt(p, at)
	}
	return copy(p, a.chunk[at-a.at:]), nil
}
