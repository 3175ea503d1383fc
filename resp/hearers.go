package resp

import (
	"bytes"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/parlorchat/parlor/resp/eventloop"
)

// hearers are the outboxes that hold messages until flush. Messages that are sent
// one right after another, by a pipeline of PUBLISH say, thus reach a subscriber
// in one piece. Who has told something flushes before he does anything else.
type hearers []*outbox

// message is a frame for any number of clients. A short one is copied for each. A long one is in memory, and counted,
// once: else a burst of them would have a crowd evicted that does read.
type message struct {
	frame   []byte
	keepers *atomic.Int64 // outboxes in which a long one waits; nil: it is short
}

// messageOf gives one that is good for as long as frame is not changed.
func messageOf(frame []byte) message {
	if len(frame) < heldBytes {
		return message{frame: frame}
	}
	return message{bytes.Clone(frame), new(atomic.Int64)}
}

// give puts a message into an outbox. A long one goes on its way at once.
func (t *hearers) give(o *outbox, m message, hard int) error {
	if o.crowdedOut() {
		o.drop(errCrowdedOut)
		return errCrowdedOut
	}
	if m.keepers != nil {
		return o.share(m, hard)
	}
	first, err := o.hold(m.frame, hard)
	if first {
		*t = append(*t, o)
	}
	return err
}

// flush sends what they hold: if there are several, some at a time by one call of
// the system.
func (t *hearers) flush() {
	if len(*t) == 1 {
		(*t)[0].flush()
	} else if len(*t) > 1 {
		m := mailPool.Get().(*mail)
		for some := range slices.Chunk(*t, len(m.posts)) {
			m.send(some)
		}
		mailPool.Put(m)
	}
	clear(*t)
	*t = (*t)[:0]
}

// mail is what some outboxes have lent.
type mail struct {
	posts [64]eventloop.Post
	from  [64]*outbox
}

var mailPool = sync.Pool{New: func() any { return new(mail) }}

// send is flush for no more than there is room for.
func (m *mail) send(all hearers) {
	n := 0
	for _, o := range all {
		if socket, b := o.lend(); b != nil {
			m.posts[n], m.from[n] = eventloop.Post{Socket: socket, Data: b}, o
			n++
		}
	}
	eventloop.Write(m.posts[:n])
	for i, o := range m.from[:n] {
		o.takeBack(m.posts[i].Data, m.posts[i].Sent)
	}
	clear(m.posts[:n])
	clear(m.from[:n])
}

// turn is what is said to clients while somebody serves several of them, one after
// the other: an event loop, or who tells what became of writes. It goes out when
// he has served them all. A client that got its reply before would have to be
// woken by the system for each one.
type turn struct {
	mu      sync.Mutex
	replies hearers
	told    hearers // messages that they have published
	spare   hearers
}

// reply leaves whole frames for the client of an outbox, and takes over b.
func (t *turn) reply(o *outbox, b []byte, hard int) error {
	first, err := o.keep(b, hard)
	if first {
		t.mu.Lock()
		t.replies = append(t.replies, o)
		t.mu.Unlock()
	}
	return err
}

// tell takes over the flushing of who was told something.
func (t *turn) tell(told *hearers) {
	if len(*told) == 0 {
		return
	}
	t.mu.Lock()
	t.told = append(t.told, *told...)
	t.mu.Unlock()
	clear(*told)
	*told = (*told)[:0]
}

// end sends it all, but for messages to many, which are left to f.
func (t *turn) end(f *flusher) {
	t.mu.Lock()
	replies, told := t.replies, t.told
	t.replies, t.told, t.spare = t.spare, nil, nil
	t.mu.Unlock()
	replies.flush()
	if len(told) <= flushedInTurn {
		told.flush()
	} else {
		f.take(&told)
	}
	t.mu.Lock()
	t.spare = replies
	t.mu.Unlock()
}

// flushedInTurn is to how many messages are sent at the end of a turn: each takes
// a microsecond and more, in which nobody is served.
const flushedInTurn = 64

// flusher flushes for those who must not be held up. What is told meanwhile goes
// together.
type flusher struct {
	wake chan struct{} // capacity 1

	mu  sync.Mutex
	all hearers
}

func newFlusher() *flusher { return &flusher{wake: make(chan struct{}, 1)} }

func (f *flusher) take(told *hearers) {
	f.mu.Lock()
	f.all = append(f.all, *told...)
	f.mu.Unlock()
	nudge(f.wake)
}

func (f *flusher) run(stop <-chan struct{}) {
	var mine hearers
	for {
		select {
		case <-f.wake:
		case <-stop:
			return
		}
		f.mu.Lock()
		mine, f.all = f.all, mine
		f.mu.Unlock()
		mine.flush()
	}
}
