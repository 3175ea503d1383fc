package storage

import (
	"cmp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// bbolt reads a data file through its map. Who touches a page that the system does not have
// in memory waits for that one page, with whatever lock he holds and with one of the
// runtime's processors, which does not know that he waits. Where a table is larger than
// memory everybody would so wait for everybody's disk, a page at a time. So a scout goes ahead
// of bbolt (scout.go), and what he finds to be lacking is asked for all at once, and waited
// for in a call of the system; who is in a hurry gives up instead.
//
// None of this decides what is read: where it errs, somebody waits for a page.

// pager is the system, which keeps pages of a mapped file in memory or does not. Its
// methods take a part of the map.
type pager interface {
	// has says whether all of it can be read without the disk.
	has(mapped []byte, s span) bool
	// ask has the disk begin to read it.
	ask(mapped []byte, s span)
	// await returns when what was asked for has come.
	await(mapped []byte, s span)
}

// patience is what a reader does about pages that are on the disk only. With the zero value
// he waits before all others, who wait for him: he holds the table's lock, or its file.
type patience struct {
	none  bool  // he gives up
	note  *lack // he gives up, and notes here what he would have waited for
	waits *int  // where he counts how often he waits, if he does
	turn  *turn // he leaves it, and waits as one of at most mostWaiting
}

const (
	// mostWaiting is how many readers wait for the disk at a time: the log's
	// appends stand in one queue with their pages.
	mostWaiting = 32
	// A table counts as warm when warmAfter scouts in a row have found all in memory.
	// Then one is sent for one key in warmSample.
	warmAfter  = 4096
	warmSample = 64
	// seenPages is how many pages are believed to be in memory, because they were a moment ago.
	seenPages = 4096
)

// pageCache is what is known of the pages that the system keeps of a data file.
type pageCache struct {
	system  pager
	waiting chan struct{} // capacity mostWaiting
	inside  sync.Mutex    // held by the one of these who is in the system
	warmth  atomic.Int32  // scouts in a row who have found all
	seen    [seenPages]atomic.Uint64
	waits   *diskWaits
}

// diskWaits counts how often the disk was waited for, and for how many bytes.
type diskWaits struct{ times, bytes atomic.Uint64 }

func newPageCache(system pager, waits *diskWaits) *pageCache {
	return &pageCache{system: system, waiting: make(chan struct{}, mostWaiting), waits: waits}
}

// cold says whether pages were lacking lately.
func (c *pageCache) cold() bool { return c.system != nil && c.warmth.Load() < warmAfter }

// doubts says whether who reads at a key is to send a scout.
func (c *pageCache) doubts(key []byte) bool { return c.cold() || xxh3.Hash(key)%warmSample == 0 }

// found is told whether a scout has found all.
func (c *pageCache) found(all bool) {
	if !all {
		c.warmth.Store(0)
	} else if c.cold() {
		c.warmth.Add(1)
	}
}

func (c *pageCache) wasSeen(page uint64) bool { return c.seen[page%seenPages].Load() == page }

func (c *pageCache) see(page uint64) { c.seen[page%seenPages].Store(page) }

// load brings parts of the file into memory, all at the same time.
//
// Who waits in a call of the system keeps his processor until the runtime notices, a tenth
// of a millisecond later: fifty readers kept both of two so all the time. So long readers
// let others run first, and then one of them at a time goes into the system, while the
// pages of all are on their way. Who waits for much, and so for long, keeps nobody out.
func (c *pageCache) load(mapped []byte, lacking []span, p patience) {
	if p.turn != nil {
		p.turn.leave()
		c.waiting <- struct{}{}
		defer func() { <-c.waiting }()
	}
	for _, s := range lacking {
		c.system.ask(mapped, s)
	}
	if p.waits != nil {
		*p.waits++
	}
	size := spanBytes(lacking)
	c.waits.times.Add(1)
	c.waits.bytes.Add(uint64(size))
	if p.turn != nil && size <= mostAhead {
		runtime.Gosched()
		c.inside.Lock()
		defer c.inside.Unlock()
	}
	for _, s := range lacking {
		c.system.await(mapped, s)
	}
}

func spanBytes(spans []span) (size int64) {
	for _, s := range spans {
		size += s.to - s.from
	}
	return size
}

// joined puts spans in order, and makes one of those that have at most so many bytes between them.
func joined(spans []span, between int64) []span {
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	out := spans[:0]
	for _, s := range spans {
		if last := len(out) - 1; last >= 0 && s.from <= out[last].to+between {
			out[last].to = max(out[last].to, s.to)
		} else {
			out = append(out, s)
		}
	}
	return out
}
