package storage

import "slices"

// btree is rows in order: a B+tree whose copies share the nodes that neither has changed
// since. It is our own for the sake of how a node is searched (btreenode.go).
//
// The zero tree is empty. Several may read at the same time, while nobody writes.
type btree struct {
	root  *btreeNode // nil: no rows. No leaf is empty
	rows  int
	owner *owner // nil: it has no node of its own
}

// owner marks the nodes that one tree alone has, and so may change. It has a size, since
// only its address counts.
type owner struct{ _ byte }

// copy takes constant time. It may run beside readers, but not beside a change or
// another copy.
func (t *btree) copy() btree {
	t.owner = nil
	return *t
}

// own gives the node at a place for changing it, after putting a copy there if need be.
func (t *btree) own(at **btreeNode) *btreeNode {
	if n := *at; n.owner != t.owner {
		c := *n
		c.owner, c.kids = t.owner, slices.Clone(n.kids)
		*at = &c
	}
	return *at
}

// ownRoot begins a change.
func (t *btree) ownRoot() *btreeNode {
	if t.owner == nil {
		t.owner = new(owner)
	}
	if t.root == nil {
		t.root = &btreeNode{owner: t.owner}
	}
	return t.own(&t.root)
}

func (t *btree) get(key []byte) (value []byte, ok bool) {
	n := t.root
	if n == nil {
		return nil, false
	}
	for !n.isLeaf() {
		n = n.kids[n.kidFor(key)]
	}
	if i, ok := n.search(key); ok {
		return n.row(i).value, true
	}
	return nil, false
}

// set puts a row. Of one that it replaces nothing is kept, not even the key.
func (t *btree) set(r row) {
	if bound, right := t.setBelow(t.ownRoot(), r); right != nil {
		t.root = &btreeNode{owner: t.owner, kids: []*btreeNode{t.root, right}}
		t.root.insert(0, row{key: bound})
	}
}

// setBelow is set for a node of the tree's own. If it has to be split, the upper part is
// returned, with the bound between the two.
func (t *btree) setBelow(n *btreeNode, r row) (bound []byte, right *btreeNode) {
	if n.isLeaf() {
		i, found := n.search(r.key)
		if found {
			n.replace(i, r)
			return nil, nil
		}
		t.rows++
		if n.insert(i, r); n.len() == nodeWidth {
			return n.split(i)
		}
		return nil, nil
	}
	i := n.kidFor(r.key)
	if bound, right = t.setBelow(t.own(&n.kids[i]), r); right == nil {
		return nil, nil
	}
	n.kids = slices.Insert(n.kids, i+1, right)
	if n.insert(i, row{key: bound}); n.len() == nodeWidth {
		return n.split(i)
	}
	return nil, nil
}

// delete removes a row, if it is there.
func (t *btree) delete(key []byte) {
	if t.root == nil {
		return
	}
	if t.deleteBelow(t.ownRoot(), key); t.rows == 0 {
		t.root = nil
		return
	}
	for len(t.root.kids) == 1 {
		t.root = t.root.kids[0]
	}
}

// deleteBelow is delete for a node of the tree's own.
func (t *btree) deleteBelow(n *btreeNode, key []byte) {
	if n.isLeaf() {
		if i, found := n.search(key); found {
			n.remove(i)
			t.rows--
		}
		return
	}
	i := n.kidFor(key)
	kid := t.own(&n.kids[i])
	t.deleteBelow(kid, key)
	switch {
	case kid.len() > nodeWidth/4:
	case kid.len() == 0 && len(kid.kids) == 0:
		n.removeKid(i)
	case i > 0 && kid.len()+n.kids[i-1].len() <= nodeWidth/2:
		t.join(n, i-1)
	case i < n.len() && kid.len()+n.kids[i+1].len() <= nodeWidth/2:
		t.join(n, i)
	}
}

// join makes one of the kids on both sides of a branch's i-th bound. A kid that dwindles beside
// full ones is given none of their rows: it is the front of a queue, as a rule, and soon gone.
func (t *btree) join(n *btreeNode, i int) {
	left, right := t.own(&n.kids[i]), n.kids[i+1]
	var room [nodeWidth]row
	rows := left.appendRows(room[:0])
	if !left.isLeaf() {
		rows, left.kids = append(rows, n.row(i)), append(left.kids, right.kids...)
	}
	left.fill(right.appendRows(rows))
	n.removeKid(i + 1)
}

// each calls fn for all rows in order until it returns false.
func (t *btree) each(fn func(r row) bool) {
	var c btreeCursor
	for ok := c.seek(t, nil); ok && fn(c.row()); ok = c.next() {
	}
}
