package resp

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

// keyEvents publishes what happens to keys to the subscribers of this node, as
// notify-keyspace-events asks for. They come from the log that every node
// carries out, so each tells its own. What a node did not carry out itself,
// because it took a state over from another, it cannot tell: who listens is
// disconnected then, as after messages that have not arrived.
type keyEvents struct {
	server   *Server
	classes  atomic.Uint32 // redis.EventClass; 0: nothing is told
	progress progress

	mu       sync.Mutex
	unfollow func()
}

const (
	// When more than eventsLead entries of the log wait to be told, the answer to a write waits, for eventsWait at most.
	eventsLead, eventsWait = 16, time.Second
	// eventsLag is how late an event is told at most. Then who listens is disconnected.
	eventsLag = 10 * time.Second
)

func newKeyEvents(s *Server) *keyEvents {
	return &keyEvents{server: s, progress: progress{lead: eventsLead, limit: eventsWait}}
}

// keyEventPrefix begins the names of channels that tell of keys.
const keyEventPrefix = "__key"

func (k *keyEvents) chosen() redis.EventClass { return redis.EventClass(k.classes.Load()) }

// choose changes what is told, from the next entry of the log on.
func (k *keyEvents) choose(classes redis.EventClass) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.classes.Store(uint32(classes))
	if classes&(redis.EventKeyspace|redis.EventKeyevent) == 0 || classes&^(redis.EventKeyspace|redis.EventKeyevent) == 0 {
		k.stopLocked()
	} else if k.unfollow == nil {
		var told hearers
		k.unfollow = k.server.store.Effects(eventsLag, func(index uint64, effects []command.Effect) {
			k.happened(effects, &told)
			k.progress.reach(index)
		}, told.flush)
		k.progress.start(k.server.store.Visible())
	}
}

func (k *keyEvents) stop() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.stopLocked()
}

func (k *keyEvents) stopLocked() {
	if k.unfollow != nil {
		k.unfollow()
		k.unfollow = nil
		k.progress.stop()
	}
}

// happened hears what an entry of the log did; nil: nobody knows.
func (k *keyEvents) happened(effects []command.Effect, told *hearers) {
	if effects == nil {
		k.unknown()
		return
	}
	classes := k.chosen()
	for i := range effects {
		for _, e := range redis.Events(&effects[i]) {
			k.publish(classes, e, told)
		}
	}
}

// unknown ends the connections of those who listen.
func (k *keyEvents) unknown() {
	if n := k.server.pubsub.disconnect(hearsKeys); n > 0 {
		k.server.log.Warn("subscribers to key events were disconnected: some have been missed", "clients", n)
	}
}

// hearsKeys says whether a name may be that of key events, or a pattern that they
// match: of that, what is before its first special character counts.
func hearsKeys(kind audience, name string) bool {
	if kind != byPattern {
		return kind == byChannel && strings.HasPrefix(name, keyEventPrefix)
	}
	name = literalStart(name)
	return strings.HasPrefix(name, keyEventPrefix) || strings.HasPrefix(keyEventPrefix, name)
}

func (k *keyEvents) publish(classes redis.EventClass, e redis.Event, t *hearers) {
	if classes&e.Class == 0 {
		return
	}
	db := strconv.Itoa(int(e.DB))
	if classes&redis.EventKeyspace != 0 {
		k.server.pubsub.deliver(byChannel, []byte(keyEventPrefix+"space@"+db+"__:"+e.Key), []byte(e.Name), t)
	}
	if classes&redis.EventKeyevent != 0 {
		k.server.pubsub.deliver(byChannel, []byte(keyEventPrefix+"event@"+db+"__:"+e.Name), []byte(e.Key), t)
	}
}

// missed tells that a read named keys that do not exist.
func (k *keyEvents) missed(tx *keyspace.Tx, it *item) {
	classes := k.chosen()
	if classes&redis.EventMiss == 0 {
		return
	}
	var t hearers
	defer t.flush()
	for _, key := range it.entry.keys(it.args) {
		if tx.Type(key) == keyspace.None {
			k.publish(classes, redis.Event{Class: redis.EventMiss, Name: "keymiss", DB: tx.DB(), Key: string(key)}, &t)
		}
	}
}

func (s *Server) keyEventClasses() parameter {
	return parameter{
		name: "notify-keyspace-events",
		get:  func() string { return s.events.chosen().String() },
		set: func(value string) (func(), error) {
			classes, ok := redis.ParseEventClasses(value)
			if !ok {
				return nil, settingError("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
			}
			return func() { s.events.choose(classes) }, nil
		},
	}
}
