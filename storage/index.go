package storage

import (
	"bytes"
	"hash/maphash"
	"unsafe"
)

// index finds a row of an overlay by its key: a hash table with open addresses,
// whose slots are 8 bytes, so that a key that is not there costs one look at
// memory, and one that is there two, if it is short. A map takes five times the
// room for its slots, and wants to be asked anew for every question; that was an
// eighth of the work of a write.
//
// Several may call get at the same time, while nobody calls set or forget.
type index struct {
	seed  maphash.Seed
	parts [indexParts]slots // by the upper bits of the hash: each grows by itself, without a long pause
	rows  [][]indexed       // in pieces, which do not move when there are more
	n     int               // places in rows that were given out
	free  []uint32          // … and given back
}

// indexed is a row with the number of its last change on its shelf. It is as long as
// a line of the processor's cache, and what is needed to tell whether it is the one
// is in it: the key of a row lies wherever the log entry is that brought it.
type indexed struct {
	value    *byte  // nil: a tombstone
	long     *byte  // the key, if it does not fit short
	change   uint64 // see shelf.put
	valueLen uint32
	keyLen   uint16
	alone    bool // no row with its key is visible in the layers below
	short    [33]byte
}

// fill makes it that of a row.
func (x *indexed) fill(r row) {
	x.value, x.valueLen, x.keyLen = unsafe.SliceData(r.value), uint32(len(r.value)), uint16(len(r.key))
	if x.long = nil; len(r.key) > len(x.short) {
		x.long = unsafe.SliceData(r.key)
	} else {
		copy(x.short[:], r.key)
	}
}

func (x *indexed) is(key []byte) bool {
	switch {
	case len(key) != int(x.keyLen):
		return false
	case len(key) > len(x.short):
		return bytes.Equal(unsafe.Slice(x.long, len(key)), key)
	}
	return bytes.Equal(x.short[:len(key)], key)
}

// bytes is the value of the row, nil if it is a tombstone.
func (x *indexed) bytes() []byte { return unsafe.Slice(x.value, x.valueLen) }

const (
	indexParts = 64
	partShift  = 64 - 6 // of a hash, to its part
	rowsPiece  = 256
)

// slots are the table of a part. A slot is 0 if it is free, else the lower half
// of the key's hash and the place of its row plus one. A key is in the slot
// that its hash names, or in one of those that follow without a free one
// between.
type slots struct {
	table []uint64 // a power of two of them, at least a quarter free
	used  int
}

// newIndex gives an index with room for so many rows.
func newIndex(room int) *index {
	x := &index{seed: maphash.MakeSeed()}
	if room > indexParts {
		for i := range x.parts {
			x.parts[i].table = make([]uint64, tableSize(room/indexParts))
		}
	}
	return x
}

// tableSize is how many slots so many keys take: more than that is grown when
// it turns out to be too little.
func tableSize(keys int) int {
	size := 8
	for size*3/4 < keys {
		size *= 2
	}
	return size
}

// find gives where a key is or would have to be put; ok says which. The part
// must have a table.
func (x *index) find(p *slots, hash uint64, key []byte) (slot int, ok bool) {
	mask := len(p.table) - 1
	for slot = int(uint32(hash)) & mask; ; slot = (slot + 1) & mask {
		s := p.table[slot]
		if s == 0 {
			return slot, false
		}
		if uint32(s>>32) == uint32(hash) && x.row(s).is(key) {
			return slot, true
		}
	}
}

// row is the row of a slot.
func (x *index) row(slot uint64) *indexed {
	place := uint32(slot) - 1
	return &x.rows[place/rowsPiece][place%rowsPiece]
}

// lookUp gives the part and the slot of a key that is there.
func (x *index) lookUp(key []byte) (p *slots, slot int, ok bool) {
	hash := maphash.Bytes(x.seed, key)
	if p = &x.parts[hash>>partShift]; p.used > 0 {
		slot, ok = x.find(p, hash, key)
	}
	return p, slot, ok
}

// at gives the row of a key, or nil.
func (x *index) at(key []byte) *indexed {
	p, slot, ok := x.lookUp(key)
	if !ok {
		return nil
	}
	return x.row(p.table[slot])
}

// get gives a row's value, nil if it is a tombstone.
func (x *index) get(key []byte) (value []byte, ok bool) {
	if at := x.at(key); at != nil {
		return at.bytes(), true
	}
	return nil, false
}

// set puts a row, says where it is, and gives the value that it replaced. Of keys
// that are long the last one is kept: a former one would keep its log entry alive.
func (x *index) set(r row) (at *indexed, former []byte, replaced bool) {
	hash := maphash.Bytes(x.seed, r.key)
	p := &x.parts[hash>>partShift]
	p.makeRoom()
	slot, ok := x.find(p, hash, r.key)
	if ok {
		at = x.row(p.table[slot])
		former = at.bytes()
		at.fill(r)
		return at, former, true
	}
	p.fill(slot, hash, x.place(r))
	return x.row(p.table[slot]), nil, false
}

// place puts a row where none is.
func (x *index) place(r row) uint32 {
	if last := len(x.free) - 1; last >= 0 {
		place := x.free[last]
		x.free = x.free[:last]
		x.rows[place/rowsPiece][place%rowsPiece].fill(r)
		return place
	}
	if x.n%rowsPiece == 0 {
		x.rows = append(x.rows, make([]indexed, rowsPiece))
	}
	place := uint32(x.n)
	x.rows[place/rowsPiece][place%rowsPiece].fill(r)
	x.n++
	return place
}

// forget removes a key and gives the number of its last change; 0: it is not there.
func (x *index) forget(key []byte) (change uint64) {
	p, slot, ok := x.lookUp(key)
	if !ok {
		return 0
	}
	at := x.row(p.table[slot])
	change, *at = at.change, indexed{}
	x.free = append(x.free, uint32(p.table[slot])-1)
	p.remove(slot)
	return change
}

// fill takes a free slot for the row at a place.
func (p *slots) fill(slot int, hash uint64, place uint32) {
	p.table[slot] = uint64(uint32(hash))<<32 | uint64(place+1)
	p.used++
}

// makeRoom grows the table if one slot more would be too many.
func (p *slots) makeRoom() {
	if (p.used+1)*4 > len(p.table)*3 {
		p.grow()
	}
}

// grow doubles the table. The slots know enough of their hashes for that.
func (p *slots) grow() {
	former := p.table
	p.table = make([]uint64, max(8, 2*len(former)))
	mask := len(p.table) - 1
	for _, s := range former {
		if s == 0 {
			continue
		}
		slot := int(s>>32) & mask
		for p.table[slot] != 0 {
			slot = (slot + 1) & mask
		}
		p.table[slot] = s
	}
}

// remove empties a slot. Those behind it move up, up to the next free one,
// unless that would put them before the slot that their hash names.
func (p *slots) remove(slot int) {
	mask := len(p.table) - 1
	p.used--
	for next := (slot + 1) & mask; p.table[next] != 0; next = (next + 1) & mask {
		home := int(p.table[next]>>32) & mask
		if (next-home)&mask >= (next-slot)&mask {
			p.table[slot] = p.table[next]
			slot = next
		}
	}
	p.table[slot] = 0
}
