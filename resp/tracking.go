package resp

import (
	"sync"
	"time"

	"github.com/parlorchat/parlor/resp/wire"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

const (
	// trackedBytes is how much memory the table takes at most, and trackedShare what part of Config.ClientMemory.
	trackedBytes, trackedShare = 256 << 20, 4
	// heldKeys is how many keys may wait for a connection that is being served, a long one
	// counting for each heldKeyBytes of it. One that misses more is told to forget everything.
	heldKeys     = 100_000
	heldKeyBytes = 256
	// allHeldKeys is how many may wait for all connections until each has no more than its share of them.
	allHeldKeys = 2 * heldKeys
	// cachesWait is how long the answer to a write waits at most for caches to be told.
	cachesWait = 100 * time.Millisecond
	// cachesLag is how late caches are told of keys at most. Then they are told to forget everything.
	cachesLag = 3 * time.Second
	// deafLimit is how often the housekeeper finds no leader, or this node stale, until it may have
	// been cut off from a group that goes on.
	deafLimit = 3
)

// tracking knows which connections are to be told when keys change: those
// that have read a key, and those that follow prefixes (BCAST).
//
// No client may keep a value that is not true any more. So a key is remembered
// before it is read, with the index that readers see at that moment: a change
// by a later entry is told, and one by an earlier entry is in what was read.
// And what is told while a connection is being served is held until its
// replies are on their way, because one of them may carry the older value.
type tracking struct {
	server *Server
	room   int // bytes that keys may take
	// progress has no lead: a program whose write was answered knows that its own caches at this node
	// are true, as with Redis. It is on while there are trackers.
	progress progress

	mu       sync.Mutex
	trackers map[*tracker]struct{}
	keys     trackedKeys
	prefixes prefixIndex[*tracker]
	waits    int     // of all trackers
	told     hearers // see unlock
	heard    uint64  // index of the last entry that changed was told of
	unfollow func()

	deaf int // so many times in a row nobody led the group; the housekeeper's
}

// trackMode is what CLIENT TRACKING asked for.
type trackMode struct {
	bcast, optIn, optOut, noLoop bool
	redirect                     int64 // connection that is told; 0: this one
}

// tracker is a connection that tracks keys. The goroutine of the connection
// changes it under tracking.mu, and so does no other.
type tracker struct {
	session  *session
	mode     trackMode
	prefixes []string // in order
	caching  bool     // CLIENT CACHING was said of the next command; not guarded

	// The rest is guarded by tracking.mu for all.
	reads   map[*trackedKey]struct{} // keys that it is remembered at
	gone    bool
	broken  bool // the connection that was to be told has ended
	held    bool
	waiting []*invalidation
	waits   int               // keys in waiting, as heldKeys counts
	own     map[uint64]uint64 // requests of this connection that may still be told, and their entries
	amid    uint64            // index of the last entry within which it has read: see readsAmid
}

func newTracking(s *Server) *tracking {
	room := int64(trackedBytes)
	if all := s.config.ClientMemory; all > 0 {
		room = min(room, all/trackedShare)
	}
	return &tracking{server: s, room: int(room), progress: progress{limit: cachesWait}, trackers: map[*tracker]struct{}{}}
}

// unlock gives mu back for one who may have sent messages. They go out then: all for a connection in one
// piece, and while others use the table.
func (t *tracking) unlock() {
	told := t.told
	t.told = nil
	t.mu.Unlock()
	told.flush()
}

// begin adds a connection that is being served, or changes its mode and adds
// prefixes. From then on what it reads is remembered.
func (t *tracking) begin(x *tracker, mode trackMode, prefixes []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trackers[x] = struct{}{}
	x.mode, x.broken, x.held = mode, false, true
	all := map[string]struct{}{}
	for _, p := range append(x.prefixes, prefixes...) {
		all[p] = struct{}{}
		t.prefixes.add(p, x)
	}
	x.prefixes = sortedKeys(all)
	if t.unfollow == nil {
		t.unfollow = t.server.store.Effects(cachesLag, t.changed, t.flush)
		t.progress.start(t.server.store.Visible())
	}
}

// end forgets a connection.
func (t *tracking) end(x *tracker) {
	t.mu.Lock()
	defer t.unlock()
	if x.gone {
		return
	}
	t.release(x)
	x.gone = true
	delete(t.trackers, x)
	for _, p := range x.prefixes {
		t.prefixes.remove(p, x)
	}
	if len(t.trackers) == 0 {
		t.unfollow()
		t.unfollow = nil
		t.progress.stop()
		t.forgetKeys()
		return
	}
	for k := range x.reads {
		t.keys.forget(k, x)
	}
}

func (t *tracking) forgetKeys() {
	for x := range t.trackers {
		clear(x.reads)
	}
	t.keys = trackedKeys{}
}

// remember notes that a connection is about to read keys, while an index is
// visible.
func (t *tracking) remember(x *tracker, keys [][]byte, visible uint64) {
	t.mu.Lock()
	defer t.unlock()
	for _, key := range keys {
		t.keys.read(key, x, visible)
	}
	t.evict()
}

// evict gives keys up while there are too many. Their readers must forget them.
func (t *tracking) evict() {
	most := t.server.live.trackedKeys.Load()
	fit := func() bool { return (most == 0 || int64(len(t.keys.byName)) <= most) && t.keys.bytes <= t.room }
	if fit() { // even to begin a walk over the map takes longer than to remember a key
		return
	}
	for _, k := range t.keys.byName {
		if fit() {
			return
		}
		msg := invalidationOf(k.name, 0)
		for x := range k.readers() {
			t.tell(x, msg)
			t.keys.forget(k, x)
		}
	}
}

// trim is evict for one who has changed the limit.
func (t *tracking) trim() {
	t.mu.Lock()
	defer t.unlock()
	t.evict()
}

// changed hears what an entry of the log did. What it tells goes out with flush.
func (t *tracking) changed(index uint64, effects []command.Effect) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heard = index
	if effects == nil {
		t.tellEverything()
		return
	}
	broadcast := map[string]*invalidation{}
	for i := range effects {
		e := &effects[i]
		for k := range e.Changes {
			c := &e.Changes[k]
			switch {
			case c.What == keyspace.Replaced:
				t.tellEverything()
				clear(broadcast)
			case c.What == keyspace.ConsumerMade:
			case c.What == keyspace.Expired, c.What == keyspace.FieldsExpired: // nobody's doing
				t.invalidate(index, c.Key, 0)
				t.collect(broadcast, c.Key, 0)
			default:
				t.invalidate(index, c.Key, e.Request)
				t.collect(broadcast, c.Key, e.Request)
			}
		}
	}
	for _, prefix := range sortedKeys(broadcast) {
		for x := range t.prefixes.under[prefix] {
			t.tell(x, broadcast[prefix])
		}
	}
}

