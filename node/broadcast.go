package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/node/fault"
)

// Broadcasts are words between members that may be lost, such as that
// somebody is typing, or a message that is published. They are not in the log,
// cost no disk, and wait for nobody: a member that is slow or gone misses
// them, and is told that it has. What does arrive from a member arrives once and in
// its order.

const (
	// BroadcastLimit is the longest payload, in bytes.
	BroadcastLimit = 512 << 10
	// broadcastBatch is how many bytes of payload travel together at most,
	// unless a single one has more. It stays well below callLimit.
	broadcastBatch = 256 << 10
	// broadcastQueue is how many bytes may wait for one member.
	broadcastQueue = 16 << 20
	// broadcastCost is what a payload costs the queue besides its bytes.
	broadcastCost = 64
	// broadcastPatience is how long a batch may take.
	broadcastPatience = 5 * time.Second
	// broadcastPause is after what time a member is tried again that has missed some.
	broadcastPause = 250 * time.Millisecond
	// missedTopic, with a topic behind it, tells that some of that were missed. The
	// payload is for how many ms they have been (u64, big-endian).
	missedTopic = "missed:"
)

var errBroadcastCut = fault.New(fault.Invalid, "a broadcast is cut off")

// note is one broadcast on its way. The payload is shared by all members'
// queues.
type note struct {
	topic   string
	payload []byte
}

// outgoing is the queue to one member. One batch is on its way at a time, so
// the order is kept.
type outgoing struct {
	notes   []note
	size    int
	sending bool
	missed  map[string]time.Time // topics of which it has missed some, and when the last; until it knows
}

func (o *outgoing) miss(topic string) {
	if o.missed == nil {
		o.missed = map[string]time.Time{}
	}
	o.missed[topic] = time.Now()
}

// incoming is what was heard of one member.
type incoming struct {
	mu     sync.Mutex // held while handlers run
	stream uint64
	last   uint64 // number of the last batch
}

// broadcasts holds who listens here, and what is on its way.
type broadcasts struct {
	began    time.Time
	stream   uint64 // tells this start of the member from earlier ones
	audience atomic.Pointer[audience]

	mu       sync.Mutex
	next     int
	handlers map[string]map[int]func(payloads [][]byte)
	to       map[string]*outgoing // by node id
	via      map[string]string    // detours
	from     map[string]*incoming
	sent     uint64 // batches
}

func newBroadcasts() *broadcasts {
	return &broadcasts{
		began:    time.Now(),
		stream:   rand.Uint64(),
		handlers: map[string]map[int]func([][]byte){},
		to:       map[string]*outgoing{},
		via:      map[string]string{},
		from:     map[string]*incoming{},
	}
}

// Broadcast hands a payload of at most BroadcastLimit bytes, which must not be
// modified afterwards, to all other members and returns at once. It may be
// lost on the way; it comes at most once, and after what was broadcast before.
func (n *Node) Broadcast(topic string, payload []byte) {
	if len(payload) > BroadcastLimit || n.ctx.Err() != nil {
		return
	}
	for _, id := range n.others() {
		switch start, lost := n.broadcasts.queue(id, note{topic, payload}); {
		case lost:
			n.log.Debug("a broadcast was lost: too many wait", "to", id, "topic", topic)
		case start:
			go n.sendBroadcasts(id)
		}
	}
}

// audience is who broadcasts went to, after so many changes of the membership.
type audience struct {
	changes uint64
	at      time.Time
	ids     []string
}

// audienceAge is after how long the members are looked up again although no
// change was seen: a snapshot may have brought one.
const audienceAge = time.Second

// others are the other members, as far as this one knows.
func (n *Node) others() []string {
	changes := n.solitude.changes.Load()
	if a := n.broadcasts.audience.Load(); a != nil && a.changes == changes && time.Since(a.at) < audienceAge {
		return a.ids
	}
	a := &audience{changes: changes, at: time.Now()}
	for id := range n.addresses() {
		if id != n.id.NodeID {
			a.ids = append(a.ids, id)
		}
	}
	n.broadcasts.audience.Store(a)
	return a.ids
}

// queue puts a broadcast on the way to a member. start: nobody is sending to
// it yet.
func (b *broadcasts) queue(id string, x note) (start, lost bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.to[id]
	if o == nil {
		o = &outgoing{}
		b.to[id] = o
	}
	cost := len(x.topic) + len(x.payload) + broadcastCost
	if o.size+cost > broadcastQueue {
		o.miss(x.topic)
		return false, true
	}
	o.notes = append(o.notes, x)
	o.size += cost
	start = !o.sending
	o.sending = true
	return start, false
}

// sendBroadcasts empties the queue to a member. If it cannot be reached, it
// misses what waits: the words are stale when it comes back. It is tried again until
// it knows that, or is a member no more.
func (n *Node) sendBroadcasts(id string) {
	for {
		asked := time.Now()
		body := n.broadcasts.batch(id)
		if body == nil {
			return
		}
		err := n.deliverBatch(id, body)
		if err == nil {
			n.broadcasts.arrived(id, asked)
			continue
		}
		lost := n.broadcasts.discard(id, body)
		n.log.Debug("broadcasts were lost", "to", id, "queued", lost, "err", err)
		select {
		case <-time.After(broadcastPause):
		case <-n.ctx.Done():
		}
		if n.ctx.Err() != nil || !slices.Contains(n.others(), id) {
			n.broadcasts.forget(id)
			return
		}
	}
}

