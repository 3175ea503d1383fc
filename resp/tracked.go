package resp

import "iter"

// trackedKeys is who has read which keys since he was last told of them. It is guarded by
// tracking.mu, as the reads of each tracker are, which are the same from the other side.
type trackedKeys struct {
	byName map[string]*trackedKey
	items  int // pairs of key and connection
	bytes  int // that all of it takes, about
}

// trackedKey has one reader, as most keys have, without a map.
type trackedKey struct {
	name   string
	reader *tracker // nil: he has gone, and others may be there
	at     readAt
	others map[*tracker]readAt // nil: there never were any
}

// readAt are the indexes of the log that were visible when a connection read a
// key, since it was told of it last: for the first time and for the last.
type readAt struct{ first, last uint64 }

// What the table takes, in bytes, with maps that are half full.
const (
	trackedKeyBytes    = 104 // for a key, besides its name
	trackedItemBytes   = 24  // for a reader of it
	trackedOthersBytes = 256 // for a map of others
	trackedOtherBytes  = 56  // for a reader in there, besides
)

// readers gives them with their indexes. The one that is given may be noted anew, or forgotten.
func (k *trackedKey) readers() iter.Seq2[*tracker, readAt] {
	return func(yield func(*tracker, readAt) bool) {
		if k.reader != nil && !yield(k.reader, k.at) {
			return
		}
		for x, at := range k.others {
			if !yield(x, at) {
				return
			}
		}
	}
}

// read notes that a connection reads a key while an index is visible.
func (t *trackedKeys) read(key []byte, x *tracker, visible uint64) {
	k := t.byName[string(key)]
	if k == nil {
		if t.byName == nil {
			t.byName = map[string]*trackedKey{}
		}
		k = &trackedKey{name: string(key)}
		t.byName[k.name] = k
		t.bytes += trackedKeyBytes + len(key)
	}
	at, known := k.at, k.reader == x
	if !known {
		at, known = k.others[x]
	}
	if known {
		k.note(x, readAt{min(at.first, visible), max(at.last, visible)})
		return
	}
	t.add(k, x)
	k.note(x, readAt{visible, visible})
}

// add makes room for another reader of a key.
func (t *trackedKeys) add(k *trackedKey, x *tracker) {
	x.reads[k] = struct{}{}
	t.items++
	t.bytes += trackedItemBytes
	if k.reader == nil {
		k.reader = x
		return
	}
	if k.others == nil {
		k.others = map[*tracker]readAt{}
		t.bytes += trackedOthersBytes
	}
	t.bytes += trackedOtherBytes
}

// note sets the indexes of one who was added.
func (k *trackedKey) note(x *tracker, at readAt) {
	if k.reader == x {
		k.at = at
	} else {
		k.others[x] = at
	}
}

// forget takes one of its readers off a key.
func (t *trackedKeys) forget(k *trackedKey, x *tracker) {
	delete(x.reads, k)
	t.items--
	t.bytes -= trackedItemBytes
	if k.reader == x {
		k.reader = nil
	} else {
		delete(k.others, x)
		t.bytes -= trackedOtherBytes
	}
	if k.reader != nil || len(k.others) > 0 {
		return
	}
	delete(t.byName, k.name)
	t.bytes -= trackedKeyBytes + len(k.name)
	if k.others != nil {
		t.bytes -= trackedOthersBytes
	}
}
