package keyspace

import "github.com/parlorchat/parlor/storage"

// expected are keys that commands will ask for soon, as rows of the table.
type expected struct {
	bytes []byte // one row's key after the other
	ends  []int
	rows  [][]byte
}

// Expect notes that commands will soon ask for a key, for Fetch. It changes nothing.
func (t *Tx) Expect(db uint8, key []byte) {
	if len(key) > MaxKey {
		return // it is none, and its copy would stay
	}
	e := &t.expected
	e.bytes = append(t.roomPrefix(e.bytes, rowMeta, slotOf(db, key)), key...)
	e.ends = append(e.ends, len(e.bytes))
}

// Fetch has what the table has in memory of all keys that are expected fetched at the
// same time, and expects none any more.
func (t *Tx) Fetch() {
	e := &t.expected
	begin := 0
	for _, end := range e.ends {
		e.rows = append(e.rows, e.bytes[begin:end])
		begin = end
	}
	if table, ok := t.rows.(storage.Fetcher); ok {
		table.Expect(e.rows)
	}
	e.bytes, e.ends, e.rows = e.bytes[:0], e.ends[:0], e.rows[:0]
}
