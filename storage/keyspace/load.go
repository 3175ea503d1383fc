package keyspace

import (
	"iter"

	"github.com/parlorchat/parlor/storage"
)

// Wanted is a key that a command will ask for soon, with the fields or members that it names.
type Wanted struct {
	DB       uint8
	Key      []byte
	Elements [][]byte
}

// MostWanted is how many keys, and how many elements, Load takes at a time.
const MostWanted = 1024

// Cold says whether rows had to be read from the disk lately: if not, Load is not worth
// its time.
func (t *Tx) Cold() bool {
	table, ok := t.rows.(storage.Loader)
	return ok && table.Cold()
}

// Load waits for the disk once for all keys that are wanted, and once more for their
// elements, where commands would wait for each. It changes nothing, and does nothing
// in a View.
func (t *Tx) Load(wanted []Wanted) {
	table, ok := t.rows.(storage.Loader)
	if !ok {
		return
	}
	wanted = wanted[:min(len(wanted), MostWanted)]
	rows := make([][]byte, 0, len(wanted))
	for _, w := range wanted {
		if len(w.Key) <= MaxKey {
			rows = append(rows, t.wantedRow(w))
		}
	}
	table.Load(rows)
	rows = rows[:0]
	for _, w := range wanted {
		if len(w.Key) <= MaxKey && len(w.Elements) > 0 {
			rows = t.elementRows(rows, w)
		}
	}
	if len(rows) > 0 {
		table.Load(rows)
	}
}

// loadedTogether is for the rows of how many names loading waits at a time.
const loadedTogether = 64

// loading gives names one after the other, to a command that finds for itself what it is to read. If the table is
// cold, the rows that each needs are read from the disk together.
func (t *Tx) loading(names [][]byte, needs func(name []byte) [][]byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for i, name := range names {
			if i%loadedTogether == 0 && t.Cold() {
				var rows [][]byte
				for _, name := range names[i:min(len(names), i+loadedTogether)] {
					rows = append(rows, needs(name)...)
				}
				t.rows.(storage.Loader).Load(rows)
			}
			if !yield(name) {
				return
			}
		}
	}
}

func (t *Tx) wantedRow(w Wanted) []byte {
	return append(t.roomPrefix(nil, rowMeta, slotOf(w.DB, w.Key)), w.Key...)
}

// elementRows appends the rows of the elements that are wanted, if they have any of their
// own. The object is not kept: what a writer knows must not depend on whether its table
// was cold.
func (t *Tx) elementRows(rows [][]byte, w Wanted) [][]byte {
	var o object
	if value, ok := t.rows.Get(t.wantedRow(w)); !ok || o.decode(value) != nil || !o.apart {
		return rows
	}
	for _, e := range w.Elements[:min(len(w.Elements), MostWanted-len(rows))] {
		switch {
		case len(e) > MaxElement:
		case o.typ == Hash:
			rows = append(rows, elementRow(nil, rowHash, o.id, e))
		case o.typ == Set:
			rows = append(rows, elementRow(nil, rowSet, o.id, e))
		case o.typ == ZSet:
			rows = append(rows, memberRow(nil, o.id, e))
		}
	}
	return rows
}
