package resp

import (
	"sync"
	"sync/atomic"
)

// A command that is parsed takes ten times the memory that its bytes took. So only some connections at a time have
// long batches, in memory that goes round. The pipelines of the others are served in short ones, and
// what is left of them waits as bytes, in the read buffer and in the socket.

const (
	// maxBatch is how many commands are handed over at once: as many as one log entry may hold.
	maxBatch = 512
	// shortBatch is how many a connection may always have, and the event loop serves.
	shortBatch = viewReads
	// longBatchShare is for how many bytes of maxmemory-clients there may be one long batch: an
	// eighth of it is theirs, if their commands are short.
	longBatchShare = 8 * maxBatch * 256
)

// longBatches counts those of all connections. Any goroutine may call it.
type longBatches struct {
	limit *atomic.Int64 // maxmemory-clients; 0: any
	open  atomic.Int64
	items sync.Pool // of *[maxBatch]item, empty
}

// begin says whether there may be another one; then end is to be called. One there always may.
func (b *longBatches) begin() bool {
	if open, limit := b.open.Add(1), b.limit.Load(); open > 1 && limit > 0 && open*longBatchShare > limit {
		b.open.Add(-1)
		return false
	}
	return true
}

func (b *longBatches) end() { b.open.Add(-1) }

// mayGrow says whether the batch may have another command. Before authentication it has one: the
// next may be subject to other limits.
func (g *guardConn) mayGrow() bool {
	switch n := len(g.batch); {
	case !g.authenticated:
		return n == 0
	case n == shortBatch && !g.long && g.r < g.w:
		g.long = g.batches.begin()
	}
	return len(g.batch) < shortBatch || g.long && len(g.batch) < maxBatch
}

// endBatch is called when a batch has been served, or never will be.
func (g *guardConn) endBatch() {
	if g.long {
		g.long = false
		g.batches.end()
	}
}

// serveLong is serve for a long batch.
func (s *session) serveLong(batch [][][]byte) {
	pool := &s.guard.batches.items
	items, ok := pool.Get().(*[maxBatch]item)
	if !ok {
		items = new([maxBatch]item)
	}
	own := s.run.items
	s.run.items = items[:0]
	s.serve(batch)
	s.run.items = own
	pool.Put(items)
}
