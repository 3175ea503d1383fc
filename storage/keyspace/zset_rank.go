package keyspace

import "github.com/parlorchat/parlor/storage"

// Who reads the ranks of a large sorted set does not pass all members before
// them: the table counts them, once somebody has asked (storage.Counter). Who writes
// does without: what a command does must take the same way on every node.

const (
	// manyMembers is how many members make counting worth while.
	manyMembers = 192
	// farRank is how many members are passed without it.
	farRank = 96
)

// Answering tells a writer whether what it is asked from now on is for a reply alone, and
// no write depends on it. What it gives then dies with it, as what a reader gives does.
func (t *Tx) Answering(only bool) { t.answering = only }

// MayChange says whether what is asked may be for a write.
func (t *Tx) MayChange() bool { return t.w != nil && !t.answering }

// countBefore, keyAt and tellPassed turn to a Reader that may be a storage.Counter.
func countBefore(rows storage.Reader, prefix, key []byte) (n int64, ok bool) {
	if c, can := rows.(storage.Counter); can {
		return c.Before(prefix, key)
	}
	return 0, false
}

func keyAt(rows storage.Reader, prefix []byte, n int64) (key []byte, ok bool) {
	if c, can := rows.(storage.Counter); can {
		return c.At(prefix, n)
	}
	return nil, false
}

func tellPassed(rows storage.Reader, prefix []byte, some, all int64) {
	if c, can := rows.(storage.Counter); can {
		c.Passed(prefix, some, all)
	}
}

// counts says whether the table is asked for the ranks of a set, and for which rows.
func (t *Tx) counts(o *object) (prefix []byte, ok bool) {
	if t.MayChange() || !o.apart || o.count < manyMembers {
		return nil, false
	}
	return append(appendID(nil, rowZSet, o.id), '1'), true
}

// passedMembers is called by who has passed members because the table did not know their number.
func (t *Tx) passedMembers(o *object, members int64) {
	if prefix, ok := t.counts(o); ok {
		tellPassed(t.rows, prefix, members, o.count)
	}
}

// membersBefore is how many members come before a place, <score 8><member>; ok is
// false if that is not known.
func (t *Tx) membersBefore(o *object, place []byte) (n int64, ok bool) {
	prefix, ok := t.counts(o)
	if !ok {
		return 0, false
	}
	return countBefore(t.rows, prefix, append(prefix[:len(prefix):len(prefix)], place...))
}

// placeAt is where the member of a rank stands, if the n members from there on are
// far from both ends; ok is false if they are not, or it is not known.
func (t *Tx) placeAt(o *object, rank, n int64, reverse bool) (place []byte, ok bool) {
	far := min(rank, o.count-rank-n)
	if far < farRank {
		return nil, false
	}
	if reverse {
		rank = o.count - 1 - rank
	}
	if place, ok = t.placeOfRank(o, rank); !ok {
		t.passedMembers(o, far) // as the caller is about to
	}
	return place, ok
}

// placeOfRank is where the member of a rank stands; ok is false if that is not known.
func (t *Tx) placeOfRank(o *object, rank int64) (place []byte, ok bool) {
	prefix, ok := t.counts(o)
	if !ok {
		return nil, false
	}
	key, ok := keyAt(t.rows, prefix, rank)
	if !ok || len(key) < len(prefix) {
		return nil, false
	}
	return key[len(prefix):], true
}
