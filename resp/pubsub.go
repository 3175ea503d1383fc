package resp

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/resp/wire"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// audience says how subscribers chose what they hear.
type audience uint8

const (
	byChannel audience = iota // SUBSCRIBE
	byPattern                 // PSUBSCRIBE
	byShard                   // SSUBSCRIBE: the same, under names of their own
	audiences
)

const (
	// maxSubscriptions is how many one connection may have, of each kind.
	maxSubscriptions = 100_000
	// maxPattern is how long a pattern may be, in bytes: every message is
	// compared with all that begin as its channel does.
	maxPattern = 1024
)

var (
	errTooManySubs = command.Errorf("ERR", "too many subscriptions on this connection")
	errLongPattern = command.Errorf("ERR", "pattern is longer than 1024 bytes")
	errLongChannel = command.Errorf("ERR", "channel is longer than 8192 bytes")
)

// subscriber is a connection that hears messages.
type subscriber struct {
	out    *outbox
	proto  *atomic.Int32
	counts [audiences]atomic.Int32 // for CLIENT LIST
	names  [audiences]map[string]struct{}
	bytes  atomic.Int64 // that names take, roughly

	overSince atomic.Int64 // ms since 1970 since when too much waits; 0: it does not
}

// total is how many subscriptions there are of all kinds.
func (c *subscriber) total() int {
	n := 0
	for i := range c.counts {
		n += int(c.counts[i].Load())
	}
	return n
}

// shown is the number that a confirmation tells: channels and patterns
// together, shard channels by themselves.
func (c *subscriber) shown(kind audience) int64 {
	if kind == byShard {
		return int64(c.counts[byShard].Load())
	}
	return int64(c.counts[byChannel].Load()) + int64(c.counts[byPattern].Load())
}

// pubsub knows who hears what on this node. Messages are delivered under the
// reading side of mu, and confirmations go out under its writing side: after
// a confirmation of UNSUBSCRIBE no message comes, before one of SUBSCRIBE
// neither.
type pubsub struct {
	live    *settings
	dropped *atomic.Int64

	mu       sync.RWMutex
	byName   [audiences]map[string]map[*subscriber]struct{}
	patterns prefixIndex[string] // those of byName, by literalStart
}

func newPubsub(live *settings, dropped *atomic.Int64) *pubsub {
	p := &pubsub{live: live, dropped: dropped}
	for i := range p.byName {
		p.byName[i] = map[string]map[*subscriber]struct{}{}
	}
	return p
}

// literalStart is what all channels that match a pattern begin with.
func literalStart(pattern string) string { return string(keyspace.LiteralPrefix([]byte(pattern))) }

// patternsFor gives those that may match a channel, and who hears each. The caller holds mu.
func (p *pubsub) patternsFor(channel []byte) iter.Seq2[string, map[*subscriber]struct{}] {
	return func(yield func(string, map[*subscriber]struct{}) bool) {
		for _, patterns := range p.patterns.of(channel) {
			for pattern := range patterns {
				if !yield(pattern, p.byName[byPattern][pattern]) {
					return
				}
			}
		}
	}
}

// fewHearers is how many an event loop tells of a message by the way. They only
// hold it: see hearers.
const fewHearers = 4096

// fewSteps is how much it compares the channel with patterns: bytes of one times
// bytes of the others, which is what patterns made for that take.
const fewSteps = 64 << 10

// few says whether a message would go to few at most, and need not wait just
// now.
func (p *pubsub) few(kind audience, channel []byte) bool {
	if !p.mu.TryRLock() {
		return false
	}
	defer p.mu.RUnlock()
	hearers := len(p.byName[kind][string(channel)])
	if kind == byChannel {
		steps := len(p.patterns.lengths) * len(channel)
		if steps > fewSteps {
			return false
		}
		for pattern, who := range p.patternsFor(channel) {
			hearers += len(who)
			if steps += len(pattern) * len(channel); steps > fewSteps {
				return false
			}
		}
	}
	return hearers <= fewHearers
}

// free says whether who subscribes need not wait just now.
func (p *pubsub) free() bool {
	if !p.mu.TryLock() {
		return false
	}
	p.mu.Unlock()
	return true
}

