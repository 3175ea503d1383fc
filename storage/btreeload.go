package storage

import "slices"

// btreeLoader makes a tree of rows that come in order, in a fraction of the time that set takes for them.
// The zero loader has none yet.
type btreeLoader struct {
	owner   *owner
	waiting []row  // for the next leaf
	last    []byte // key of the last row in a leaf
	leaves  []*btreeNode
	bounds  []row // before each leaf
	rows    int
}

// add takes a row whose key is above those before.
func (l *btreeLoader) add(r row) {
	if l.waiting = append(l.waiting, r); len(l.waiting) == nodeLoad {
		l.endLeaf()
	}
}

func (l *btreeLoader) endLeaf() {
	if l.owner == nil {
		l.owner = new(owner)
	}
	leaf := &btreeNode{owner: l.owner}
	leaf.fill(l.waiting)
	l.leaves = append(l.leaves, leaf)
	l.bounds = append(l.bounds, row{key: boundBetween(l.last, l.waiting[0].key)})
	l.last, l.waiting = leaf.row(leaf.len()-1).key, l.waiting[:0]
	l.rows += leaf.len()
}

// done gives the tree.
func (l *btreeLoader) done() btree {
	if len(l.waiting) > 0 {
		l.endLeaf()
	}
	if l.rows == 0 {
		return btree{}
	}
	level, bounds := l.leaves, l.bounds
	for len(level) > 1 {
		level, bounds = l.above(level, bounds)
	}
	return btree{root: level[0], rows: l.rows, owner: l.owner}
}

// above makes the branches over a level of nodes. Both come with the bound before each.
func (l *btreeLoader) above(level []*btreeNode, bounds []row) (branches []*btreeNode, before []row) {
	for kids := range slices.Chunk(level, nodeLoad) {
		branch := &btreeNode{owner: l.owner, kids: slices.Clone(kids)}
		if len(kids) > 1 {
			branch.fill(bounds[1:len(kids)])
		}
		branches, before, bounds = append(branches, branch), append(before, bounds[0]), bounds[len(kids):]
	}
	return branches, before
}
