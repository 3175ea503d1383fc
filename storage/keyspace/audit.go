package keyspace

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/parlorchat/parlor/storage"
)

// Audit is a storage.Auditor: it says whether rows that come in any order are those that were written. What it
// refuses, Verify does too. That one can tell which key is wrong, and finds what was written wrongly in the first place.
//
// The meta rows must come to the hash of the state. Each names the sum of its object's rows, and implies its rows in the
// indexes: so the sum of all other rows is known, but for garbage. Audit takes 8 bytes of memory for each object that is garbage.
type Audit struct {
	v     verifier
	hash  storage.Hash
	slots map[string]int // by the number of a room; -1: it was left
}

// NewAudit reads of rows those that name garbage, and none later.
func NewAudit(rows storage.Reader, hash storage.Hash) *Audit {
	a := &Audit{v: verifier{rows: rows, times: map[byte]int64{}}, hash: hash, slots: map[string]int{}}
	v := &a.v
	v.left()
	for _, room := range v.rooms {
		a.slots[string(room)] = -1
	}
	rows.Ascend([]byte{rowGarbage}, []byte{rowGarbage + 1}, func(k, _ []byte) bool {
		if len(k) == 9 {
			v.doomed = append(v.doomed, binary.BigEndian.Uint64(k[1:]))
		}
		return true
	})
	slices.Sort(v.doomed)
	for slot := range storage.RoomCount {
		a.slots[string(appendNumber(nil, number(rows, slot)))] = slot
		v.total = v.total.Add(placeHash(slot, rows.Room(slot)))
	}
	return a
}

// Row is told of each row of the table once.
func (a *Audit) Row(key, value []byte) {
	switch {
	case len(key) < 2:
	case bytes.IndexByte(kindsOfRooms(), key[0]) >= 0:
		a.rowOfRoom(key, value)
	case bytes.IndexByte(kindsOfObjects(), key[0]) >= 0 && (len(key) < 9 || !among(a.v.doomed, key)):
		a.v.meet(key, value)
	}
}

func (a *Audit) rowOfRoom(key, value []byte) {
	v, head := &a.v, min(len(key), 1+numberSize(key[1:]))
	switch slot, ok := a.slots[string(key[1:head])]; {
	case !ok:
		v.fail("row %q is in no room", key)
	case slot < 0:
	case key[0] != rowMeta:
		v.meet(key, value)
	default:
		var share storage.Room
		v.key(&object{row: key, head: head, slot: slot}, value, &share, func(o *object) { v.awaited = v.awaited.Add(o.sum) })
		v.total = v.total.Add(share.Hash)
	}
}

// Err is asked once, after the last row.
func (a *Audit) Err() error {
	if a.v.totals(a.hash); len(a.v.errs) == 0 && a.v.awaited != (storage.Hash{}) {
		a.v.fail("the rows of a key or of an index are not those that were written last")
	}
	return errors.Join(a.v.errs...)
}
