package keyspace

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"

	"github.com/parlorchat/parlor/storage"
)

// NextExpiry is the time in ms at which the next key of any database expires,
// or a field of a hash: then, at the latest, Sweep has something to do.
func (t *Tx) NextExpiry() (ms int64, ok bool) {
	for slot := range storage.RoomCount {
		if t.rows.Room(slot).Keys == 0 {
			continue
		}
		for _, first := range []byte{rowExpiry, rowWake} {
			prefix := t.roomPrefix(nil, first, slot)
			t.ascendRows(prefix, storage.EndOf(prefix), func(k, _ []byte) bool {
				if at := int64(binary.BigEndian.Uint64(k[len(prefix):])); !ok || at < ms {
					ms, ok = at, true
				}
				return false
			})
		}
	}
	return ms, ok
}

// FirstExpiries calls fn with up to limit keys of the database that expire next,
// and their times in ms.
func (t *Tx) FirstExpiries(limit int, fn func(key []byte, ms int64)) {
	for _, slot := range t.slots() {
		prefix := t.roomPrefix(nil, rowExpiry, slot)
		from := binary.BigEndian.AppendUint64(prefix[:len(prefix):len(prefix)], uint64(t.now)+1)
		t.ascendRows(from, storage.EndOf(prefix), func(k, _ []byte) bool {
			if limit--; limit < 0 {
				return false
			}
			fn(k[len(prefix)+8:], int64(binary.BigEndian.Uint64(k[len(prefix):])))
			return true
		})
	}
}

// due calls fn with the keys of a slot that an index of times has up to now,
// until fn returns false.
func (t *Tx) due(first byte, slot int, fn func(key, value []byte) bool) {
	prefix := t.roomPrefix(nil, first, slot)
	end := binary.BigEndian.AppendUint64(prefix[:len(prefix):len(prefix)], uint64(t.now)+1)
	t.ascendRows(prefix, end, func(k, v []byte) bool { return fn(k[len(prefix)+8:], v) })
}

// sweptBytes is how many bytes of a value take as long to remove as a key does: the hash of the
// state needs all of them. It is part of what an entry means.
const sweptBytes = 8 << 10

// heft is for how many further keys a value of so many bytes counts in a Sweep.
func heft(bytes int) int { return bytes / sweptBytes }

// timeBytes counts for Timed that a value of so many bytes will have to be swept. To count one that
// never is does little harm; to miss one lets its writer outrun the ticks.
func (t *Tx) timeBytes(bytes int) { t.timed += int64(heft(bytes)) }

// timeAnew is timeBytes for a value in the place of an old one. If that had a time, it was counted, and is not swept.
func (t *Tx) timeAnew(value, old []byte, hadTime bool) {
	more := heft(len(value))
	if hadTime {
		more = max(more-heft(len(old)), 0)
	}
	t.timed += int64(more)
}

// Sweep removes keys and fields whose time has come, in all databases, until it has done limit, and says how much
// it has. Each counts for one, and one more for each 8 KB of its value: the last may take it beyond the limit.
func (t *Tx) Sweep(limit int) (done int) {
	t.mustWrite()
	for _, first := range []byte{rowExpiry, rowWake} {
		for slot := range storage.RoomCount {
			if t.rows.Room(slot).Keys == 0 {
				continue
			}
			due := t.dueKeys(first, slot, limit-done)
			for i := 0; i < len(due) && done < limit; i++ {
				t.LoadAhead(i, len(due), func(wanted []Wanted, i int) []Wanted {
					return append(wanted, Wanted{DB: databaseOf(slot), Key: due[i]})
				})
				if o := t.loadIn(slot, due[i]); first == rowExpiry || t.expired(o) {
					done += 1 + heft(len(o.stored))
					t.remove(o)
				} else {
					done += t.sweepFields(o, limit-done)
				}
			}
		}
	}
	return done
}

// dueKeys gives up to limit keys of a slot that an index of times has up to
// now.
func (t *Tx) dueKeys(first byte, slot, limit int) (keys [][]byte) {
	t.due(first, slot, func(key, _ []byte) bool {
		if len(keys) >= limit {
			return false
		}
		keys = append(keys, bytes.Clone(key))
		return true
	})
	return keys
}

// KeyCount says how many keys the database has, and how many of them expire.
// Keys whose time has come are not among them.
func (t *Tx) KeyCount() (keys, expires int64) {
	for _, slot := range t.slots() {
		r := t.rows.Room(slot)
		keys, expires = keys+r.Keys, expires+r.Expires
		t.due(rowExpiry, slot, func(_, by []byte) bool {
			keys--
			if len(by) == 0 {
				expires--
			}
			return true
		})
	}
	return keys, expires
}

// EachKey walks the keys of the database that begin with a prefix (nil: all), in order
// of their bytes, until fn returns false. It passes no others.
func (t *Tx) EachKey(prefix []byte, fn func(key []byte, typ Type) bool) {
	t.eachObject(prefix, func(o *object) bool { return fn(o.key(), o.typ) })
}

// KeyCountOf is KeyCount for the keys that begin with a prefix, all of which it passes.
func (t *Tx) KeyCountOf(prefix []byte) (keys, expires int64) {
	t.eachObject(prefix, func(o *object) bool {
		if keys++; o.expire != 0 {
			expires++
		}
		return true
	})
	return keys, expires
}

