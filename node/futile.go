package node

import (
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/command"
)

// That a request is too much for the budget of an entry shows when all members have worked on it for seconds, and
// nothing else was done meanwhile. By then its client has mostly given up waiting and sent it again; or he takes the
// error for one that passes, and tries for ever. So members remember such requests for a while, and refuse the very
// same at admission. One that differs in anything is let in: it may be the smaller part that the error asks for.

const (
	// futileFor is how long a request is remembered: its keys may shrink.
	futileFor = 30 * time.Second
	// futileWork is from how much work on it is: a tenth of a second or more. That bounds their number, too.
	futileWork = 1 << 20
)

// tooMuch is raftfsm.TooMuch.
func (n *Node) tooMuch(r *command.Request, why *command.Error, work int64) {
	if work < futileWork {
		return
	}
	n.log.Warn("a request has held the group up and was undone", "commands", len(r.Commands), "db", r.DB, "err", why)
	n.pending.futile.note(r, why, time.Now())
}

// futile is the requests that have used up the budget of late. Any goroutine may call it.
type futile struct {
	seed maphash.Seed

	mu    sync.Mutex                         // held by who replaces known
	known atomic.Pointer[map[uint64]refusal] // by fingerprint; nil: none
}

// refusal is what the next try is told, and until when.
type refusal struct {
	err   error
	until time.Time
}

func newFutile() *futile { return &futile{seed: maphash.MakeSeed()} }

// note has a request refused from now on, as it was.
func (f *futile) note(r *command.Request, why *command.Error, now time.Time) {
	again := fault.New(why.Code, fmt.Sprintf("%s (found a moment ago: the very same is not tried again for %.0f s)", why.Message, futileFor.Seconds()))
	id := f.fingerprint(r)
	f.change(func(known map[uint64]refusal) { known[id] = refusal{again, now.Add(futileFor)} })
}

// check gives the error of a request that is remembered.
func (f *futile) check(r *command.Request) error {
	if known := f.known.Load(); known != nil {
		return (*known)[f.fingerprint(r)].err
	}
	return nil
}

// expire forgets those whose time is over.
func (f *futile) expire(now time.Time) {
	if f.known.Load() != nil {
		f.change(func(known map[uint64]refusal) {
			maps.DeleteFunc(known, func(_ uint64, v refusal) bool { return !now.Before(v.until) })
		})
	}
}

// change replaces known by a copy that edit has changed: every write asks, and takes no lock for it.
func (f *futile) change(edit func(map[uint64]refusal)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := map[uint64]refusal{}
	if known := f.known.Load(); known != nil {
		maps.Copy(next, *known)
	}
	if edit(next); len(next) == 0 {
		f.known.Store(nil)
	} else {
		f.known.Store(&next)
	}
}

// fingerprint is of all of a request but the revisions of what it watches, which are others with each try.
func (f *futile) fingerprint(r *command.Request) uint64 {
	var h maphash.Hash
	h.SetSeed(f.seed)
	number := func(n int) {
		var b [4]byte
		binary.LittleEndian.PutUint32(b[:], uint32(n))
		h.Write(b[:])
	}
	text := func(b []byte) {
		number(len(b))
		h.Write(b)
	}
	number(int(r.DB))
	number(len(r.Watches))
	for _, w := range r.Watches {
		number(int(w.DB))
		text(w.Key)
	}
	number(len(r.Selects))
	for _, s := range r.Selects {
		number(s.Before)
		number(int(s.DB))
	}
	for _, c := range r.Commands {
		number(len(c))
		for _, arg := range c {
			text(arg)
		}
	}
	return h.Sum64()
}
