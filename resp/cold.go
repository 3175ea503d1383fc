package resp

import (
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Where rows are on the disk only, the reads of a pipeline or a transaction wait for them together.

// load waits for what the arguments of some reads name.
func load(tx *keyspace.Tx, items []item) {
	var wanted []keyspace.Wanted
	for i := range items {
		wanted = items[i].wants(wanted)
	}
	tx.Load(wanted)
}

func (it *item) wants(wanted []keyspace.Wanted) []keyspace.Wanted {
	switch {
	case it.tx != nil:
		for i := range it.tx.queue[:min(len(it.tx.queue), viewReads)] {
			wanted = it.tx.queue[i].wants(wanted)
		}
	case it.entry != nil:
		wanted = it.entry.spec.Wants(wanted, it.db, it.args)
	}
	return wanted
}

// readFirst is read for the first of items. If that has had to wait for the disk all the same, those behind it are rehearsed.
func (s *session) readFirst(tx *keyspace.Tx, items []item, began time.Duration) (ended time.Duration) {
	waits := tx.Waits()
	ended = s.read(tx, &items[0], began)
	if tx.Waits() == waits || items[0].rehearsed {
		return ended
	}
	s.rehearse(tx, items[1:min(len(items), viewReads)])
	return s.server.stopwatch()
}

// loadReads waits for what the next reads among some writes need, as the state is before these.
func (s *session) loadReads(items []item) error {
	var reads []item
	for i := 0; i < len(items) && len(reads) < keyspace.LoadedTogether; i++ {
		commands := items[i : i+1]
		if items[i].rehearsed = true; items[i].tx != nil {
			commands = items[i].tx.queue
		}
		for _, it := range commands[:min(len(commands), keyspace.LoadedTogether)] {
			if it.entry != nil && !it.writes() {
				reads = append(reads, it)
			}
		}
	}
	return s.server.store.Walk(func(tx *keyspace.Tx) error {
		load(tx, reads)
		s.rehearse(tx, reads)
		return nil
	})
}

func (s *session) rehearse(tx *keyspace.Tx, items []item) {
	tx.Rehearse(len(items), func(tx *keyspace.Tx, i int) error {
		it := &items[i]
		if it.rehearsed = true; it.entry == nil || it.entry.local != nil {
			return nil
		}
		return it.entry.spec.Rehearse(&command.Call{Tx: tx, Now: tx.Now(), Rand: s.rng()}, it.db, it.args)
	})
}
