package storage

import "bytes"

// To choose among layers, and to see whether the range has ended, takes longer than to read a row. But most rows of
// a long walk come from the leaf that the one before came from. Such a stretch is given in one loop.

// leastStreak is how many rows one layer has given by itself before a stretch is looked for.
const leastStreak = 8

// horizon is a key that a stretch stays short of.
type horizon struct {
	key []byte // nil: there is none
	by  int    // the direction of the walk: 1 or -1
}

// takesIn says whether a walk comes to the key before the horizon.
func (h horizon) takesIn(key []byte) bool { return h.key == nil || bytes.Compare(key, h.key)*h.by < 0 }

// give hands the present row to fn, and may go on in a direction with rows that are not deleted; m.key is
// that of the last of them then. It says whether to go on: fn wants more, and the merge has not given up.
func (m *merge) give(by int, lasting bool, fn func(key, value []byte) bool) (more bool) {
	c, to := m.giver, fn
	if lasting && c.file.rows != nil {
		to = func(key, value []byte) bool { return fn(copyRow(key, value)) }
	}
	if c.file.leftOut != nil {
		if m.value, more = c.file.Value(); !more {
			return false
		}
	}
	if !to(m.key, m.value) {
		return false
	}
	if m.streak++; m.streak < leastStreak || c.runs != nil {
		return true
	}
	if c.file.rows != nil {
		more = c.file.stretch(m.horizon(by), to)
		m.key = c.file.last
	} else {
		more = c.rows.stretch(m.horizon(by), to)
		m.key = c.rows.row().key
	}
	return more
}

// horizon is where the range ends, or another layer than that of the present row has one.
func (m *merge) horizon(by int) horizon {
	h := horizon{m.to, by}
	if by < 0 {
		h.key = m.from
	}
	for i := range m.n {
		if c := &m.layers[i]; c.ok && c != m.giver && h.takesIn(c.key) {
			h.key = c.key
		}
	}
	return h
}

// copyRow makes one allocation for both; neither can grow into the other.
func copyRow(key, value []byte) (k, v []byte) {
	n := len(key)
	both := make([]byte, n+len(value))
	copy(both, key)
	copy(both[n:], value)
	return both[:n:n], both[n:]
}

// lastOfWalk is which of n elements a walk in a direction comes to last.
func lastOfWalk(n, by int) int { return max((n-1)*by, 0) }

// stretch moves over the next rows of its leaf, as far as a tombstone or the horizon, while fn wants more.
func (c *btreeCursor) stretch(h horizon, fn func(key, value []byte) bool) (more bool) {
	end := lastOfWalk(c.leaf.len(), h.by)
	whole := h.takesIn(c.leaf.row(end).key)
	for c.i != end {
		r := c.leaf.row(c.i + h.by)
		if r.value == nil || !whole && !h.takesIn(r.key) {
			break
		}
		if c.i += h.by; !fn(r.key, r.value) {
			return false
		}
	}
	return true
}

// stretch moves over the next rows of its leaf, as far as the horizon, while fn wants more. It proves them as
// Next and Prev do, and leaves it to these to tell of damage, and to send scouts, who never stop within a leaf of one page.
func (c *fileCursor) stretch(h horizon, fn func(key, value []byte) bool) (more bool) {
	w, ok := c.c.(*walker)
	if !ok {
		return true
	}
	leaf := &w.path[len(w.path)-1]
	if int64(len(leaf.bytes)) > w.tree.pageSize {
		return true
	}
	end := lastOfWalk(leaf.count, h.by)
	whole := h.takesIn(leaf.key(end)) && sumAgrees(leaf.row(end))
	for leaf.at != end {
		key, stored := leaf.row(leaf.at + h.by)
		if !whole && !h.takesIn(key) || bytes.Compare(key, c.last) != h.by || !sumAgrees(key, stored) {
			break
		}
		leaf.at, c.last = leaf.at+h.by, key
		c.lookout.blind += len(key) + len(stored)
		if n := len(stored) - sumSize; !fn(key, stored[:n:n]) {
			return false
		}
	}
	return true
}
