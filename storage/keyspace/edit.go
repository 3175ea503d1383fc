package keyspace

import (
	"github.com/parlorchat/parlor/storage"
)

// edit gathers changes to rows that an object has already, to be made all at once: see
// storage.Writer.Change. They come to what putRow and dropRow would have done. Nothing
// is written before apply, so that they may be gathered in a walk.
type edit struct {
	t      *Tx
	o      *object
	rows   []storage.Row
	copies rowCopies
}

// edit is for n changes at most.
func (t *Tx) edit(o *object, n int64) edit {
	t.spend(n * (laidCost + rowCost))
	return edit{t: t, o: o, rows: make([]storage.Row, 0, n)}
}

// put is putRow.
func (e *edit) put(key, old []byte, had bool, value []byte) {
	if e.o.sumUp(key, old, had, value) {
		e.t.spend(int64(len(key) + len(value)))
		e.rows = append(e.rows, e.copies.of(key, value))
	}
}

// drop is dropRow.
func (e *edit) drop(key, old []byte) {
	e.t.spend(int64(len(key)))
	e.o.sum = e.o.sum.Sub(storage.RowHash(key, old))
	e.rows = append(e.rows, storage.Row{Key: e.copies.of(key, nil).Key})
}

// dropAll drops the rows whose keys begin with a prefix.
func (e *edit) dropAll(prefix []byte) {
	e.t.look(prefix, storage.EndOf(prefix), func(k, v []byte) bool {
		e.drop(k, v)
		return true
	})
}

func (e *edit) apply() {
	if len(e.rows) > 0 {
		e.t.w.Change(e.rows)
	}
}

// rowCopies makes copies of rows in chunks of memory, each twice as large as the one
// before: few rows waste little, many take few allocations.
type rowCopies struct{ chunk []byte }

// chunkSize is how many bytes of rows share their memory at most: what is read from one
// row and kept elsewhere keeps so much alive.
const chunkSize = 32 << 10

// of gives a row whose value is not nil.
func (c *rowCopies) of(key, value []byte) storage.Row {
	n, size := len(key), len(key)+len(value)
	if size > cap(c.chunk)-len(c.chunk) {
		c.chunk = make([]byte, 0, max(size, min(2*cap(c.chunk), chunkSize)))
	}
	at := len(c.chunk)
	c.chunk = append(append(c.chunk, key...), value...)
	return storage.Row{Key: c.chunk[at : at+n : at+n], Value: c.chunk[at+n : at+size : at+size]}
}