// flush sends what changed has told, and lets the writers have their answers.
func (t *tracking) flush() {
	t.mu.Lock()
	heard := t.heard
	t.unlock()
	t.progress.reach(heard)
}

// invalidate tells those who have read a key before an entry changed it. Who
// has read it again since then is told nevertheless, as it is not known which
// of the values it keeps, and goes on being told.
func (t *tracking) invalidate(index uint64, key string, request uint64) {
	k := t.keys.byName[key]
	if k == nil {
		return
	}
	msg := invalidationOf(key, request)
	for x, read := range k.readers() {
		if read.first >= index {
			continue
		}
		t.tell(x, msg)
		switch {
		case x.mode.noLoop && x.amid >= index:
		case read.last >= index:
			k.note(x, readAt{read.last, read.last})
		default:
			t.keys.forget(k, x)
		}
	}
}

// readsAmid notes that a connection reads among its own writes, in an entry of the log that has this
// index at most. With NOLOOP its keys stay remembered up to there: what would end that may be its own
// write before the read, of which it is not told.
func (t *tracking) readsAmid(x *tracker, index uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x.amid = index
}

// collect puts a key into the messages of the prefixes that it has: one
// message a prefix and entry, each key once.
func (t *tracking) collect(broadcast map[string]*invalidation, key string, request uint64) {
	if len(t.prefixes.under) == 0 || !redis.Listed([]byte(key)) {
		return
	}
	for n := range t.prefixes.of([]byte(key)) {
		prefix := key[:n]
		if broadcast[prefix] == nil {
			broadcast[prefix] = &invalidation{}
		}
		broadcast[prefix].add(key, request)
	}
}

// tellEverything tells all that anything may have changed.
func (t *tracking) tellEverything() {
	t.forgetKeys()
	for x := range t.trackers {
		t.tell(x, &invalidation{everything: true})
	}
}

// forgetAll tells one connection that anything may have changed.
func (t *tracking) forgetAll(x *tracker) {
	t.mu.Lock()
	defer t.unlock()
	t.tell(x, &invalidation{everything: true})
}

