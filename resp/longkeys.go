package resp

import (
	"hash/maphash"
	"sync/atomic"
)

// Some writes handle values that they neither bring nor change. A string that was set as a whole is one row with its name
// and its time to live, so who changes these writes all of it again; who gives a field a time, or claims an entry, reads it.
// For megabytes that is laborious (laborious.go). But nearly every EXPIRE is of a short key, and must neither wait nor part
// its pipeline because some are not. So their work is forecast by the key, and not by command or connection.

const (
	// slightHandling is up to how much work counts as none: to write some 130 KB, or to read 1 MB.
	slightHandling = fullTurn / 64
	// rememberedKeys is for how many there is room. Two that fall on one place take it from each other.
	rememberedKeys = 4096
)

// handles says whether a command is one of these. The key is its first argument.
func handles(name string) bool {
	switch name {
	case "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT", "PERSIST", "GETEX", "RENAME", "RENAMENX", "MOVE",
		"HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT", "HPERSIST", "HGETEX", "XCLAIM", "XAUTOCLAIM":
		return true
	}
	return false
}

// eachHandled calls fn with the keys of such commands in an item, which may be a transaction.
func (it *item) eachHandled(fn func(key []byte)) {
	switch {
	case it.tx != nil:
		for _, it := range it.tx.sent {
			it.eachHandled(fn)
		}
	case it.entry != nil && it.entry.handles:
		fn(it.args[1])
	}
}

// longKeys knows how much work it has been of late to handle keys, where that was much. Any goroutine may use it.
type longKeys struct {
	seed   maphash.Seed
	places [rememberedKeys]atomic.Uint64 // the upper half of a key's hash, and the work
}

func newLongKeys() *longKeys { return &longKeys{seed: maphash.MakeSeed()} }

// find gives the place of a key, what marks it as that key's, and its work if it is.
func (l *longKeys) find(key []byte) (place *atomic.Uint64, mark uint64, work int) {
	hash := maphash.Bytes(l.seed, key)
	place, mark = &l.places[hash%rememberedKeys], hash>>32<<32
	if there := place.Load(); there>>32<<32 == mark {
		work = int(uint32(there))
	}
	return place, mark, work
}

// forecast says how many commands of an item handle long keys, and how much work they are expected to be.
func (l *longKeys) forecast(it *item) (commands, work int) {
	it.eachHandled(func(key []byte) {
		if _, _, more := l.find(key); more > 0 {
			commands, work = commands+1, min(work+more, fullTurn)
		}
	})
	return commands, work
}

// learn is told of an item that has its outcome, and no other laborious commands.
func (l *longKeys) learn(it *item) {
	var commands int64
	if it.eachHandled(func([]byte) { commands++ }); commands == 0 {
		return
	}
	latest := trend{mean: int(min(it.work/commands, fullTurn)), slight: slightHandling}
	it.eachHandled(func(key []byte) {
		if place, mark, before := l.find(key); latest.after(before) != before {
			place.Store(mark | uint64(latest.after(before)))
		}
	})
}
