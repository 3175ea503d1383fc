package resp

import (
	"slices"
	"sync"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// hub wakes the connections that wait for entries or elements at keys.
// Readers, who take nothing away from each other, are all woken; of those who
// remove elements, or read for one consumer group, only the next in the queue is:
// the first of whom nothing is on its way.
type hub struct {
	mu     sync.Mutex
	byKey  map[string]map[*waiter]struct{} // who reads there, of each group the first in its queue
	queues map[queueName][]*waiter         // in the order in which they came
}

// queueName: who waits for a list does not stand in the way of who waits for
// a sorted set under the same name, nor one group in that of another.
type queueName struct {
	db    uint8
	key   string
	typ   keyspace.Type
	group string // of a stream
}

// waiter is a connection that waits. woken holds at most one token: several
// changes wake it once.
type waiter struct {
	keys  []string
	db    uint8
	typ   keyspace.Type // of what it removes; Stream: it reads for a group; None: it just reads
	group string
	woken chan struct{}

	removes bool // its removal is on its way; guarded by hub.mu
}

func (w *waiter) queue(key string) queueName { return queueName{w.db, key, w.typ, w.group} }

func (w *waiter) wake() {
	nudge(w.woken)
}

func newHub() *hub {
	return &hub{byKey: map[string]map[*waiter]struct{}{}, queues: map[queueName][]*waiter{}}
}

// register must come before the look at the keys that the wait follows, so
// that no change falls between the two.
func (h *hub) register(keys [][]byte) *waiter {
	w := newWaiter(keys, keyspace.None)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range w.keys {
		h.addReader(w, key)
	}
	return w
}

func (h *hub) addReader(w *waiter, key string) {
	if h.byKey[key] == nil {
		h.byKey[key] = map[*waiter]struct{}{}
	}
	h.byKey[key][w] = struct{}{}
}

// queue is register for one who removes elements of values of a type, or reads
// streams for a consumer group.
func (h *hub) queue(db uint8, keys [][]byte, typ keyspace.Type, group []byte) *waiter {
	w := newWaiter(keys, typ)
	w.db, w.group = db, string(group)
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range w.keys {
		name := w.queue(key)
		h.queues[name] = append(h.queues[name], w)
		if typ == keyspace.Stream && h.queues[name][0] == w {
			h.addReader(w, key)
		}
	}
	return w
}

// newWaiter takes each key once.
func newWaiter(keys [][]byte, typ keyspace.Type) *waiter {
	w := &waiter{typ: typ, woken: make(chan struct{}, 1)}
	seen := make(map[string]bool, len(keys))
	for _, k := range keys {
		if key := string(k); !seen[key] {
			seen[key] = true
			w.keys = append(w.keys, key)
		}
	}
	return w
}

// remove forgets a waiter, and lets those look who come first now.
func (h *hub) remove(w *waiter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range w.keys {
		if w.typ != keyspace.None {
			h.leave(w, w.queue(key))
		}
		delete(h.byKey[key], w)
		if len(h.byKey[key]) == 0 {
			delete(h.byKey, key)
		}
	}
}

func (h *hub) leave(w *waiter, name queueName) {
	q := h.queues[name]
	for i := range q {
		if q[i] != w {
			continue
		}
		q = slices.Delete(q, i, i+1)
		if len(q) == 0 {
			delete(h.queues, name)
			return
		}
		h.queues[name] = q
		if next := nextOf(q); i <= next && next < len(q) {
			q[next].wake()
		}
		if i == 0 && name.typ == keyspace.Stream {
			h.addReader(q[0], name.key)
		}
		return
	}
}

// nextOf is the place in a queue of the first of whom nothing is on its way; its length:
// there is none.
func nextOf(q []*waiter) int {
	for i, w := range q {
		if !w.removes {
			return i
		}
	}
	return len(q)
}

// removing says that the removal of a waiter is on its way to the log, in the order of
// the queue: who comes behind it may look whether there is more.
func (h *hub) removing(w *waiter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w.removes = true
	for _, key := range w.keys {
		wakeNext(h.queues[w.queue(key)])
	}
}

// returned says that a waiter got nothing after all, and waits on. Something may have
// come meanwhile.
func (h *hub) returned(w *waiter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if w.removes {
		w.removes = false
		w.wake()
	}
}

func wakeNext(q []*waiter) {
	if next := nextOf(q); next < len(q) {
		q[next].wake()
	}
}

// turn says whether it is the waiter's turn at a key, and how many before it are about
// to remove something there.
func (h *hub) turn(w *waiter, key string) (before int, its bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	q := h.queues[w.queue(key)]
	next := nextOf(q)
	return next, next < len(q) && q[next] == w
}

// isFirst says whether nobody waits before w for any of its keys.
func (h *hub) isFirst(w *waiter) bool {
	for _, key := range w.keys {
		if before, its := h.turn(w, key); !its || before > 0 {
			return false
		}
	}
	return true
}

// touched wakes those who wait for the keys; all if keys is nil or stands for
// everything.
func (h *hub) touched(keys []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.byKey) == 0 && len(h.queues) == 0 {
		return
	}
	if keys == nil || slices.Contains(keys, keyspace.Everything) {
		for _, waiters := range h.byKey {
			wakeAll(waiters)
		}
		for _, q := range h.queues {
			wakeNext(q)
		}
		return
	}
	for _, key := range keyspace.Distinct(keys) { // thousands may wait for one
		wakeAll(h.byKey[key])
		h.wakeFirst(key)
	}
}

// wakeFirst wakes who is next in the queues for a key, in every database:
// what was touched is told without.
func (h *hub) wakeFirst(key string) {
	if len(h.queues) == 0 {
		return
	}
	for db := range uint8(keyspace.Databases) {
		for _, typ := range []keyspace.Type{keyspace.List, keyspace.ZSet} {
			wakeNext(h.queues[queueName{db: db, key: key, typ: typ}])
		}
	}
}

func wakeAll(waiters map[*waiter]struct{}) {
	for w := range waiters {
		w.wake()
	}
}
