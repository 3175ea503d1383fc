package raftfsm

import (
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// window is the next requests of an entry, decoded before the first of them runs, so
// that the table can fetch the keys of all of them at the same time.
type window struct {
	items [windowCommands]Item
	args  [windowCommands * usualArgs][]byte // their lists of arguments, as far as these fit
}

// windowCommands is how many commands are enough.
const windowCommands = 64

// fill decodes the next items, gives their number, and says whether more may follow.
func (w *window) fill(e *reader, tx *keyspace.Tx) (n int, more bool, err error) {
	e.args = w.args[:]
	for commands := 0; commands < windowCommands; n++ {
		it := &w.items[n]
		if more, err = e.next(it); err != nil || !more {
			break
		}
		for i, args := range it.Request.Commands {
			if commands+i < windowCommands && len(args) > 1 {
				tx.Expect(it.Request.DB, args[1]) // most commands name a key there, or the only one
			}
		}
		commands += len(it.Request.Commands)
	}
	tx.Fetch()
	return n, more, err
}

// load waits for the disk for all writes of the first n items together.
func (w *window) load(n int, table *command.Table, tx *keyspace.Tx) {
	wanted := make([]keyspace.Wanted, 0, n)
	for i := range w.items[:n] {
		r := &w.items[i].Request
		for _, args := range r.Commands[:min(len(r.Commands), windowCommands)] { // the rest when it comes to them
			wanted = wants(wanted, table, r.DB, args, false)
		}
	}
	tx.Load(wanted)
}

// carriedOut gives a command if this node will run it: a read only where reads are carried out.
func carriedOut(table *command.Table, args [][]byte, reads bool) *command.Spec {
	if spec := table.Find(args[0]); spec != nil && (reads || spec.Is(command.Write)) {
		return spec
	}
	return nil
}

// wants appends what a command will ask for on this node.
func wants(wanted []keyspace.Wanted, table *command.Table, db uint8, args [][]byte, reads bool) []keyspace.Wanted {
	if spec := carriedOut(table, args, reads); spec != nil {
		return spec.Wants(wanted, db, args)
	}
	return wanted
}

// forget lets go of the first n items' commands. What stood in a place that few entries
// reach would keep its whole entry in memory, for as long as the process runs.
func (w *window) forget(n int) {
	clear(w.args[:])
	for i := range w.items[:n] {
		clear(w.items[i].Request.Commands)
		clear(w.items[i].Request.Watches)
	}
}
