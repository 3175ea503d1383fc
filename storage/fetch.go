package storage

import (
	"hash/maphash"
	"slices"
)

// Who looks a row up waits for memory three times: for its slot, for the row, and for
// its value. That was half of the work of a write among a hundred thousand keys, and a
// third of that of a read. A processor waits for ten and more places at the same time,
// if it knows them early enough: so the table is told of rows some time before they are
// asked for, and takes each of these steps for all of them before the next.
//
// Go has no word for fetching: bytes are read and added up. The sums mean nothing, and
// the functions are kept from being inlined, where nothing would be read for a sum that
// nobody uses.

const (
	// fetchStep is how many rows are fetched at a time.
	fetchStep = 64
	// fetchBytes is how much of a value: the processor sees by itself that more follows.
	fetchBytes = 6 * cacheLine
	cacheLine  = 64
)

// Expect implements Fetcher.
func (b *Batch) Expect(keys [][]byte) { b.db.fetch(keys, true) }

// Expect implements Fetcher.
func (l *live) Expect(keys [][]byte) { (*DB)(l).fetch(keys, false) }

// fetch goes through the layers, each with the keys that those above do not
// have. The caller holds mu, alone if he is about to write.
func (db *DB) fetch(keys [][]byte, writing bool) {
	for left := range slices.Chunk(keys, fetchStep) {
		left, _ = db.active.fetch(left, writing)
		if db.frozen != nil {
			left, _ = db.frozen.fetch(left, false)
		}
		left, _ = db.recent.fetch(left)
		db.base.rows.expect(left)
	}
}

// fetch fetches what a look-up of up to fetchStep keys will need, and a write to them.
// It gives those that are not here, in the memory of keys.
//
//go:noinline
func (o *overlay) fetch(keys [][]byte, writing bool) (absent [][]byte, sum byte) {
	x := o.index
	if x == nil || x.n == 0 {
		return keys, 0
	}
	var found [fetchStep]uint64
	guessSlots(&x.parts, x.seed, keys, &found)
	for _, slot := range found[:len(keys)] {
		if slot != 0 {
			sum += byte(x.row(slot).keyLen)
		}
	}
	absent = keys[:0]
	for i, key := range keys {
		if found[i] == 0 {
			absent = append(absent, key)
			continue
		}
		r := x.row(found[i])
		sum += fetchValue(r.bytes())
		if s := o.shelves[key[0]]; writing && s != nil && r.change-s.first < uint64(s.recent.n) {
			sum += byte(len(s.recent.at(int(r.change - s.first)).value))
		}
	}
	return absent, sum
}

// fetch fetches what a look-up of up to fetchStep keys will need. It gives those that
// are not here, in the memory of keys.
//
//go:noinline
func (x *recent) fetch(keys [][]byte) (absent [][]byte, sum byte) {
	if len(keys) == 0 || len(x.pieces) == 0 {
		return keys, 0
	}
	var found [fetchStep]uint64
	guessSlots(&x.parts, x.seed, keys, &found)
	for _, slot := range found[:len(keys)] {
		if slot != 0 {
			sum += x.from(slot)[0]
		}
	}
	absent = keys[:0]
	for i, key := range keys {
		if found[i] == 0 {
			absent = append(absent, key)
			continue
		}
		_, value := x.at(found[i])
		sum += fetchValue(value)
	}
	return absent, sum
}

// guessSlots finds for each key the first slot with its hash, 0 if there is none. That
// may be another key's: where keys are compared, the processor does not get far ahead.
func guessSlots(parts *[indexParts]slots, seed maphash.Seed, keys [][]byte, found *[fetchStep]uint64) {
	var hashes [fetchStep]uint64
	for i, key := range keys {
		hashes[i] = maphash.Bytes(seed, key)
	}
	for i, hash := range hashes[:len(keys)] {
		if table := parts[hash>>partShift].table; len(table) > 0 {
			found[i] = table[int(uint32(hash))&(len(table)-1)]
		}
	}
	for i, hash := range hashes[:len(keys)] {
		table := parts[hash>>partShift].table
		for at := int(uint32(hash)) + 1; found[i] != 0 && uint32(found[i]>>32) != uint32(hash); at++ {
			found[i] = table[at&(len(table)-1)]
		}
	}
}

func fetchValue(value []byte) (sum byte) {
	if len(value) == 0 {
		return 0
	}
	value = value[:min(len(value), fetchBytes)]
	for i := 0; i < len(value); i += cacheLine {
		sum += value[i]
	}
	return sum + value[len(value)-1]
}
