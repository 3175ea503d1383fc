package storage

import (
	"bytes"
	"fmt"
)

// fileCursor is a cursor over the rows of a data file. A nil key is the end, or, if gaveUp
// says so, where its reader would have to wait for the disk.
type fileCursor struct {
	rows    *fileRows
	c       rowCursor
	last    []byte // the row given before
	lookout lookout
	gaveUp  bool

	// lazy: a long value is left out if its key can be proved without it. Who wants it asks Value.
	lazy    bool
	leftOut []byte // as it is stored; nil: the last row was given with its value
}

// Cursor walks the rows in order. Whoever closes it makes the next one cheaper.
func (r *fileRows) Cursor(p patience) fileCursor {
	return fileCursor{rows: r, c: r.cursor(), lookout: lookout{tree: &r.tree, patience: p}}
}

// Close gives the cursor up, which may be the zero fileCursor.
func (c *fileCursor) Close() {
	if c.rows != nil {
		c.rows.cursors.Put(c.c)
		*c = fileCursor{}
	}
}

// Seek moves to the first row at or after key, for a walk with Next.
func (c *fileCursor) Seek(key []byte) ([]byte, []byte) {
	if !c.lookout.begin(upward, key) {
		return c.giveUp()
	}
	k, v := c.c.Seek(key)
	if k != nil && bytes.Compare(k, key) < 0 {
		c.rows.damaged(fmt.Errorf("row %q was found where row %q belongs", k, key))
	}
	return c.jump(k, v)
}

// SeekBefore moves to the last row before key, the last of all if that is nil, for a walk
// with Prev.
func (c *fileCursor) SeekBefore(key []byte) ([]byte, []byte) {
	var above []byte
	if key != nil {
		if above, _ = c.Seek(key); c.gaveUp {
			return nil, nil
		}
	}
	if !c.lookout.begin(downward, key) {
		return c.giveUp()
	}
	if above == nil {
		return c.jump(c.c.Last())
	}
	k, v := c.c.Prev()
	return c.move(k, v, -1)
}

// Next moves to the next row.
func (c *fileCursor) Next() (key, value []byte) {
	if !c.lookout.leave(c.last) {
		return c.giveUp()
	}
	k, v := c.c.Next()
	return c.move(k, v, 1)
}

// Prev moves to the row before.
func (c *fileCursor) Prev() (key, value []byte) {
	if !c.lookout.leave(c.last) {
		return c.giveUp()
	}
	k, v := c.c.Prev()
	return c.move(k, v, -1)
}

func (c *fileCursor) giveUp() (key, value []byte) {
	c.gaveUp = true
	return nil, nil
}

func (c *fileCursor) jump(k, v []byte) (key, value []byte) {
	c.last, c.leftOut = k, nil
	if k == nil {
		return nil, nil
	}
	if !c.lookout.arrive(k, v) {
		return c.giveUp()
	}
	if len(v) <= longRow {
		return k, c.rows.open(k, v)
	}
	if c.lazy && c.rows.tree.known(k, v) != nil {
		c.leftOut = v
		return k, noBytes
	}
	value, done := c.rows.prove(k, v, wholeValue(), c.lookout.patience)
	if !done {
		return c.giveUp()
	}
	return k, value
}

// Value gives the value that was left out. It is not done if the cursor has given up.
func (c *fileCursor) Value() (value []byte, done bool) {
	value, done = c.rows.prove(c.last, c.leftOut, wholeValue(), c.lookout.patience)
	c.gaveUp = !done
	return value, done
}

// move checks that the walk goes on in its direction.
func (c *fileCursor) move(k, v []byte, direction int) (key, value []byte) {
	if k != nil && c.last != nil && bytes.Compare(k, c.last)*direction <= 0 {
		c.rows.damaged(fmt.Errorf("rows %q and %q are not in order", c.last, k))
	}
	return c.jump(k, v)
}

// lookout sends scouts ahead of a walk: in a cold table whenever the walk has come as far as
// the last one has, each twice as far; in a warm one now and then. His methods say whether
// the walk goes on.
type lookout struct {
	tree     *tree
	patience patience
	way      errandKind // upward or downward
	edge     []byte     // the last row that is known to be in memory; nil: the walk is blind
	blind    int        // bytes of rows that it has passed so
	ahead    int64      // how far the last scout went
}

const (
	// blindBytes is how many bytes of a warm table are read without a scout.
	blindBytes = 64 << 10
	// mostAhead is how many bytes are read ahead of a walk.
	mostAhead = 512 << 10
)

// begin is told where a walk is about to begin.
func (l *lookout) begin(way errandKind, key []byte) bool {
	l.way, l.edge, l.ahead = way, nil, 0
	return !l.tree.doubts(key) || l.send(key)
}

// leave is told of the row that the walk is about to leave.
func (l *lookout) leave(key []byte) bool {
	return l.edge == nil || !bytes.Equal(key, l.edge) || l.goOn(key)
}

func (l *lookout) goOn(key []byte) bool {
	if !l.patience.none {
		l.ahead = min(max(2*l.ahead, 2*l.tree.pageSize), mostAhead)
	}
	if l.way == upward {
		key = behind(key)
	}
	return l.send(key)
}

// arrive is told of the row that the walk has come to, before its value is touched.
func (l *lookout) arrive(key, value []byte) bool {
	if l.blind += len(key) + len(value); l.blind <= blindBytes || l.edge != nil {
		return true
	}
	if l.way == downward {
		key = behind(key)
	}
	return l.send(key)
}

func (l *lookout) send(key []byte) bool {
	l.blind = 0
	r, done := l.tree.bring(errand{kind: l.way, key: key, ahead: l.ahead}, l.patience)
	if l.edge = r.edge; !r.waited && !l.tree.cold() { // others may have found much in memory while he waited
		l.edge, l.ahead = nil, 0
	}
	return done
}

// behind gives the first key that is above one.
func behind(key []byte) []byte { return append(key[:len(key):len(key)], 0) }
