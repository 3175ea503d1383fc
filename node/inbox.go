package node

import (
	"context"
	"slices"
	"sync"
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
	of      map[string]load // what waits, by member
	arrived chan struct{}   // capacity 1
	space   chan struct{}   // closed and made anew when there is room again
}

const inboxBytes = 8 << 20

func newInbox() *inbox {
	return &inbox{of: map[string]load{}, arrived: make(chan struct{}, 1), space: make(chan struct{})}
}

// put waits for room.
func (b *inbox) put(ctx context.Context, c chunk) error {
	for {
		b.mu.Lock()
		if b.bytes == 0 || b.bytes+c.load.bytes <= inboxBytes {
			b.chunks = append(b.chunks, c)
			b.bytes += c.load.bytes
			b.of[c.from] = b.of[c.from].plus(c.load)
			b.mu.Unlock()
			select {
			case b.arrived <- struct{}{}:
			default:
			}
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

// queued is what waits.
func (b *inbox) queued() (q byKind) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for member, l := range b.of {
		q.add(l, b.sendsBulk(member))
	}
	return q
}

// take moves chunks to out, no more than most but at least one if any may go, and says what they come to. Those
// of a member keep their order.
func (b *inbox) take(out []chunk, most load, bulkWaits bool) (_ []chunk, taken load) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before, full := len(out), false
	b.chunks = slices.DeleteFunc(b.chunks, func(c chunk) bool {
		if full || bulkWaits && b.sendsBulk(c.from) {
			return false
		}
		more := taken.plus(c.load)
		if full = len(out) > before && !more.within(most); !full {
			out, taken, b.of[c.from] = append(out, c), more, b.of[c.from].minus(c.load)
		}
		return !full
	})
	if len(out) == before {
		return out, taken
	}
	b.bytes -= taken.bytes
	close(b.space)
	b.space = make(chan struct{})
	if len(b.chunks) > 0 {
		select {
		case b.arrived <- struct{}{}:
		default:
		}
	}
	return out, taken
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
	close(b.space)
	b.space = make(chan struct{})
}