// sendBatch makes one call that carries a batch.
func (n *Node) sendBatch(ctx context.Context, id, method string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, broadcastPatience)
	defer cancel()
	addr := n.calls.book.Find(id)
	if addr == "" {
		return errNoAddress(id)
	}
	_, err := n.calls.ask(ctx, id, addr, method, body)
	return err
}

// batchHead is the length of stream and number.
const batchHead = 16

// batch takes the next broadcasts to a member, behind word of what it has missed; nil:
// there is nothing. It is encoded as stream and number (u64, big-endian), then for
// each: topic and payload, each with its length (uvarint) before it.
func (b *broadcasts) batch(id string) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.to[id]
	if len(o.notes) == 0 && len(o.missed) == 0 {
		delete(b.to, id)
		return nil
	}
	b.sent++
	body := binary.BigEndian.AppendUint64(nil, b.stream)
	body = binary.BigEndian.AppendUint64(body, b.sent)
	for topic, last := range o.missed {
		since := uint64(time.Since(last).Milliseconds())
		body = appendNote(body, missedTopic+topic, binary.BigEndian.AppendUint64(nil, since))
	}
	taken := 0
	for _, x := range o.notes {
		if taken > 0 && len(body)+len(x.payload) > broadcastBatch {
			break
		}
		body = appendNote(body, x.topic, x.payload)
		o.size -= len(x.topic) + len(x.payload) + broadcastCost
		taken++
	}
	clear(o.notes[:taken])
	o.notes = o.notes[taken:]
	return body
}

func appendNote(body []byte, topic string, payload []byte) []byte {
	body = binary.AppendUvarint(body, uint64(len(topic)))
	body = append(body, topic...)
	body = binary.AppendUvarint(body, uint64(len(payload)))
	return append(body, payload...)
}

// arrived notes that a member knows what it had missed at a time.
func (b *broadcasts) arrived(id string, by time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.to[id]
	for topic, last := range o.missed {
		if last.Before(by) {
			delete(o.missed, topic)
		}
	}
}

// discard forgets what waits for a member, which has missed it, and a batch that
// did not arrive.
func (b *broadcasts) discard(id string, batch []byte) (lost int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	o := b.to[id]
	for rest := batch[batchHead:]; len(rest) > 0; {
		topic, after, _ := cutPart(rest)
		if _, rest, _ = cutPart(after); !bytes.HasPrefix(topic, []byte(missedTopic)) {
			o.miss(string(topic))
		}
	}
	for _, x := range o.notes {
		o.miss(x.topic)
	}
	lost = len(o.notes)
	o.notes, o.size = nil, 0
	return lost
}

// forget is for who is not to be told anything any more.
func (b *broadcasts) forget(id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.to, id)
}

// OnBroadcast calls fn with the payloads of other members, those together that
// came at once. fn must not block; it may keep them.
func (n *Node) OnBroadcast(topic string, fn func(payloads [][]byte)) (cancel func()) {
	b := n.broadcasts
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next++
	id := b.next
	if b.handlers[topic] == nil {
		b.handlers[topic] = map[int]func([][]byte){}
	}
	b.handlers[topic][id] = fn
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.handlers[topic], id)
	}
}

// OnMissed calls fn when broadcasts of another member have not arrived here, once it
// is heard again. fn must not block. Nobody tells of those that were lost with the
// member that sent them.
func (n *Node) OnMissed(topic string, fn func()) (cancel func()) {
	return n.OnBroadcast(missedTopic+topic, func(payloads [][]byte) {
		for _, p := range payloads {
			// What came before this start has reached nobody here. Word that was long on its
			// way makes a loss seem later than it was, never earlier.
			if len(p) == 8 && binary.BigEndian.Uint64(p) < uint64(time.Since(n.broadcasts.began).Milliseconds()) {
				fn()
				return
			}
		}
	})
}

// answerBroadcast hears a batch of a member. One that was overtaken by a later
// one, because its sender gave it up, is not heard.
func (n *Node) answerBroadcast(_ context.Context, peer string, body []byte) (any, error) {
	if len(body) < batchHead {
		return nil, errBroadcastCut
	}
	stream, number := binary.BigEndian.Uint64(body), binary.BigEndian.Uint64(body[8:])
	in := n.broadcasts.incoming(peer)
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.stream == stream && number <= in.last {
		return struct{}{}, nil
	}
	in.stream, in.last = stream, number
	var topic []byte
	var payloads [][]byte
	hear := func() {
		for _, fn := range n.broadcasts.listeners(string(topic)) {
			fn(payloads)
		}
	}
	for rest := body[batchHead:]; len(rest) > 0; {
		name, left, whole := cutPart(rest)
		payload, left, wholeToo := cutPart(left)
		if !whole || !wholeToo {
			return nil, errBroadcastCut
		}
		if !bytes.Equal(name, topic) {
			hear()
			topic, payloads = name, nil
		}
		payloads, rest = append(payloads, payload), left
	}
	hear()
	return struct{}{}, nil
}

// cutPart takes a text with its length before it.
func cutPart(b []byte) (part, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	end := n + int(size)
	return b[n:end:end], b[end:], true
}

func (b *broadcasts) incoming(peer string) *incoming {
	b.mu.Lock()
	defer b.mu.Unlock()
	in := b.from[peer]
	if in == nil {
		in = &incoming{}
		b.from[peer] = in
	}
	return in
}

func (b *broadcasts) listeners(topic string) []func([][]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	fns := make([]func([][]byte), 0, len(b.handlers[topic]))
	for _, fn := range b.handlers[topic] {
		fns = append(fns, fn)
	}
	return fns
}
