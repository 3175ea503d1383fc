package storage

// btreeCursor walks over the rows of a tree that does not change meanwhile. Its methods
// say whether it stands at a row; only then may it be asked for it, or moved on.
type btreeCursor struct {
	root *btreeNode
	leaf *btreeNode
	i    int
}

func (c *btreeCursor) row() row { return c.leaf.row(c.i) }

// seek goes to the first row at or after a key.
func (c *btreeCursor) seek(t *btree, key []byte) bool {
	if c.root = t.root; c.root == nil {
		return false
	}
	_, after := c.descend(key)
	c.i, _ = c.leaf.search(key)
	return c.i < c.leaf.len() || c.firstOf(after)
}

// seekBefore goes to the last row below a key; without one, to the last of all.
func (c *btreeCursor) seekBefore(t *btree, key []byte) bool {
	if c.root = t.root; c.root == nil || len(key) == 0 {
		return c.lastOf(c.root)
	}
	before, _ := c.descend(key)
	c.i, _ = c.leaf.search(key)
	c.i--
	return c.i >= 0 || c.lastOf(before)
}

// next finds the next leaf from the root: leaves that copies share cannot know their neighbours.
func (c *btreeCursor) next() bool {
	if c.i+1 < c.leaf.len() {
		c.i++
		return true
	}
	_, after := c.descend(c.row().key)
	return c.firstOf(after)
}

func (c *btreeCursor) prev() bool {
	if c.i > 0 {
		c.i--
		return true
	}
	before, _ := c.descend(c.row().key)
	return c.lastOf(before)
}

// descend goes to the leaf that a key belongs in, and gives the nodes that have the rows next
// to those of the leaf; nil: there are none.
func (c *btreeCursor) descend(key []byte) (before, after *btreeNode) {
	n := c.root
	for !n.isLeaf() {
		i := n.kidFor(key)
		if i > 0 {
			before = n.kids[i-1]
		}
		if i < n.len() {
			after = n.kids[i+1]
		}
		n = n.kids[i]
	}
	c.leaf = n
	return before, after
}

func (c *btreeCursor) firstOf(n *btreeNode) bool {
	if n == nil {
		return false
	}
	for !n.isLeaf() {
		n = n.kids[0]
	}
	c.leaf, c.i = n, 0
	return true
}

func (c *btreeCursor) lastOf(n *btreeNode) bool {
	if n == nil {
		return false
	}
	for !n.isLeaf() {
		n = n.kids[n.len()]
	}
	c.leaf, c.i = n, n.len()-1
	return true
}
