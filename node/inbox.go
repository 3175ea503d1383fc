package node

import (
	"context"
	"slices"
	"sync"
	"time"
)

// chunk is encoded requests of one follower that stay together.
type chunk struct {
	from  string // the member
	data  []byte
	items int
	load  load
}

// inbox is what followers sent and the batcher has not yet taken. It holds a
// limited amount: a stream that finds it full stops reading, which holds up
// its follower and nobody else.
type inbox struct {
	mu      sync.Mutex
	chunks  []chunk
	bytes   int
	of      map[string]load      // what waits, by member
	bulkAt  map[string]time.Time // when each last sent bulk
	owed    bool                 // those that went ahead have left no room for the first in line
	arrived chan struct{}        // capacity 1
	space   chan struct{}        // closed and made anew when there is room again
}

const inboxBytes = 8 << 20

func newInbox() *inbox {
	return &inbox{of: map[string]load{}, bulkAt: map[string]time.Time{}, arrived: make(chan struct{}, 1), space: make(chan struct{})}
}

// put waits for room.
func (b *inbox) put(ctx context.Context, c chunk) error {
	for {
		b.mu.Lock()
		if b.bytes == 0 || b.bytes+c.load.bytes <= inboxBytes {
			b.chunks = append(b.chunks, c)
			b.bytes += c.load.bytes
			if b.of[c.from] = b.of[c.from].plus(c.load); b.sendsBulk(c.from) {
				b.bulkAt[c.from] = time.Now()
			}
			b.mu.Unlock()
			b.signal()
			return nil
		}
		space := b.space
		b.mu.Unlock()
		select {
		case <-space:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// sendsBulk says whether a member has much waiting. Chunks do not tell which requests are bulk. The caller holds mu.
func (b *inbox) sendsBulk(member string) bool { return b.of[member].bytes >= passingEntry/2 }

// hasBystander says whether anything waits of a member that has sent no bulk of late: the end of a pipeline is short too.
func (b *inbox) hasBystander() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for member, l := range b.of {
		if l.commands > 0 && !b.sendsBulk(member) && time.Since(b.bulkAt[member]) >= writerStays {
			return true
		}
	}
	return false
}

// queued is what waits.
func (b *inbox) queued() (q byKind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for member, l := range b.of {
		q.add(l, b.sendsBulk(member))
	}
	return q
}

// take appends chunks to an empty out, no more than most but at least one if any waits, and says what they come to.
// As in pending.take, bulk is passed by up to half of most. The chunks of a member keep their order.
func (b *inbox) take(out []chunk, most load) (_ []chunk, taken load) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.owed {
		out, taken = b.pick(out, taken, most.half(), b.sendsBulk)
	}
	ahead := len(out)
	out, taken = b.pick(out, taken, most, func(string) bool { return false })
	b.owed = len(out) == ahead && len(b.chunks) > 0
	b.gone(taken)
	return out, taken
}

// takeRest is take of members who send no bulk.
func (b *inbox) takeRest(out []chunk, most load) (_ []chunk, taken load) {
	b.mu.Lock()
	defer b.mu.Unlock()
	out, taken = b.pick(out, taken, most, b.sendsBulk)
	b.gone(taken)
	return out, taken
}

// pick moves chunks to those that were taken, up to the first that does not fit. The caller holds mu.
func (b *inbox) pick(out []chunk, taken, most load, stays func(member string) bool) ([]chunk, load) {
	full := false
	b.chunks = slices.DeleteFunc(b.chunks, func(c chunk) bool {
		if full || stays(c.from) {
			return false
		}
		more := taken.plus(c.load)
		if full = len(out) > 0 && !more.within(most); !full {
			out, taken, b.of[c.from] = append(out, c), more, b.of[c.from].minus(c.load)
		}
		return !full
	})
	return out, taken
}

// gone tells the streams of the room that there is, and the batcher of what is left. The caller holds mu.
func (b *inbox) gone(taken load) {
	if taken == (load{}) {
		return
	}
	b.bytes -= taken.bytes
	close(b.space)
	b.space = make(chan struct{})
	if len(b.chunks) > 0 {
		b.signal()
	}
}

func (b *inbox) signal() {
	select {
	case b.arrived <- struct{}{}:
	default:
	}
}

// items is how many wait.
func (b *inbox) items() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return itemsOf(b.chunks)
}

func itemsOf(chunks []chunk) (n int) {
	for i := range chunks {
		n += chunks[i].items
	}
	return n
}

// clear forgets everything: the senders will send it again, to whoever leads.
func (b *inbox) clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.chunks, b.bytes = nil, 0
	clear(b.of)
	clear(b.bulkAt)
	close(b.space)
	b.space = make(chan struct{})
}
