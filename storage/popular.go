package storage

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// popular finds the rows of the data file that are read again and again, so that they
// join the recent ones: what is only read, and after a start everything, would be
// searched for in the file each time. Who reads all rows once must not push the others
// out, so a row counts when it is asked for while its hash is still remembered.
//
// Readers share the table's lock and cannot change what is recent. They note such rows
// here, and the first who finds the lock free afterwards takes them over.
type popular struct {
	seen [popularSeen]atomic.Uint32 // by some bits of a key's hash: others
	full atomic.Bool

	mu   sync.Mutex // of readers
	of   *base      // that the values lie in
	rows []row
}

const (
	popularSeen = 1 << 17
	// popularStep is how many rows are taken over at a time.
	popularStep = 16
)

// note is told of a row that was found in the data file.
func (p *popular) note(of *base, key, value []byte) {
	hash := xxh3.Hash(key)
	if mark := uint32(hash >> 32); p.seen[hash%popularSeen].Swap(mark) != mark || p.full.Load() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.of != of {
		p.forget()
		p.of = of
	}
	p.rows = append(p.rows, row{bytes.Clone(key), value})
	p.full.Store(len(p.rows) >= popularStep)
}

func (p *popular) forget() {
	clear(p.rows)
	p.of, p.rows = nil, p.rows[:0]
	p.full.Store(false)
}

// keepPopular makes recent rows of those that were noted, if they are enough and nobody
// has the lock. One that was written since is in an overlay, or the file is another.
func (db *DB) keepPopular() {
	p := db.popular
	if !p.full.Load() || !db.mu.TryLock() {
		return
	}
	defer db.unlock()
	defer p.forget()
	if db.closed || p.of != db.base {
		return
	}
	for _, r := range p.rows {
		if _, changed := db.inMemory(r.key); !changed {
			db.recent.set(r)
		}
	}
}
