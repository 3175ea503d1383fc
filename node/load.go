package node

import "sync/atomic"

// An entry is in memory with all its rows before anybody can be slowed down, on every member. The bytes
// of its commands need not say what that comes to: a thousand LMOVEs or ZUNIONSTOREs fit into an
// entry, and may write a gigabyte. So commands are taken to write as much as those before them have. For
// commands that copy that is too late, since a few may be too many: how many fit is found out as TCP finds out
// what a line takes (slow start, RFC 5681).

// entryRows is how many bytes of rows an entry is to come to.
const entryRows = 4 << 20

// fitting is how many commands that write so many bytes each there may be in an entry, and at most.
func fitting(yield int64, most int) int {
	return int(min(max(entryRows/max(yield, 1), 1), int64(most)))
}

// load is what some requests are to an entry, or how much of that there may be.
type load struct {
	bytes    int // encoded
	commands int
	copies   int // commands with the flag command.Copies
}

func (l load) plus(o load) load {
	return load{l.bytes + o.bytes, l.commands + o.commands, l.copies + o.copies}
}

func (l load) minus(o load) load {
	return load{l.bytes - o.bytes, l.commands - o.commands, l.copies - o.copies}
}

func (l load) half() load { return load{l.bytes / 2, l.commands / 2, l.copies / 2} }

func (l load) within(most load) bool {
	return l.bytes <= most.bytes && l.commands <= most.commands && l.copies <= most.copies
}

// first is about how much of it an entry takes.
func (l load) first(most load) load {
	each := max(l.bytes/max(l.commands, 1), 1)
	n := min(l.commands, most.commands, max(most.bytes/each, 1))
	return load{n * each, n, min(l.copies, most.copies)}
}

// byKind is the load of requests that are bulk, and that of the rest.
type byKind struct{ bulk, rest load }

func (k *byKind) add(l load, bulk bool) {
	if bulk {
		k.bulk = k.bulk.plus(l)
	} else {
		k.rest = k.rest.plus(l)
	}
}

func (k *byKind) remove(l load, bulk bool) { k.add(load{}.minus(l), bulk) }

func (k byKind) plus(o byKind) byKind { return byKind{k.bulk.plus(o.bulk), k.rest.plus(o.rest)} }

func (k byKind) all() load { return k.bulk.plus(k.rest) }

// copyWindow is how many commands that copy an entry may have: one at first.
type copyWindow struct{ more atomic.Int64 }

func (w *copyWindow) size() int { return 1 + int(w.more.Load()) }

// landed is told of an entry with so many of them, and how many bytes of rows were written while it was
// under way. What is not needed of the window is forgotten, since the next keys may be other ones; by halves, since
// the last entry of a pipeline has only what was left of it (as in RFC 7661).
func (w *copyWindow) landed(copies int, written int64) {
	if copies > 0 {
		w.more.Store(int64(fitting(written/int64(copies), max(2*copies, w.size()/2)) - 1))
	}
}
