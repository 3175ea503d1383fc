package storage

import (
	"encoding/binary"
	"slices"
	"sync"
	"unsafe"

	"github.com/zeebo/xxh3"
)

// A row has one sum, and to compare megabytes with it takes milliseconds. Many who come to a long row want little of it:
// its key, because theirs would lie beside it or their range ends there, or some bytes of its value. So a long row that has
// agreed with its sum is remembered, with sums of its pieces. The same key, length and sum prove a key from then on, and a
// piece is proved by itself. No byte is handed out that was not just compared with a sum.

const (
	// longRow is how many bytes a value may have, with its sum, and not be long. A long one is in no node that is read as a whole.
	longRow = wholeNode
	// pieceBytes is how much of a long value has a sum of its own.
	pieceBytes = 4 << 10
	// hurriedBytes is how much is compared with sums at once for who is in a hurry.
	hurriedBytes = 1 << 20
	// mostKnown is how much memory knownRows take, about: enough for all pieces of 4 GB. knownCost is that of a row without them.
	mostKnown = 4 << 20
	knownCost = 96
)

// knownRows are the long rows of a data file that have agreed with their sums. They are named by what they hold, so
// nothing has to be forgotten when one is replaced. Any number of goroutines may use them; nil knows none.
type knownRows struct {
	mu     sync.RWMutex
	pieces map[longName][]uint32 // sums of the first piece, or of all; never changed
	bytes  int
}

type longName struct {
	key    uint64 // its hash
	length int
	sum    uint32
}

func nameOf(key, stored []byte) longName {
	return longName{xxh3.Hash(key), len(stored), binary.BigEndian.Uint32(stored[len(stored)-sumSize:])}
}

func (k *knownRows) get(name longName) (pieces []uint32) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.pieces[name]
}

// note keeps the sums of a row's first pieces, unless more are known. When there is no room, all others are forgotten.
func (k *knownRows) note(name longName, pieces []uint32) {
	if k == nil {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if had := k.pieces[name]; len(had) >= len(pieces) && slices.Equal(had[:len(pieces)], pieces) {
		return
	}
	cost := knownCost + sumSize*len(pieces)
	if k.pieces == nil || k.bytes+cost > mostKnown {
		k.pieces, k.bytes = map[longName][]uint32{}, 0
	}
	k.pieces[name], k.bytes = pieces, k.bytes+cost
}

// pieceSums gives the sums of the pieces that some bytes consist of.
func pieceSums(b []byte) []uint32 {
	sums := make([]uint32, 0, (len(b)+pieceBytes-1)/pieceBytes)
	for piece := range slices.Chunk(b, pieceBytes) {
		sums = append(sums, uint32(xxh3.Hash(piece)))
	}
	return sums
}

// known gives the sums that there are of the pieces of a row: none unless it is a long one that has
// agreed with its sum, and that sum can be read without the disk.
func (t *tree) known(key, stored []byte) (pieces []uint32) {
	if len(stored) <= longRow || t.long == nil {
		return nil
	}
	if t.cache != nil && !t.cache.system.has(t.mapped, t.placeOf(stored[len(stored)-sumSize:])) {
		return nil
	}
	return t.long.get(nameOf(key, stored))
}

// placeOf says where in the file some bytes of its map are.
func (t *tree) placeOf(b []byte) span {
	from := int64(uintptr(unsafe.Pointer(unsafe.SliceData(b))) - uintptr(unsafe.Pointer(unsafe.SliceData(t.mapped))))
	return span{from, from + int64(len(b))}
}

// bringBytes is bring for bytes of the row at a key which are about to be compared with sums.
func (t *tree) bringBytes(key, b []byte, p patience) (done bool) {
	if p.none && len(b) > hurriedBytes {
		return false
	}
	_, done = t.bring(errand{kind: toBytes, key: key, bytes: t.placeOf(b)}, p)
	return done
}

// extent is n bytes of a value from an offset on, or fewer where it ends.
type extent struct{ at, n int }

// wholeValue is the extent of any value.
func wholeValue() extent { return extent{0, MaxValue} }

// in says where it begins and ends in a value of so many bytes.
func (e extent) in(length int) (from, to int) {
	from = min(e.at, length)
	return from, from + min(e.n, length-from)
}

// of gives it of a value that is in memory; all of one that is not long.
func (e extent) of(value []byte) (part []byte, length int) {
	if len(value) <= longRow {
		return value, len(value)
	}
	from, to := e.in(len(value))
	return value[from:to:to], len(value)
}

// proveKey sees to it that a row has the key that it was written with.
func (r *fileRows) proveKey(key, stored []byte, p patience) (done bool) {
	if r.tree.known(key, stored) == nil {
		_, done = r.prove(key, stored, wholeValue(), p)
		return done
	}
	return true
}

// prove gives an extent of a row's value, or all of it if that had to be compared with its sum.
func (r *fileRows) prove(key, stored []byte, e extent, p patience) (part []byte, done bool) {
	if len(stored) <= longRow {
		return r.open(key, stored), true
	}
	length := len(stored) - sumSize
	from, to := e.in(length)
	noted := stored[:pieceBytes]
	if to-from < length {
		first, end := from/pieceBytes, (to+pieceBytes-1)/pieceBytes
		if sums := r.tree.known(key, stored); sums != nil && end <= len(sums) {
			pieces := stored[first*pieceBytes : min(end*pieceBytes, length)]
			if !r.tree.bringBytes(key, pieces, p) {
				return nil, false
			}
			if slices.Equal(pieceSums(pieces), sums[first:end]) { // else it is damaged, or another value with the same sum
				return stored[from:to:to], true
			}
		}
		if end > 1 {
			noted = stored[:length]
		}
	}
	if !r.tree.bringBytes(key, stored, p) {
		return nil, false
	}
	sums := pieceSums(noted) // before the whole is compared: what is damaged in between gets none
	value := r.open(key, stored)
	r.tree.long.note(nameOf(key, stored), sums)
	return value, true
}
