package api

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/keyspace"
)

const (
	// ringSize is how many recent events of a site are held in memory, ready
	// encoded, and ringBytes how long they may be together.
	ringSize  = 2048
	ringBytes = 16 << 20
	// maxGap is how many events a client may be behind.
	maxGap = 2000
)

var errGap = errors.New("the events that were missed are too many, or are not kept")

// feed is the tail of one site's event stream.
type feed struct {
	node Node
	site string
	key  string // of the stream

	used time.Time // guarded by hub.mu

	// refreshing is held while events are read from the state, so that they
	// are handed out once and in order. It is taken before mu.
	refreshing sync.Mutex
	// fetching is held while a visitor's events are read and encoded for him alone. Thousands who did so
	// side by side would keep raft's goroutines from the processors.
	fetching sync.Mutex

	mu       sync.Mutex
	at       position
	loaded   bool
	ring     [ringSize]*frame // event seq at seq % ringSize
	first    int64            // oldest seq in ring; at.seq+1: none
	held     int              // bytes in ring
	visitors map[string]map[*receiver]bool
	agents   map[*receiver]bool
}

func newFeed(node Node, site string) *feed {
	return &feed{
		node: node, site: site, key: core.EventsKey(site),
		visitors: map[string]map[*receiver]bool{},
		agents:   map[*receiver]bool{},
	}
}

// refresh reads what is new in the stream and hands it out.
func (f *feed) refresh() error {
	f.refreshing.Lock()
	defer f.refreshing.Unlock()
	for {
		f.mu.Lock()
		known, loaded := f.at, f.loaded
		f.mu.Unlock()

		var now position
		var events []core.Event
		err := f.node.View(func(tx *keyspace.Tx) (err error) {
			if now, err = readPosition(tx, f.site); err != nil {
				return err
			}
			if loaded && now.epoch == known.epoch && now.seq > known.seq {
				events, _, err = readEvents(tx, f.site, known.seq, readBytes, func(*core.Event) bool { return true })
			}
			return err
		})
		if err != nil {
			return err
		}
		if !loaded || now.epoch != known.epoch || now.seq < known.seq {
			f.restart(now)
			return nil
		}
		if len(events) == 0 {
			if now.seq > known.seq { // trimmed away before we saw them
				f.restart(now)
			}
			return nil
		}
		if err := f.heed(events); err != nil {
			return err
		}
		f.hand(events)
		if events[len(events)-1].Seq >= now.seq {
			return nil
		}
	}
}

// restart begins anew at a position that does not follow from the last one.
// Whoever listens has to load his state again.
func (f *feed) restart(at position) {
	f.mu.Lock()
	defer f.mu.Unlock()
	was := f.loaded
	f.at, f.first, f.loaded = at, at.seq+1, true
	f.ring, f.held = [ringSize]*frame{}, 0
	if !was {
		return
	}
	f.each(func(r *receiver) { r.giveUp() })
}

// hand puts events into the ring and before the receivers.
func (f *feed) hand(events []core.Event) {
	frames := make([]*frame, len(events))
	for i := range events {
		frames[i] = newFrame(&events[i])
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fr := range frames {
		f.keep(fr)
		f.deliver(fr)
	}
}

// keep puts the next event into the ring, in the place of as many old ones as it takes. mu is held.
func (f *feed) keep(fr *frame) {
	f.at.seq, f.held = fr.event.Seq, f.held+len(fr.body)
	for ; f.first < f.at.seq && (f.at.seq-f.first >= ringSize || f.held > ringBytes); f.first++ {
		f.held -= len(f.ring[f.first%ringSize].body)
		f.ring[f.first%ringSize] = nil
	}
	f.ring[f.at.seq%ringSize] = fr
}

// deliver puts one event before those who may see it. mu is held.
func (f *feed) deliver(fr *frame) {
	for r := range f.visitors[fr.event.Visitor] {
		if r.sees(fr.event) {
			r.push(fr)
		}
	}
	for r := range f.agents {
		if r.sees(fr.event) {
			r.push(fr)
		}
	}
}

// addressee is whom a whisper is for.
type addressee struct {
	Visitor string `json:"visitor,omitempty"`
	Agent   string `json:"agent,omitempty"`
}

func (f *feed) whisper(to addressee, fr *frame) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if to.Visitor != "" {
		for r := range f.visitors[to.Visitor] {
			r.offer(fr)
		}
	}
	if to.Agent != "" {
		for r := range f.agents {
			if r.agent == to.Agent {
				r.offer(fr)
			}
		}
	}
}