// subscribe adds names to those that c hears and confirms each. An error is
// that of the connection.
func (p *pubsub) subscribe(c *subscriber, kind audience, word string, names [][]byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []byte
	for _, n := range names {
		name := string(n)
		if _, ok := c.names[kind][name]; !ok {
			if c.names[kind] == nil {
				c.names[kind] = map[string]struct{}{}
			}
			c.names[kind][name] = struct{}{}
			c.counts[kind].Add(1)
			c.bytes.Add(subscriptionBytes(kind, name))
			if p.byName[kind][name] == nil {
				p.byName[kind][name] = map[*subscriber]struct{}{}
				if kind == byPattern {
					p.patterns.add(literalStart(name), name)
				}
			}
			p.byName[kind][name][c] = struct{}{}
		}
		out = c.confirm(out, kind, word, command.BulkString(name))
	}
	return c.out.push(out, p.live.hardLimit(classPubsub))
}

// unsubscribe is the opposite; without names, of all of the kind.
func (p *pubsub) unsubscribe(c *subscriber, kind audience, word string, names [][]byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(names) == 0 {
		all := sortedNames(c.names[kind])
		if len(all) == 0 {
			return c.out.push(c.confirm(nil, kind, word, command.Null()), p.live.hardLimit(classPubsub))
		}
		for _, n := range all {
			names = append(names, []byte(n))
		}
	}
	var out []byte
	for _, n := range names {
		p.forget(c, kind, string(n))
		out = c.confirm(out, kind, word, command.Bulk(n))
	}
	return c.out.push(out, p.live.hardLimit(classPubsub))
}

// leave forgets a connection.
func (p *pubsub) leave(c *subscriber) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for kind := range audiences {
		for name := range c.names[kind] {
			p.forget(c, kind, name)
		}
	}
}

// disconnect ends the connections of all who hear one of the names that are meant,
// behind what waits for them, and tells how many.
func (p *pubsub) disconnect(meant func(kind audience, name string) bool) int {
	hearers := map[*subscriber]struct{}{}
	p.mu.RLock()
	for kind := range audiences {
		for name, who := range p.byName[kind] {
			if meant(kind, name) {
				maps.Copy(hearers, who)
			}
		}
	}
	p.mu.RUnlock()
	for c := range hearers {
		c.out.finish()
	}
	return len(hearers)
}

// hearsOnly says whether all that a connection hears is allowed.
func (p *pubsub) hearsOnly(c *subscriber, allowed func(kind audience, name string) bool) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for kind := range audiences {
		for name := range c.names[kind] {
			if !allowed(kind, name) {
				return false
			}
		}
	}
	return true
}

func (p *pubsub) forget(c *subscriber, kind audience, name string) {
	if _, ok := c.names[kind][name]; !ok {
		return
	}
	delete(c.names[kind], name)
	c.counts[kind].Add(-1)
	c.bytes.Add(-subscriptionBytes(kind, name))
	if delete(p.byName[kind][name], c); len(p.byName[kind][name]) > 0 {
		return
	}
	if delete(p.byName[kind], name); kind == byPattern {
		p.patterns.remove(literalStart(name), name)
	}
}

// subscriptionBytes is how much memory some take, roughly. A pattern is in two tables.
func subscriptionBytes[Name string | []byte](kind audience, names ...Name) int64 {
	if kind == byPattern {
		return 2 * namesBytes(names)
	}
	return namesBytes(names)
}

// confirm appends what a subscriber is told of a change.
func (c *subscriber) confirm(out []byte, kind audience, word string, name command.Reply) []byte {
	return wire.AppendPush(out, []command.Reply{command.BulkString(word), name, command.Int(c.shown(kind))}, int(c.proto.Load()))
}

// deliver gives a message to those who hear it on this node, and tells how
// many they are: one who hears it by a channel and by a pattern gets it twice.
// It never waits. They have it when t is flushed.
func (p *pubsub) deliver(kind audience, channel, message []byte, t *hearers) (receivers int64) {
	word := "message"
	if kind == byShard {
		word = "smessage"
	}
	p.mu.RLock()
	defer p.mu.RUnlock()
	text := []command.Reply{command.BulkString(word),
		{Kind: command.KindBulk, Str: channel}, {Kind: command.KindBulk, Str: message}}
	receivers = p.send(p.byName[kind][string(channel)], text, t)
	if kind != byChannel {
		return receivers
	}
	for _, pattern := range p.matching(channel) {
		receivers += p.send(p.byName[byPattern][pattern], append([]command.Reply{command.BulkString("pmessage"), command.BulkString(pattern)}, text[1:]...), t)
	}
	return receivers
}

