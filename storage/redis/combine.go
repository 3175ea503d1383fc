package redis

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// What several sets have in common, what any of them has, and what only the first has is
// found by walking them side by side, in scan order and some members at a time: in time that
// all of them take together, however many they are, and with room for the result alone. Sets
// that are far larger than what is looked for in them are asked for single members instead.

// operation is what SUNION, SINTER, SDIFF and those of sorted sets do.
type operation int

const (
	union operation = iota
	intersection
	difference
)

const (
	// fewMembers is up to how many members sets are combined by looking them
	// up; larger ones are walked side by side.
	fewMembers = 256
	// farLarger is how many times as large a set is whose members are looked up
	// in any case.
	farLarger = 16
)

// operand is one set of a combination: a sorted set, or a set, whose members
// all have score 1. Its type has been looked at, so reading it cannot fail.
type operand struct {
	key    []byte
	plain  bool // a set
	size   int64
	weight float64
}

// each walks the members as they are kept.
func (o *operand) each(c *command.Call, fn func(m keyspace.Scored)) {
	if o.plain {
		_ = c.SEach(o.key, func(m []byte) bool { fn(keyspace.Scored{Member: m, Score: 1}); return true })
		return
	}
	_ = c.ZEach(o.key, math.Inf(-1), math.Inf(1), false, func(m []byte, score float64) bool {
		fn(keyspace.Scored{Member: m, Score: score})
		return true
	})
}

func (o *operand) score(c *command.Call, member []byte) (score float64, ok bool) {
	if o.plain {
		ok, _ = c.SHas(o.key, member)
		return 1, ok
	}
	score, ok, _ = c.ZScore(o.key, member)
	return score, ok
}

func (o *operand) weighted(score float64) float64 {
	if f := product(o.weight, score); !math.IsNaN(f) {
		return f
	}
	return 0 // 0 times inf
}

// bySize puts the smallest first: the order in which Redis adds scores up.
func bySize(ops []operand) []operand {
	ops = slices.Clone(ops)
	slices.SortStableFunc(ops, func(a, b operand) int { return cmp.Compare(a.size, b.size) })
	return ops
}

// combine calls fn with each member of the result until it returns false: as they are kept if
// they are of few, else in scan order. Scores are put together in the order of the operands, or of
// their sizes for an intersection.
func combine(c *command.Call, op operation, ops []operand, aggregate func(a, b float64) float64, fn func(m keyspace.Scored) bool) {
	switch op {
	case union:
		unite(c, ops, aggregate, fn)
	case intersection:
		intersect(c, bySize(ops), aggregate, fn)
	default:
		subtract(c, ops, fn)
	}
}

// result is the members of a combination that is to be stored.
type result[T any] struct {
	c       *command.Call
	least   int64 // so many were held beforehand
	members []T
}

// newResult refuses at once what the sizes of the operands show to be too large.
func newResult[T any](c *command.Call, op operation, ops []operand) *result[T] {
	n := least(op, ops)
	c.Hold(n, 0)
	return &result[T]{c: c, least: n, members: make([]T, 0, n)}
}

func (r *result[T]) add(member T, bytes int) (more bool) {
	r.members = append(r.members, member)
	if int64(len(r.members)) > r.least {
		r.c.Hold(1, bytes)
	} else {
		r.c.Hold(0, bytes)
	}
	return true
}

// least is how many members a result has at least.
func least(op operation, ops []operand) (n int64) {
	switch op {
	case union:
		for i := range ops {
			n = max(n, ops[i].size)
		}
	case difference:
		n = ops[0].size
		for i := range ops[1:] {
			n -= ops[1+i].size
		}
	}
	return max(n, 0)
}

func unite(c *command.Call, ops []operand, aggregate func(a, b float64) float64, fn func(m keyspace.Scored) bool) {
	all := int64(0)
	for i := range ops {
		all += ops[i].size
	}
	if all <= fewMembers {
		uniteFew(c, ops, aggregate, fn)
		return
	}
	walked := abreast(walks(c, ops))
	for len(walked) > 0 {
		m := walked.pass()
		for len(walked) > 0 && bytes.Equal(walked[0].head().Member, m.Member) {
			m.Score = aggregate(m.Score, walked.pass().Score)
		}
		if !fn(m) {
			return
		}
	}
}

// uniteFew gives the members as they come.
func uniteFew(c *command.Call, ops []operand, aggregate func(a, b float64) float64, fn func(m keyspace.Scored) bool) {
	var out []keyspace.Scored
	at := map[string]int{}
	for i := range ops {
		ops[i].each(c, func(m keyspace.Scored) {
			m.Score = ops[i].weighted(m.Score)
			if n, ok := at[string(m.Member)]; ok {
				out[n].Score = aggregate(out[n].Score, m.Score)
			} else {
				at[string(m.Member)] = len(out)
				out = append(out, m)
			}
		})
	}
	for _, m := range out {
		if !fn(m) {
			return
		}
	}
}

func intersect(c *command.Call, ops []operand, aggregate func(a, b float64) float64, fn func(m keyspace.Scored) bool) {
	all := walks(c, ops)
	first, others := all[0], all[1:]
	first.leads(others)
next:
	for m := first.head(); m != nil; m = first.next() {
		found := keyspace.Scored{Member: m.Member, Score: first.weighted(m.Score)}
		for _, w := range others {
			score, has := w.find(first)
			if !has {
				continue next
			}
			found.Score = aggregate(found.Score, product(w.weight, score)) // as Redis, which looks for NaN in the first alone
		}
		if !fn(found) {
			return
		}
	}
}

func subtract(c *command.Call, ops []operand, fn func(m keyspace.Scored) bool) {
	all := walks(c, ops)
	first, others := all[0], all[1:]
	first.leads(others)
	var near []*walk
	asked := slices.DeleteFunc(others, func(w *walk) bool {
		if !w.asked {
			near = append(near, w)
		}
		return !w.asked
	})
	walked := abreast(near)
next:
	for m := first.head(); m != nil; m = first.next() {
		if walked.have(m) {
			continue
		}
		for _, w := range asked {
			if _, has := w.find(first); has {
				continue next
			}
		}
		if !fn(m.Scored) {
			return
		}
	}
}