// watchGroup is told once in a while whether this node has a leader and keeps up with him. If not,
// it hears of no change, and others may make some: what clients have cached is not
// known to be true any more. They are told so once, and find out that nothing can be
// confirmed here when they read again.
func (t *tracking) watchGroup(hears bool) {
	if hears || !t.progress.on.Load() {
		t.deaf = 0
		return
	}
	if t.deaf++; t.deaf == deafLimit {
		t.mu.Lock()
		defer t.unlock()
		t.tellEverything()
	}
}

// tell sends a message, or keeps it while the connection is being served.
func (t *tracking) tell(x *tracker, msg *invalidation) {
	if x.gone {
		return
	}
	if !x.held {
		t.send(x, msg)
		return
	}
	if len(x.waiting) > 0 && x.waiting[0].everything { // which is told later than this has happened
		return
	}
	n := msg.weight()
	x.waiting, x.waits, t.waits = append(x.waiting, msg), x.waits+n, t.waits+n
	if msg.everything || x.waits > heldKeys || t.waits > allHeldKeys && x.waits > allHeldKeys/len(t.trackers) {
		t.takeWaiting(x)
		x.waiting = []*invalidation{{everything: true}}
	}
}

// takeWaiting gives what was kept for a connection, and keeps it no longer.
func (t *tracking) takeWaiting(x *tracker) []*invalidation {
	waiting := x.waiting
	t.waits -= x.waits
	x.waiting, x.waits = nil, 0
	return waiting
}

// hold keeps what is to be told until release.
func (t *tracking) hold(x *tracker) {
	t.mu.Lock()
	defer t.mu.Unlock()
	x.held = true
}

// letGo sends what was held.
func (t *tracking) letGo(x *tracker) {
	t.mu.Lock()
	defer t.unlock()
	t.release(x)
}

func (t *tracking) release(x *tracker) {
	x.held = false
	for _, msg := range t.takeWaiting(x) {
		t.send(x, msg)
	}
	for request, index := range x.own {
		if index <= t.progress.reached.Load() {
			delete(x.own, request)
		}
	}
}

// wrote notes a request of a connection that is being served, if it does not
// want to hear of its own.
func (t *tracking) wrote(x *tracker, res *command.Result) {
	if !x.mode.noLoop || res.Err != nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	x.own[res.Request] = res.Index
}

// tellBefore sends what is held, as far as the connection is told itself after
// the replies in out. It is right when no reply is to follow whose value is known
// already. So who has changed a key that it caches hears of that with the answer
// and not a moment later, when it may have read its cache.
func (t *tracking) tellBefore(x *tracker, out []byte) []byte {
	t.mu.Lock()
	defer t.unlock()
	for _, msg := range t.takeWaiting(x) {
		if to, m := t.addressed(x, msg); to == x.session {
			out = append(out, m.frame...)
		} else {
			t.push(to, m)
		}
	}
	return out
}

// send puts a message before the connection that is to hear it.
func (t *tracking) send(x *tracker, msg *invalidation) { t.push(t.addressed(x, msg)) }

// push never waits: who does not read is dropped. Who just takes its time over a
// large reply has more waiting than a subscriber may.
func (t *tracking) push(to *session, m message) {
	if m.frame != nil {
		_ = t.told.give(to.guard.out, m, t.server.live.hardLimit(to.class()))
	}
}

// addressed gives the connection that is to hear a message, and what it is
// sent: nothing if it changed the keys itself and does not want to hear of that,
// or does not listen.
func (t *tracking) addressed(x *tracker, msg *invalidation) (to *session, m message) {
	if to = x.session; x.mode.noLoop {
		if msg = msg.without(x.own); msg == nil {
			return to, message{}
		}
	}
	if x.mode.redirect != 0 {
		other := t.server.session(x.mode.redirect)
		if other == nil || other.guard.ending.Load() {
			if x.broken = true; to.proto.Load() != wire.RESP3 {
				return to, message{}
			}
			return to, messageOf(wire.AppendPush(nil, []command.Reply{command.BulkString("tracking-redir-broken"), command.Int(x.mode.redirect)}, wire.RESP3))
		}
		to = other
	}
	if proto := int(to.proto.Load()); proto == wire.RESP3 || x.mode.redirect != 0 && to.subscriptions() > 0 {
		return to, msg.message(proto)
	}
	return to, message{}
}

// isBroken says whether the connection that was to be told has ended.
func (t *tracking) isBroken(x *tracker) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return x.broken
}

// figures are those of INFO.
func (t *tracking) figures() (clients, keys, items, prefixes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.trackers), len(t.keys.byName), t.keys.items, len(t.prefixes.under)
}