// eachObject is EachKey; fn must not keep the object.
func (t *Tx) eachObject(prefix []byte, fn func(*object) bool) {
	from, to := prefix, storage.EndOf(prefix)
	if t.db != 0 {
		t.eachIn(int(t.db), from, to, fn)
		return
	}
	// The domain's keys are in a room of their own: by turns.
	for _, p := range ReservedPrefixes {
		for _, part := range []struct {
			slot int
			to   []byte
		}{{0, []byte(p)}, {reservedSlot, storage.EndOf([]byte(p))}} {
			if bytes.Compare(from, part.to) >= 0 {
				continue
			}
			if to != nil && bytes.Compare(to, part.to) <= 0 {
				t.eachIn(part.slot, from, to, fn)
				return
			}
			if !t.eachIn(part.slot, from, part.to, fn) {
				return
			}
			from = part.to
		}
	}
	t.eachIn(0, from, to, fn)
}

// eachIn walks the keys of a slot with from <= key < to; a nil to has no end.
// It says whether fn wants more.
func (t *Tx) eachIn(slot int, from, to []byte, fn func(*object) bool) (more bool) {
	prefix := t.roomPrefix(nil, rowMeta, slot)
	end := storage.EndOf(prefix)
	if to != nil {
		end = append(prefix[:len(prefix):len(prefix)], to...)
	}
	more = true
	var o object
	t.ascendRows(append(prefix[:len(prefix):len(prefix)], from...), end, func(k, v []byte) bool {
		o = object{row: k, head: len(prefix), slot: slot}
		if o.takeIn(v, len(v)); !t.expired(&o) {
			more = fn(&o)
		}
		return more
	})
	return more
}

// Scan walks part of the keys of the database: count keys or a few more, from a cursor
// (0: the start). It gives those that wanted takes, in no order, and the cursor to go on
// with, 0 at the end. A key that exists during a whole scan is seen, and once. wanted may be
// asked about keys that do not exist, or are not given now; it must not write.
//
// The names stand side by side in scan order, the keys themselves all over the table. So no key is
// looked at unless it may have expired.
func (t *Tx) Scan(cursor uint64, count int, wanted func(key []byte) bool) (keys [][]byte, next uint64) {
	for _, slot := range t.slots() {
		if t.rows.Room(slot).Keys == 0 {
			continue
		}
		var found [][]byte
		upTo := t.scanRows(t.roomPrefix(nil, rowScan, slot), cursor, count, func(key, _ []byte) {
			if wanted(key) {
				found = append(found, key)
			}
		})
		keys = append(keys, t.withoutExpired(slot, found)...)
		if next == 0 || (upTo != 0 && upTo < next) {
			next = upTo // where the nearest of the walks ended
		}
	}
	return slices.DeleteFunc(keys, func(key []byte) bool { return next != 0 && place(key) >= next }), next
}

// withoutExpired removes from keys of a slot those whose time has come. As a rule few keys
// wait to be swept, and the index of times names them for less than a look at each of these costs.
func (t *Tx) withoutExpired(slot int, keys [][]byte) [][]byte {
	if len(keys) == 0 {
		return nil
	}
	most := dueForALook * len(keys)
	due := t.dueKeys(rowExpiry, slot, most)
	expired := func(key []byte) bool {
		o := t.peek(slot, key)
		return t.expired(&o)
	}
	if len(due) == most {
		return slices.DeleteFunc(keys, expired)
	}
	slices.SortFunc(due, bytes.Compare)
	return slices.DeleteFunc(keys, func(key []byte) bool {
		_, named := slices.BinarySearchFunc(due, key, bytes.Compare)
		return named && expired(key) // which it is; the look tells Presumed
	})
}

// dueForALook is how many rows of the index of times are read in the time of a look at one key.
const dueForALook = 4

// TypeInPassing is Type for walks over many keys: it keeps nothing, and counts as no use of the key.
func (t *Tx) TypeInPassing(key []byte) Type {
	if o := t.peek(slotOf(t.db, key), key); !t.expired(&o) {
		return o.typ
	}
	return None
}

// peek reads a key's object past the cache, for walks over many keys.
func (t *Tx) peek(slot int, key []byte) object {
	t.buf = t.roomPrefix(t.buf[:0], rowMeta, slot)
	o := object{head: len(t.buf), slot: slot}
	t.buf = append(t.buf, key...)
	first, length := t.getPart(t.buf, 0, stringHead)
	t.budget.found(t.buf, length)
	o.takeIn(first, length)
	return o
}

// RandomKey gives a key of the database that accept takes. It gives up, with
// ok false, after trying many that accept refused.
func (t *Tx) RandomKey(r *rand.Rand, accept func(key []byte) bool) (key []byte, ok bool) {
	slots := t.slots()
	if len(slots) == 2 { // either, as likely as it has keys
		own, reserved := t.rows.Room(slots[0]).Keys, t.rows.Room(slots[1]).Keys
		if own+reserved > 0 && r.Int64N(own+reserved) >= own {
			slots[0], slots[1] = slots[1], slots[0]
		}
	}
	for _, slot := range slots {
		if key, ok = t.randomIn(slot, r, accept); ok {
			break
		}
	}
	return key, ok
}

func (t *Tx) randomIn(slot int, r *rand.Rand, accept func(key []byte) bool) (key []byte, ok bool) {
	prefix := t.roomPrefix(nil, rowScan, slot)
	tries := 0
	visit := func(k, _ []byte) bool {
		tries++
		name := k[len(prefix)+placeSize:]
		if o := t.peek(slot, name); o.typ != None && !t.expired(&o) && accept(name) {
			key, ok = name, true
			return false
		}
		return tries < 10_000
	}
	start := drawnRow(prefix, r.Uint64())
	t.ascendRows(start, storage.EndOf(prefix), visit)
	if !ok && tries < 10_000 {
		t.ascendRows(prefix, start, visit)
	}
	return key, ok
}
