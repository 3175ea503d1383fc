package keyspace

import (
	"bytes"
	"encoding/binary"
)

// ZEdge is a place between two members of a sorted set, in the order of score, then member.
type ZEdge []byte

// ScoreEdge is the place before all members of a score, which is a number, or behind them.
func ScoreEdge(score float64, behind bool) ZEdge {
	bits := scoreBits(unsigned(score))
	if behind {
		bits++
	}
	return binary.BigEndian.AppendUint64(nil, bits)
}

// MemberEdge is the place before a member, which need not be there, or behind it.
func MemberEdge(m Scored, behind bool) ZEdge {
	edge := append(ScoreEdge(m.Score, false), m.Member...)
	if behind {
		edge = append(edge, 0)
	}
	return edge
}

// ZRange is the members between two places; none unless From is the lower one.
type ZRange struct{ From, To ZEdge }

// ZCount is how many members are in a range. It takes time in proportion to that, unless a reader has counted the set.
func (t *Tx) ZCount(key []byte, r ZRange) (n int64, err error) {
	o, err := t.read(key, ZSet)
	if o == nil || bytes.Compare(r.From, r.To) >= 0 {
		return 0, err
	}
	if first, end, ok := t.ranksOf(o, r); ok {
		return end - first, nil
	}
	err = t.zwalk(key, r.From, r.To, false, func([]byte, float64) bool { n++; return true })
	t.passedMembers(o, n)
	return n, err
}

// ZEachIn walks the members of a range, from the lowest or if reverse the highest, but for the first skip (0 or
// more) of them. These take their time too, unless a reader has counted the set.
func (t *Tx) ZEachIn(key []byte, r ZRange, skip int64, reverse bool, fn func(member []byte, score float64) bool) error {
	o, err := t.read(key, ZSet)
	if o == nil || skip >= o.count {
		return err
	}
	if skip >= farRank {
		if rest, ok := t.without(o, r, skip, reverse); ok {
			r, skip = rest, 0
		}
	}
	var passed int64
	t.zmembers(o, r.From, r.To, reverse, func(m []byte, score float64) bool {
		if passed < skip {
			passed++
			return true
		}
		return fn(m, score)
	})
	if passed >= farRank {
		t.passedMembers(o, passed)
	}
	return nil
}

// ranksOf gives the ranks of the first member in a range and of the first behind it, if these are known.
func (t *Tx) ranksOf(o *object, r ZRange) (first, end int64, ok bool) {
	if first, ok = t.membersBefore(o, r.From); ok {
		end, ok = t.membersBefore(o, r.To)
	}
	return first, end, ok
}

// without gives a range less its n lowest members, or if reverse highest, if it is known where these end.
func (t *Tx) without(o *object, r ZRange, n int64, reverse bool) (rest ZRange, ok bool) {
	first, end, ok := t.ranksOf(o, r)
	switch {
	case !ok:
	case n >= end-first:
		r.To = r.From
	case reverse:
		r.To, ok = t.placeOfRank(o, end-n)
	default:
		r.From, ok = t.placeOfRank(o, first+n)
	}
	return r, ok
}
