package keyspace

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/parlorchat/parlor/storage"
)

// Mend gives the rows that a table lacks, which can be in the lost ranges only. Those of indexes, and each half of a sorted
// set, follow from others. The rest is looked for in spare, an earlier state of the table or nil, and is taken if it
// gives the sum that is recorded of its key or its room. The error names keys for which that has failed. Without one it
// is still for Verify to say that the table is whole.
func Mend(rows, spare storage.Reader, lost storage.Ranges) ([]storage.Row, error) {
	m := mender{rows: rows, spare: spare, lost: lost, found: map[string][]byte{}}
	for slot := range storage.RoomCount {
		m.room(slot)
	}
	if more := m.failed - len(m.named); more > 0 {
		m.named = append(m.named, fmt.Sprint(more, " more"))
	}
	if m.failed > 0 {
		return nil, fmt.Errorf("rows are missing of %s", strings.Join(m.named, ", "))
	}
	lacking := make([]storage.Row, 0, len(m.found))
	for key, value := range m.found {
		lacking = append(lacking, storage.Row{Key: []byte(key), Value: value})
	}
	return lacking, nil
}

type mender struct {
	rows, spare storage.Reader
	lost        storage.Ranges
	found       map[string][]byte
	failed      int      // keys
	named       []string // the first of them
}

// mostNamed is how many keys an error names.
const mostNamed = 10

func (m *mender) fail(slot int, key []byte) {
	if m.failed++; m.failed <= mostNamed {
		m.named = append(m.named, fmt.Sprintf("%.80q (database %d)", key, databaseOf(slot)))
	}
}

// lacks says whether a row may have been lost, and was not found yet.
func (m *mender) lacks(row []byte) bool {
	if !m.lost.Has(row) {
		return false
	}
	_, found := m.found[string(row)]
	_, saved := m.rows.Get(row)
	return !found && !saved
}

// supply is told of a row that there must be, and gives its hash if it was lacking.
func (m *mender) supply(row, value []byte) storage.Hash {
	if !m.lacks(row) {
		return storage.Hash{}
	}
	m.found[string(row)] = value
	return storage.RowHash(row, value)
}

func (m *mender) each(prefix []byte, fn func(row, value []byte)) {
	m.rows.Ascend(prefix, storage.EndOf(prefix), func(row, value []byte) bool {
		fn(row, value)
		return true
	})
}

// room mends the keys of a room.
func (m *mender) room(slot int) {
	prefix := appendNumber([]byte{rowMeta}, number(m.rows, slot))
	head, missing := len(prefix), m.rows.Room(slot).Hash
	m.each(prefix, func(row, value []byte) {
		missing = missing.Sub(storage.RowHash(row, value))
		m.key(&object{row: row, head: head, slot: slot}, value)
	})
	taken, whole := m.take(m.lost.Of(prefix), missing, func(row []byte) bool {
		index := scanRow(row, head)
		_, exists := m.rows.Get(index)
		return exists || m.lost.Has(index)
	})
	for _, r := range taken {
		m.key(&object{row: r.Key, head: head, slot: slot}, r.Value)
	}
	if whole {
		return
	}
	m.each(append([]byte{rowScan}, prefix[1:]...), func(index, _ []byte) {
		if key := index[head+placeSize:]; m.lacks(append(prefix[:head:head], key...)) {
			m.fail(slot, key)
		}
	})
}

// key mends what belongs to a meta row.
func (m *mender) key(o *object, value []byte) {
	if o.decode(value) != nil || o.apart && !m.elements(o) {
		m.fail(o.slot, o.key())
		return
	}
	m.supply(scanRow(o.row, o.head), o.owned())
	if at := o.gone(); at != 0 {
		m.supply(timeRow(rowExpiry, at, o.row, o.head), o.goneBy())
	}
	if at := o.wake(); at != 0 {
		m.supply(timeRow(rowWake, at, o.row, o.head), nil)
	}
}

// elements mends an object's own rows, and says whether none is lost then.
func (m *mender) elements(o *object) (whole bool) {
	var lost storage.Ranges
	for _, first := range rowsOf(o.typ) {
		lost = append(lost, m.lost.Of(appendID(nil, first, o.id))...)
	}
	if len(lost) == 0 {
		return true
	}
	missing := o.sum
	for _, first := range rowsOf(o.typ) {
		m.each(appendID(nil, first, o.id), func(row, value []byte) {
			if missing = missing.Sub(storage.RowHash(row, value)); o.typ == ZSet {
				missing = missing.Sub(m.supply(otherHalf(o.id, row, value)))
			}
		})
	}
	_, whole = m.take(lost, missing, func([]byte) bool { return true })
	return whole
}

// otherHalf gives the second row that a member of a sorted set has.
func otherHalf(object uint64, row, value []byte) (key, otherValue []byte) {
	if row[9] == '0' {
		return scoreRow(nil, object, readScore(value), row[memberHead:]), nil
	}
	return memberRow(nil, object, row[scoreHead:]), bytes.Clone(row[scoreHead-8 : scoreHead])
}

// take supplies lacking rows of the spare that may still exist, and whose hashes come to missing. They follow each
// other there; those before and behind them were removed since, as from the ends of a queue.
func (m *mender) take(lost storage.Ranges, missing storage.Hash, mayExist func(row []byte) bool) (taken []storage.Row, whole bool) {
	if whole = missing == (storage.Hash{}); whole || m.spare == nil {
		return nil, whole
	}
	var sum storage.Hash
	after := map[storage.Hash]int{sum: 0} // how many rows it had been of
	for _, r := range lost {
		m.spare.Ascend(r.From, r.To, func(row, value []byte) bool {
			if m.lacks(row) && mayExist(row) {
				taken, sum = append(taken, storage.Row{Key: row, Value: value}), sum.Add(storage.RowHash(row, value))
				after[sum] = len(taken)
				_, whole = after[sum.Sub(missing)]
			}
			return !whole
		})
		if whole {
			taken = taken[after[sum.Sub(missing)]:]
			for _, r := range taken {
				m.supply(r.Key, r.Value)
			}
			return taken, true
		}
	}
	return nil, false
}
