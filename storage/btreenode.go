package storage

import (
	"bytes"
	"slices"
	"unsafe"
)

// btreeNode is a leaf of a tree, with rows, or a branch, with the bounds between its kids: a
// kid's keys are at or above the bound before it, and below the one behind.
//
// A key lies wherever in memory its row was made, and to fetch it costs as much as a hundred
// instructions. So a node holds what its keys begin with, and of each the next bytes as a
// number; a search fetches a key only where these are equal. Databases know the two as prefix
// truncation and "poor man's normalized keys".
type btreeNode struct {
	cells  [nodeWidth]cell // in no order: they stay where they are when others come and go
	kids   []*btreeNode    // one more than bounds; nil: it is a leaf
	owner  *owner
	n      uint8
	common uint8             // length of the prefix
	prefix [78]byte          // that all keys begin with
	places [nodeWidth]uint8  // in cells, in the order of the keys; behind the n-th those that are free
	heads  [nodeWidth]uint64 // of the keys behind the prefix, in their order
}

const (
	// nodeWidth is at how many keys a node is split. So it takes 2 KB.
	nodeWidth = 58
	// nodeLoad is how many a node is left with where they come in order.
	nodeLoad = nodeWidth * 7 / 8
)

// cell is a row in half the room.
type cell struct {
	key, value       *byte // value nil: a tombstone
	keyLen, valueLen uint32
}

func (n *btreeNode) isLeaf() bool { return n.kids == nil }

func (n *btreeNode) len() int { return int(n.n) }

// row gives the i-th in order.
func (n *btreeNode) row(i int) row {
	c := &n.cells[n.places[i]]
	return row{unsafe.Slice(c.key, c.keyLen), unsafe.Slice(c.value, c.valueLen)}
}

// replace is for a row with the key of the i-th.
func (n *btreeNode) replace(i int, r row) {
	n.cells[n.places[i]] = cell{unsafe.SliceData(r.key), unsafe.SliceData(r.value), uint32(len(r.key)), uint32(len(r.value))}
}

// search gives how many keys are below one, and whether it is the next.
func (n *btreeNode) search(key []byte) (i int, found bool) {
	prefix := n.prefix[:n.common]
	if !bytes.HasPrefix(key, prefix) {
		if bytes.Compare(key, prefix) < 0 {
			return 0, false
		}
		return n.len(), false
	}
	h := head(key[len(prefix):])
	for end := n.len(); i < end; {
		middle, order := (i+end)/2, 1
		switch other := n.heads[middle]; {
		case other < h:
			order = -1
		case other == h:
			order = bytes.Compare(n.row(middle).key, key)
		}
		switch {
		case order < 0:
			i = middle + 1
		case order > 0:
			end = middle
		default:
			return middle, true
		}
	}
	return i, false
}

// kidFor gives the number of the kid that a key belongs in.
func (n *btreeNode) kidFor(key []byte) int {
	i, found := n.search(key)
	if found {
		i++
	}
	return i
}

// insert puts a row before the i-th. There must be room.
func (n *btreeNode) insert(i int, r row) {
	if n.n == 0 {
		n.fill([]row{r})
		return
	}
	if prefix := n.prefix[:n.common]; !bytes.HasPrefix(r.key, prefix) {
		n.shorten(commonPrefix(prefix, r.key))
	}
	free := n.places[n.n]
	copy(n.places[i+1:], n.places[i:n.n])
	copy(n.heads[i+1:], n.heads[i:n.n])
	n.places[i], n.heads[i] = free, head(r.key[n.common:])
	n.n++
	n.replace(i, r)
}

// shorten leaves so many bytes of the prefix. The others go to the front of the heads.
func (n *btreeNode) shorten(common int) {
	lost := n.prefix[common:n.common]
	front := head(lost)
	for i := range n.n {
		n.heads[i] = front | n.heads[i]>>(8*len(lost))
	}
	n.common = uint8(common)
}

func (n *btreeNode) remove(i int) {
	free := n.places[i]
	n.cells[free] = cell{}
	copy(n.places[i:], n.places[i+1:n.n])
	copy(n.heads[i:], n.heads[i+1:n.n])
	n.n--
	n.places[n.n] = free
}

// fill puts rows, which are in order and at least one, in the place of all that a node has.
func (n *btreeNode) fill(rows []row) {
	first, last := rows[0].key, rows[len(rows)-1].key
	n.n, n.common = uint8(len(rows)), uint8(copy(n.prefix[:], first[:commonPrefix(first, last)]))
	for i := range n.places {
		n.places[i] = uint8(i)
	}
	for i, r := range rows {
		n.heads[i] = head(r.key[n.common:])
		n.replace(i, r)
	}
	clear(n.cells[len(rows):])
}

func (n *btreeNode) appendRows(rows []row) []row {
	for i := range n.len() {
		rows = append(rows, n.row(i))
	}
	return rows
}

// split makes two of a full node whose i-th key is new, and gives the upper one with the bound between them.
func (n *btreeNode) split(i int) (bound []byte, right *btreeNode) {
	var room [nodeWidth]row
	rows, at := n.appendRows(room[:0]), nodeWidth/2
	if i == nodeWidth-1 { // more will come behind it, most likely
		at = nodeLoad
	}
	bound, right = rows[at].key, &btreeNode{owner: n.owner}
	n.fill(rows[:at])
	if n.isLeaf() {
		right.fill(rows[at:])
		return boundBetween(rows[at-1].key, bound), right
	}
	right.fill(rows[at+1:])
	right.kids = slices.Clone(n.kids[at+1:])
	n.kids = slices.Delete(n.kids, at+1, len(n.kids))
	return bound, right
}

// boundBetween gives the shortest key that is above one and not above the next. It is a copy, since a
// row's key may keep its value in memory.
func boundBetween(key, next []byte) []byte { return bytes.Clone(next[:commonPrefix(key, next)+1]) }

// removeKid removes a branch's i-th kid, with the bound before it or else that behind.
func (n *btreeNode) removeKid(i int) {
	if n.kids = slices.Delete(n.kids, i, i+1); n.len() > 0 {
		n.remove(max(i-1, 0))
	}
}
