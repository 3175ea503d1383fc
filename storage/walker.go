package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"go.etcd.io/bbolt"
)

// Sums are of rows, and say nothing of rows that a reader is led past: by a page that counts fewer than it has, by a
// branch that points elsewhere or whose key has changed. bbolt's cursor believes all that, or panics. But each of these things
// is written twice: the first key of a page begins behind as many heads as it counts, the last value ends in the last of
// its pages, and a branch has the first key of each child. So readers go through the pages themselves, and compare.

// mostDepth is more levels than a tree can have: a branch has two children at least.
const mostDepth = 64

// soundNode gives the node at a page, if its head agrees with what is in it.
func (t *tree) soundNode(page uint64) (n node, err error) {
	ok := page < uint64(int64(len(t.mapped))/t.pageSize)
	if ok {
		n, ok = nodeAt(t.mapped, int64(page)*t.pageSize, t.pageSize)
	}
	if !ok || binary.NativeEndian.Uint64(n.bytes) != page {
		return n, fmt.Errorf("page %d is no part of a tree", page)
	}
	before := int64(len(n.bytes)) - t.pageSize // its last page
	if n.place(0, false).from-n.from != int64(pageHeader+n.count*elementSize) || before > 0 && n.place(n.count-1, true).to-n.from < before {
		return n, fmt.Errorf("page %d does not have %d elements in %d bytes, as it says", page, n.count, len(n.bytes))
	}
	return n, nil
}

// beginsWith fails unless a node has the first key that the branch above it says.
func (n *node) beginsWith(first []byte) error {
	if !bytes.Equal(n.key(0), first) {
		return fmt.Errorf("the page at byte %d begins with %.80q, and the one above it says %.80q", n.from, n.key(0), first)
	}
	return nil
}

// soundChild is soundNode for an element of a branch, which must know it.
func (t *tree) soundChild(branch *node, at int) (node, error) {
	n, err := t.soundNode(branch.child(at))
	if err != nil {
		return n, err
	}
	return n, n.beginsWith(branch.key(at))
}

// childFor gives the element of a branch that a key is below.
func (n *node) childFor(key []byte) int {
	at := n.search(key)
	if at < n.count && bytes.Equal(n.key(at), key) {
		return at
	}
	return max(at-1, 0)
}

// rowCursor is what readers need of a *bbolt.Cursor. A nil key is the end; stored has a sum.
type rowCursor interface {
	Seek(key []byte) (at, stored []byte)
	Last() (key, stored []byte)
	Next() (key, stored []byte)
	Prev() (key, stored []byte)
}

// newRowCursor gives one over the rows of a transaction that only reads, and their tree. damaged does not return.
func newRowCursor(rows *bbolt.Bucket, t *tree, damaged func(error)) rowCursor {
	if t.mapped == nil {
		return rows.Cursor()
	}
	return &walker{tree: t, damaged: damaged}
}

// walker is a rowCursor over a tree that is not the zero value, which enters sound nodes only.
type walker struct {
	tree    *tree
	damaged func(error) // does not return
	path    []waypoint  // from the root to a leaf
	proven  int         // so many of its nodes are known to be those that their branches mean
}

// waypoint is an element of a node.
type waypoint struct {
	node
	at int
}

// move goes to the next element in a direction, if there is one.
func (p *waypoint) move(by int) bool {
	if p.at+by < 0 || p.at+by >= p.count {
		return false
	}
	p.at += by
	return true
}

// down enters the child that the path ends at, or the root.
func (w *walker) down() *waypoint {
	page := w.tree.root
	if len(w.path) > 0 {
		above := &w.path[len(w.path)-1]
		page = above.child(above.at)
	}
	n, err := w.tree.soundNode(page)
	if err == nil && len(w.path) == mostDepth {
		err = fmt.Errorf("page %d is below itself", page)
	}
	if err != nil {
		w.damaged(err)
	}
	w.path = append(w.path, waypoint{node: n})
	return &w.path[len(w.path)-1]
}

// prove compares the nodes of the path with the branches above them. That waits for memory, and is for who comes
// to an end of a leaf: two rows that are next to each other in one have none between them, whatever has led there.
func (w *walker) prove() {
	for ; w.proven < len(w.path); w.proven++ {
		above := &w.path[w.proven-1]
		if err := w.path[w.proven].beginsWith(above.key(above.at)); err != nil {
			w.damaged(err)
		}
	}
}

// Seek moves to the first row at or after a key.
func (w *walker) Seek(key []byte) (at, stored []byte) {
	w.path, w.proven = w.path[:0], 1
	p := w.down()
	for ; !p.leaf; p = w.down() {
		p.at = p.childFor(key)
	}
	if p.at = p.search(key) - 1; p.at < 0 {
		w.prove()
	}
	return w.Next()
}

func (w *walker) Last() (key, stored []byte) {
	w.path, w.proven = w.path[:0], 1
	return w.toEdge(-1)
}

func (w *walker) Next() (key, stored []byte) { return w.step(1) }
func (w *walker) Prev() (key, stored []byte) { return w.step(-1) }

// step moves by one row in a direction, if there is one.
func (w *walker) step(by int) (key, stored []byte) {
	if leaf := &w.path[len(w.path)-1]; leaf.move(by) {
		return leaf.row(leaf.at)
	}
	w.prove()
	for depth := len(w.path) - 1; depth > 0; depth-- {
		if w.path[depth-1].move(by) {
			w.path, w.proven = w.path[:depth], depth
			return w.toEdge(by)
		}
	}
	return nil, nil
}

// toEdge goes down to the row that a walk in a direction comes to first.
func (w *walker) toEdge(by int) (key, stored []byte) {
	for {
		p := w.down()
		if by < 0 {
			p.at = p.count - 1
		}
		if p.leaf {
			w.prove()
			return p.row(p.at)
		}
	}
}

// leafKeys are those that belong into one leaf. The zero value has none.
type leafKeys struct {
	known    bool
	from, to []byte // nil: no end
}

func (l leafKeys) has(key []byte) bool {
	return l.known && bytes.Compare(key, l.from) >= 0 && (l.to == nil || bytes.Compare(key, l.to) < 0)
}

// soundLeaf fails if the way to the leaf that a key belongs into is damaged, or that leaf's head. Written anew it
// would have lost its rows without a trace, or would give a page away that is not its own.
func (t *tree) soundLeaf(key []byte) (leafKeys, error) {
	keys := leafKeys{known: true}
	if t.mapped == nil {
		return keys, nil
	}
	n, err := t.soundNode(t.root)
	for depth := 0; err == nil && !n.leaf; depth++ {
		if depth == mostDepth {
			return keys, fmt.Errorf("page %d is below itself", n.from/t.pageSize)
		}
		at := n.childFor(key)
		if at > 0 {
			keys.from = n.key(at)
		}
		if at+1 < n.count {
			keys.to = n.key(at + 1)
		}
		n, err = t.soundChild(&n, at)
	}
	return keys, err
}