// matching gives the patterns that match a channel. The caller holds mu for reading. Beyond fewSteps it is let go of
// for the comparing, which clients can make take minutes: who subscribes would wait, and behind him all who publish.
func (p *pubsub) matching(channel []byte) (found []string) {
	var later []string
	steps := 0
	for pattern := range p.patternsFor(channel) {
		if steps += len(pattern) * len(channel); steps > fewSteps {
			later = append(later, pattern)
		} else if keyspace.Match(channel, []byte(pattern)) {
			found = append(found, pattern)
		}
	}
	if later == nil {
		return found
	}
	p.mu.RUnlock()
	defer p.mu.RLock()
	return append(found, slices.DeleteFunc(later, func(pattern string) bool { return !keyspace.Match(channel, []byte(pattern)) })...)
}

// send encodes a message once a protocol version and queues it for each.
func (p *pubsub) send(who map[*subscriber]struct{}, text []command.Reply, t *hearers) int64 {
	var frames [wire.RESP3 + 1][]byte
	var messages [wire.RESP3 + 1]message
	for c := range who {
		proto := int(c.proto.Load())
		if frames[proto] == nil {
			if c.out.failed() != nil { // he may have thousands of patterns more that match
				continue
			}
			frames[proto] = wire.AppendPush(getBuffer(), text, proto)
			messages[proto] = messageOf(frames[proto])
		}
		p.queue(c, messages[proto], t)
	}
	for _, f := range frames {
		putBuffer(f)
	}
	return int64(len(who))
}

// queue puts a message before a subscriber, whom it drops if too much waits
// already.
func (p *pubsub) queue(c *subscriber, m message, t *hearers) {
	if p.overSoftLimit(c) {
		c.out.drop(errOutputLimit)
		p.dropped.Add(1)
		return
	}
	if err := t.give(c.out, m, p.live.hardLimit(classPubsub)); errors.Is(err, errOutputLimit) && c.overSince.Swap(alreadyDropped) != alreadyDropped {
		p.dropped.Add(1)
	}
}

// alreadyDropped marks a subscriber that was counted.
const alreadyDropped = -1

// overSoftLimit says whether more than the soft limit has waited for the
// subscriber all the time that is granted.
func (p *pubsub) overSoftLimit(c *subscriber) bool {
	since, limit := c.overSince.Load(), p.live.limit(classPubsub)
	switch {
	case since == alreadyDropped:
		return false
	case limit.soft == 0 || int64(c.out.waiting()) <= limit.soft:
		c.overSince.CompareAndSwap(since, 0)
		return false
	case since == 0:
		c.overSince.CompareAndSwap(0, time.Now().UnixMilli())
		return false
	}
	return time.Now().UnixMilli()-since > limit.patience.Milliseconds() &&
		c.overSince.CompareAndSwap(since, alreadyDropped)
}

// active lists the names of a kind that somebody hears, in order; those that
// match the pattern unless it is nil.
func (p *pubsub) active(kind audience, pattern []byte) []string {
	p.mu.RLock()
	names := slices.Collect(maps.Keys(p.byName[kind]))
	p.mu.RUnlock() // not held for the comparing: see matching
	if pattern != nil {
		names = slices.DeleteFunc(names, func(name string) bool { return !keyspace.Match([]byte(name), pattern) })
	}
	slices.Sort(names)
	return names
}

// count tells how many hear a name.
func (p *pubsub) count(kind audience, name []byte) int64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return int64(len(p.byName[kind][string(name)]))
}

// size tells how many names of a kind somebody hears.
func (p *pubsub) size(kind audience) int64 {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return int64(len(p.byName[kind]))
}

func sortedNames(set map[string]struct{}) []string { return sortedKeys(set) }

func sortedKeys[V any](set map[string]V) []string {
	names := make([]string, 0, len(set))
	for n := range set {
		names = append(names, n)
	}
	sort.Strings(names)
	return names
}
