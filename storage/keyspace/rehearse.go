package keyspace

import (
	"slices"

	"github.com/parlorchat/parlor/storage"
)

// Load reads what arguments name. Other rows a command finds by those that it has read: the end of a list, the
// entries that are trimmed, a stream's group, a chat's visitor. To have these read together for many commands, they
// are carried out beforehand on a storage.Rehearsal, which leaves no trace.

const (
	// rehearsalRounds is how often the disk is waited for in one rehearsal at most.
	rehearsalRounds = 12
	// A command that takes more than this is left out: it has enough rows to read together by itself.
	rehearsedWork, rehearsedMemory = 2048, 256 << 10
)

// Waits grows each time that t waits for the disk, except in a View.
func (t *Tx) Waits() int {
	if table, ok := t.rows.(storage.Rehearser); ok {
		return table.Waits()
	}
	return 0
}

// Rehearse waits for the disk together for n commands that are about to run on t. It costs some runs of each, so it is
// for when those before them had to wait. It changes nothing, and does nothing in a View.
//
// run carries out the i-th command on another Tx, and must have no effect besides. It is called again and again, not always in
// order, and ended in the middle. What it has written is undone if it returns an error.
func (t *Tx) Rehearse(n int, run func(tx *Tx, i int) error) {
	table, ok := t.rows.(storage.Rehearser)
	if !ok || n < 2 {
		return
	}
	// The commands meet states here that they will never be in. If one has a fault, that is for its real run to find.
	defer func() { _ = recover() }()
	rows := table.Rehearsal()
	tx := NewWriter(rows, t.now, t.index+1, new(storage.Hash)) // its objects must not get the names of t's
	left := gather(0, n, func(all []int, i int) []int { return append(all, i) })
	for range rehearsalRounds {
		left = slices.DeleteFunc(left, func(i int) bool {
			return !rows.Try(func() bool { return tx.rehearse(i, run) })
		})
		if !rows.Await() {
			return
		}
	}
}

// rehearse says whether the command has come to its end.
func (t *Tx) rehearse(i int, run func(tx *Tx, i int) error) (done bool) {
	t.reuseObjects() // the one before may have been undone
	t.Afford(Cost{Memory: rehearsedMemory, Work: rehearsedWork}, func() { done = run(t, i) == nil })
	return done
}
