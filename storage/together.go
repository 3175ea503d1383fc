package storage

import (
	"bytes"
	"encoding/binary"
	"sync/atomic"

	"github.com/zeebo/xxh3"
)

// A search in a large data file waits for memory some twenty times, each time to learn
// where to look next. So the searches for rows that are expected (fetch.go) take each step
// together, and leave word of where they have ended. So do the scouts who load rows of a cold table.
//
// That word is not believed. It names a leaf of this very tree, and who reads there finds
// the row with its sum, or the two between which it would be, or else asks bbolt: a search
// that errs costs time.

// leads are where searches in one tree have ended, by the hash of their keys: the page,
// 12 bits for the element of a small node, and 16 more of the hash, so that few go there
// in vain. 0: none.
type leads [1024]atomic.Uint64

func (l *leads) leave(key []byte, page uint64, element int) {
	hash := xxh3.Hash(key)
	l[hash%uint64(len(l))].Store(page<<28 | uint64(element)<<16 | hash>>48)
}

func (l *leads) of(key []byte) (page uint64, element int, ok bool) {
	hash := xxh3.Hash(key)
	lead := l[hash%uint64(len(l))].Load()
	return lead >> 28, int(lead >> 16 & 0xfff), lead != 0 && lead&0xffff == hash>>48
}

// seen gives the page that a lead names if it was in memory a moment ago, else 0.
func (l *leads) seen(key []byte, cache *pageCache) uint64 {
	if page, _, ok := l.of(key); ok && cache.wasSeen(page) {
		return page
	}
	return 0
}

const (
	// fewTogether is from how many rows on it is worth it.
	fewTogether = 3
	// mostLevels is how deep a search goes. In a damaged tree it may have no end.
	mostLevels = 16
)

// search is for the first element of a node at or behind a key.
type search struct {
	key       []byte
	page      uint64
	node      node
	low, high int    // it is one of these, or between them
	middle    []byte // the key that is compared next
	met       bool   // the element at high has the key
}

// expect searches for up to fetchStep rows, and leaves leads to them. It leaves those alone
// for which a scout is sent, which in a cold table are all.
func (r *fileRows) expect(keys [][]byte) {
	t := &r.tree
	if len(keys) < fewTogether || t.cache == nil || t.cold() {
		return
	}
	var room [fetchStep]search
	var next places
	going := room[:0]
	for _, key := range keys {
		if !t.doubts(key) {
			going = append(going, search{key: key, page: t.root})
		}
	}
	for level := 0; level < mostLevels && len(going) > 0; level++ {
		going = t.enterAll(going, &next)
		for halveAll(going, &next) {
		}
		going = r.descendAll(going, &next)
	}
}

// places are bytes that will be read soon.
type places struct {
	all [2 * fetchStep]*byte
	n   int
}

func (p *places) add(b *byte) { p.all[p.n] = b; p.n++ }

// addEnds adds the first and the last of some bytes.
func (p *places) addEnds(b []byte) {
	if len(b) > 0 {
		p.add(&b[0])
		p.add(&b[len(b)-1])
	}
}

// fetch fetches them, and forgets them. It does nothing else: the shorter a loop is, the
// more turns of it does the processor wait for at the same time.
//
//go:noinline
func (p *places) fetch() (sum byte) {
	for _, b := range p.all[:p.n] {
		sum += *b
	}
	p.n = 0
	return sum
}

// enterAll begins each search in the node of its page, and gives those that have one.
func (t *tree) enterAll(all []search, next *places) (going []search) {
	pages := uint64(int64(len(t.mapped)) / t.pageSize)
	for i := range all {
		if page := all[i].page; page < pages {
			next.add(&t.mapped[int64(page)*t.pageSize])
		}
	}
	next.fetch()
	going = all[:0]
	for i := range all {
		if s := &all[i]; s.page < pages {
			if n, ok := t.smallNode(s.page); ok {
				going = append(going, search{key: s.key, page: s.page, node: n, high: n.count})
			}
		}
	}
	return going
}

// smallNode gives the node at a page of the file, if it is the one that belongs there and may
// be read without a scout.
func (t *tree) smallNode(page uint64) (n node, ok bool) {
	n, ok = nodeAt(t.mapped, int64(page)*t.pageSize, t.pageSize)
	return n, ok && len(n.bytes) <= blindBytes && binary.NativeEndian.Uint64(n.bytes) == page
}

// halveAll takes one step of each search in its node, and says whether any has another.
// They are the steps of bbolt, which so finds all fetched, should it be asked after all.
func halveAll(all []search, next *places) (more bool) {
	for i := range all {
		if s := &all[i]; s.low < s.high {
			next.add(&s.node.bytes[pageHeader+(s.low+s.high)/2*elementSize])
		}
	}
	next.fetch()
	for i := range all {
		if s := &all[i]; s.low < s.high {
			s.middle = s.node.key((s.low + s.high) / 2)
			next.addEnds(s.middle)
		}
	}
	next.fetch()
	for i := range all {
		s := &all[i]
		if s.low == s.high {
			continue
		}
		if at, order := (s.low+s.high)/2, bytes.Compare(s.middle, s.key); order < 0 {
			s.low = at + 1
		} else {
			s.high, s.met = at, order == 0
		}
		more = more || s.low < s.high
	}
	return more
}

// descendAll gives the searches that go on below their nodes. Those in leaves have ended.
func (r *fileRows) descendAll(all []search, next *places) (going []search) {
	going = all[:0]
	for i := range all {
		s := &all[i]
		switch {
		case !s.node.leaf && s.met:
			going = append(going, search{key: s.key, page: s.node.child(s.high)})
		case !s.node.leaf:
			going = append(going, search{key: s.key, page: s.node.child(max(s.high-1, 0))})
		case s.high < s.node.count:
			_, stored := s.node.row(s.high)
			next.addEnds(stored[len(stored)/2:]) // its beginning lies beside the key
			r.leads.leave(s.key, s.page, s.high)
		}
	}
	next.fetch()
	return going
}

// follow gives the value of a row, nil if there is none, if a lead shows which it is.
func (r *fileRows) follow(key []byte) (value []byte, shown bool) {
	page, at, ok := r.leads.of(key)
	if !ok {
		return nil, false
	}
	n, ok := r.tree.smallNode(page)
	if !ok || !n.leaf || at >= n.count {
		return nil, false
	}
	k, stored := n.row(at)
	switch order := bytes.Compare(k, key); {
	case order == 0:
		return r.open(k, stored), true
	case order < 0 || at == 0 || bytes.Compare(n.key(at-1), key) >= 0:
		return nil, false
	}
	r.open(k, stored)
	r.open(n.row(at - 1))
	return nil, true
}