// behind says whether a position of this epoch is one that the feed has not
// reached.
func (f *feed) behind(p position) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.at.reaches(p)
}

// between gives a portion of what a receiver sees in (from, to], and up to where that is all; or errGap.
func (f *feed) between(r *receiver, from position, to int64) (frames []*frame, upTo int64, err error) {
	switch {
	case from.seq == to:
		return nil, to, nil
	case to-from.seq > maxGap:
		return nil, 0, errGap
	}
	if frames, upTo, ok := f.fromRing(r, from.seq, to); ok {
		return frames, upTo, nil
	}
	return f.fromStream(r, from, to)
}

func (f *feed) fromRing(r *receiver, from, to int64) (frames []*frame, upTo int64, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if from+1 < f.first || to > f.at.seq {
		return nil, 0, false
	}
	var got frameList
	for seq := from + 1; seq <= to; seq++ {
		if fr := f.ring[seq%ringSize]; r.sees(fr.event) && !got.addWithin(fr, r.portion) {
			return got.frames, seq - 1, true
		}
	}
	return got.frames, to, true
}

func (f *feed) fromStream(r *receiver, from position, to int64) (frames []*frame, upTo int64, err error) {
	if r.visitor != "" {
		f.fetching.Lock()
		defer f.fetching.Unlock()
	}
	var got frameList
	wanted := func(e *core.Event) bool { return e.Seq <= to && r.sees(e) }
	for seq := from.seq; seq < to; {
		var events []core.Event
		before := seq
		err := f.node.View(func(tx *keyspace.Tx) (err error) {
			if epoch, err := core.Epoch(tx); err != nil || epoch != from.epoch {
				return err
			}
			events, seq, err = readEvents(tx, f.site, seq, r.portion-got.bytes, wanted)
			return err
		})
		if err != nil || seq == before {
			return nil, 0, cmp.Or(err, errGap)
		}
		for i := range events {
			if !got.addWithin(newFrame(&events[i]), r.portion) {
				return got.frames, events[i].Seq - 1, nil
			}
		}
	}
	return got.frames, to, nil
}

// add registers a receiver who has all events up to some position; nil: he begins now. If that is none of
// this stream he does so, too, and ok is false.
func (f *feed) add(r *receiver, from *position) (at position, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ok = from == nil || f.at.reaches(*from); ok && from != nil {
		r.given, r.missed = from.seq, f.at.seq
	}
	if r.visitor != "" {
		if f.visitors[r.visitor] == nil {
			f.visitors[r.visitor] = map[*receiver]bool{}
		}
		f.visitors[r.visitor][r] = true
	} else {
		f.agents[r] = true
	}
	return f.at, ok
}

func (f *feed) remove(r *receiver) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.agents, r)
	if set := f.visitors[r.visitor]; set != nil {
		delete(set, r)
		if len(set) == 0 {
			delete(f.visitors, r.visitor)
		}
	}
}

func (f *feed) idle() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.visitors) == 0 && len(f.agents) == 0
}

// each calls fn for all receivers. mu is held.
func (f *feed) each(fn func(r *receiver)) {
	for _, set := range f.visitors {
		for r := range set {
			fn(r)
		}
	}
	for r := range f.agents {
		fn(r)
	}
}
