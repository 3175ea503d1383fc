package redis

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// placed is a member with its place in scan order.
type placed struct {
	keyspace.Scored
	place uint64
}

func (p *placed) compare(o *placed) int {
	if n := cmp.Compare(p.place, o.place); n != 0 {
		return n
	}
	return bytes.Compare(p.Member, o.Member)
}

// walk goes through an operand in scan order, beside others. It has some members at a
// time.
type walk struct {
	*operand
	c      *command.Call
	number int  // among the operands
	asked  bool // for single members, instead of walking

	members []placed
	at      int    // the next of them
	step    int    // how many there are at a time, about
	cursor  uint64 // where to go on
	ended   bool   // nothing comes behind the members

	passed int // members, by next
	finds  int // how often it was asked
	loaded int // up to which of the members that it may be asked for
}

const (
	// walkStep is how many members a walk has at a time, if there are few walks,
	// and all of many together have walkedTogether.
	walkStep       = 256
	walkedTogether = 64 * walkStep
	leastWalkStep  = 16
)

func walks(c *command.Call, ops []operand) []*walk {
	step := min(max(walkedTogether/len(ops), leastWalkStep), walkStep)
	all := make([]walk, len(ops))
	out := make([]*walk, len(ops))
	for i := range ops {
		all[i] = walk{operand: &ops[i], c: c, number: i, step: step}
		out[i] = &all[i]
	}
	return out
}

// leads is said of the walk whose members are looked for in others. If there are few, it has
// them as they are kept.
func (w *walk) leads(others []*walk) {
	few := w.size <= fewMembers
	if few {
		w.each(w.c, func(m keyspace.Scored) { w.members = append(w.members, placed{Scored: m}) })
		w.ended = true
	}
	for _, o := range others {
		o.asked = few || o.size > farLarger*w.size
	}
}

// head is the member at which the walk is; nil: it has ended.
func (w *walk) head() *placed {
	for w.at == len(w.members) {
		if w.ended {
			return nil
		}
		w.read()
	}
	return &w.members[w.at]
}

// next goes on by one.
func (w *walk) next() *placed {
	w.at++
	w.passed++
	return w.head()
}

func (w *walk) read() {
	w.members, w.at = w.members[:0], 0
	add := func(member []byte, score float64) {
		w.members = append(w.members, placed{keyspace.Scored{Member: member, Score: score}, keyspace.Place(member)})
	}
	if w.plain {
		w.cursor, _ = w.c.SScan(w.key, w.cursor, w.step, func(m []byte) { add(m, 1) })
	} else {
		w.cursor, _ = w.c.ZScan(w.key, w.cursor, w.step, add)
	}
	w.ended = w.cursor == 0
	if w.c.Inlined(w.key) {
		w.c.Work(len(w.members))
		slices.SortFunc(w.members, func(a, b placed) int { return a.compare(&b) })
	}
}

// find gives the score of the member at which the leading walk is.
func (w *walk) find(leader *walk) (score float64, has bool) {
	m := leader.head()
	if w.asked {
		w.loadAhead(leader)
		return w.score(w.c, m.Member)
	}
	if w.reach(m); w.at == len(w.members) || w.members[w.at].compare(m) != 0 {
		return 0, false
	}
	return w.members[w.at].Score, true
}

// loadAhead waits for the disk once for the leader's next members, unless most are settled before this operand is asked.
func (w *walk) loadAhead(leader *walk) {
	if w.finds++; leader.passed < w.loaded || 2*w.finds <= leader.passed || w.size <= fewMembers || !w.c.Cold() {
		return
	}
	wanted := keyspace.Wanted{DB: w.c.DB(), Key: w.key}
	for _, m := range leader.members[leader.at:min(leader.at+keyspace.LoadedTogether, len(leader.members))] {
		wanted.Elements = append(wanted.Elements, m.Member)
	}
	w.loaded = leader.passed + len(wanted.Elements)
	w.c.Load([]keyspace.Wanted{wanted})
}

// reach goes on to a member, or where it would be.
func (w *walk) reach(m *placed) {
	for h := w.head(); h != nil && h.compare(m) < 0; h = w.head() {
		if w.members[len(w.members)-1].place < m.place { // all of these come before it
			w.at, w.cursor = len(w.members), max(w.cursor, m.place)
		} else {
			w.at++
		}
	}
}

// row is walks of which none has ended, a heap: the first is at the member that comes first,
// or is the first operand of those that are at it.
type row []*walk

func abreast(walks []*walk) row {
	r := row(slices.DeleteFunc(walks, func(w *walk) bool { return w.head() == nil }))
	slices.SortFunc(r, func(a, b *walk) int {
		if a.before(b) {
			return -1
		}
		return 1
	})
	return r
}

func (w *walk) before(o *walk) bool {
	n := w.members[w.at].compare(&o.members[o.at])
	return n < 0 || n == 0 && w.number < o.number
}

// pass gives the member that comes first, with its weighted score, and goes on.
func (r *row) pass() keyspace.Scored {
	first := (*r)[0]
	m := first.members[first.at].Scored
	m.Score = first.weighted(m.Score)
	first.at++
	r.settle()
	return m
}

// have says whether any has a member. Those that are asked for must come in scan order.
func (r *row) have(m *placed) bool {
	for len(*r) > 0 {
		first := (*r)[0]
		if n := first.members[first.at].compare(m); n >= 0 {
			return n == 0
		}
		first.reach(m)
		r.settle()
	}
	return false
}

// settle puts the first where it belongs after it has gone on.
func (r *row) settle() {
	s := *r
	if s[0].head() == nil {
		s[0] = s[len(s)-1]
		s = s[:len(s)-1]
		*r = s
	}
	for i := 0; ; {
		next := 2*i + 1
		if next+1 < len(s) && s[next+1].before(s[next]) {
			next++
		}
		if next >= len(s) || !s[next].before(s[i]) {
			return
		}
		s[i], s[next] = s[next], s[i]
		i = next
	}
}
