package resp

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/resp/eventloop"
)

var (
	errOutputLimit = errors.New("client does not read its replies")
	errCrowdedOut  = errors.New("all clients together let too many messages wait")
	errConnClosed  = errors.New("connection is closed")
)

const (
	// writeStep is how much is written under one deadline: a client that
	// reads slowly but reads makes progress.
	writeStep = 256 << 10
	// shortFrames is below how many bytes frames that have to wait are copied together. The buffer
	// that a message of 30 bytes comes in has 4 to 64 KiB.
	shortFrames = pooledBuffer / 2
	// lingerTime is how long a connection that the server ends stays open for
	// the client to read its last reply.
	lingerTime = time.Second
)

// outbox is the queue of replies on their way to one client. One goroutine
// writes; any may push. What is pushed at once is never torn apart by what
// another pushes. While nothing waits, push hands the socket what it takes at
// once, which spares the way through the other goroutine.
type outbox struct {
	conn    net.Conn
	direct  tryWriter // nil: the socket cannot tell how much it takes; guarded by mu
	timeout time.Duration
	written *atomic.Int64 // bytes, over all connections
	all     *backlog
	noEvict atomic.Bool // the client has asked not to be ended for what all use

	mu      sync.Mutex
	changed sync.Cond
	held    []byte   // waits for flush or the next push
	lent    bool     // what was held is being written: see lend
	queue   []frames // the first is being written
	size    int      // bytes in queue that are not written yet
	kept    int      // memory that queue takes besides what it shares
	closing bool     // write what is there, then end
	err     error    // why nothing is written any more

	departures []departure // what of queue has passed the exit
}

// frames are some that wait, of which the client may have a part already. The buffer stays whole until its last
// byte is written.
type frames struct {
	buffer  []byte
	sent    int
	keepers *atomic.Int64 // of a message that is shared; nil: the buffer is this outbox's own
}

// own is the memory that they take of one outbox.
func (f frames) own() int {
	if f.keepers != nil {
		return sharerBytes
	}
	return len(f.buffer)
}

// sharerBytes is what a place in a queue takes, with the room that this has for more.
const sharerBytes = 80

// tryWriter writes what a socket takes at once.
type tryWriter interface{ TryWrite(b []byte) int }

func newOutbox(conn net.Conn, timeout time.Duration, written *atomic.Int64, all *backlog) *outbox {
	o := &outbox{conn: conn, timeout: timeout, written: written, all: all}
	o.direct, _ = conn.(tryWriter)
	o.changed.L = &o.mu
	return o
}

// push queues whole frames and takes over b. If more than hard bytes would
// wait, the connection is broken off instead.
func (o *outbox) push(b []byte, hard int) error {
	if len(b) == 0 {
		return nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.admitLocked(len(b), hard); err != nil {
		return err
	}
	if o.lent || len(o.held) > 0 && len(b) < heldBytes {
		o.keepLocked(b)
		b = nil
	}
	o.flushLocked()
	o.sendLocked(b)
	return nil
}

// share is push for a long message, which stays where it is.
func (o *outbox) share(m message, hard int) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.admitLocked(len(m.frame), hard); err != nil {
		return err
	}
	held := o.held
	o.held = nil
	o.sendLocked(held)
	if sent := o.tryLocked(m.frame); sent < len(m.frame) {
		if m.keepers.Add(1) == 1 {
			o.all.add(len(m.frame))
		}
		o.appendLocked(frames{m.frame, sent, m.keepers})
	}
	return nil
}

// hold is push for whole frames that more may follow at once: they wait for
// flush, which the caller is to call soon if first, or for the next push, and go
// in one piece. It copies b.
func (o *outbox) hold(b []byte, hard int) (first bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.admitLocked(len(b), hard); err != nil {
		return false, err
	}
	if first = o.held == nil; first {
		o.held = getBuffer()
	}
	o.held = append(o.held, b...)
	return !o.fullLocked() && first, nil
}

// keep is hold, but takes over b.
func (o *outbox) keep(b []byte, hard int) (first bool, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err := o.admitLocked(len(b), hard); err != nil {
		return false, err
	}
	first = o.held == nil
	o.keepLocked(b)
	return !o.fullLocked() && first, nil
}

func (o *outbox) keepLocked(b []byte) {
	if o.held == nil {
		o.held = b
		return
	}
	o.held = append(o.held, b...)
	putBuffer(b)
}

// fullLocked flushes what is held if it is enough.
func (o *outbox) fullLocked() bool {
	if len(o.held) < heldBytes {
		return false
	}
	o.flushLocked()
	return true
}

// heldBytes is how much is held at most: each subscriber may have as much while a
// pipeline of messages is carried out.
const heldBytes = 8 << 10

// flush sends what is held.
func (o *outbox) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		o.flushLocked()
	}
}

func (o *outbox) flushLocked() {
	if o.lent { // takeBack does
		return
	}
	b := o.held
	o.held = nil
	o.sendLocked(b)
}

// lend gives what is held to who writes it to the socket, together with what others
// hold, and tells takeBack how much of it was taken. Whatever is pushed meanwhile is
// held. It gives nil if there is nothing, or it has gone another way.
func (o *outbox) lend() (eventloop.Socket, []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	socket, ok := o.direct.(eventloop.Socket)
	if !ok || o.err != nil || o.size > 0 || o.lent {
		o.flushLocked()
		return nil, nil
	}
	b := o.held
	o.held, o.lent = nil, b != nil
	return socket, b
}

func (o *outbox) takeBack(b []byte, sent int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lent = false
	o.written.Add(int64(sent))
	switch {
	case o.err != nil:
		return
	case sent == len(b):
		putBuffer(b)
	default:
		behind := o.queue // what was shared meanwhile
		o.queue = nil
		o.queueLocked(b, sent)
		o.queue = append(o.queue, behind...)
	}
	o.flushLocked()
	if o.closing || o.size > 0 {
		o.changed.Broadcast()
	}
}

// admitLocked says why no more bytes may wait.
func (o *outbox) admitLocked(n, hard int) error {
	switch {
	case o.err != nil:
		return o.err
	case o.closing:
		return errConnClosed
	case o.size+len(o.held)+n > hard:
		o.failLocked(errOutputLimit)
		_ = o.conn.Close()
		return errOutputLimit
	}
	return nil
}

func (o *outbox) sendLocked(b []byte) {
	if len(b) == 0 {
		return
	}
	if sent := o.tryLocked(b); sent < len(b) {
		o.queueLocked(b, sent)
	} else {
		putBuffer(b)
	}
}

// tryLocked writes what the socket takes at once, if nothing is to go before it.
func (o *outbox) tryLocked(b []byte) (sent int) {
	if o.direct == nil || o.size > 0 || o.lent {
		return 0
	}
	sent = o.direct.TryWrite(b)
	o.written.Add(int64(sent))
	return sent
}

// queueLocked leaves what the socket did not take to run.
func (o *outbox) queueLocked(b []byte, sent int) {
	if rest := b[sent:]; len(rest) < shortFrames {
		o.joinLocked(rest)
		putBuffer(b)
	} else {
		o.appendLocked(frames{buffer: b, sent: sent})
	}
}

func (o *outbox) appendLocked(f frames) {
	o.queue = append(o.queue, f)
	o.countLocked(f.own())
	o.size += len(f.buffer) - f.sent
	o.changed.Broadcast()
}

// joinLocked copies b to the end of the queue.
func (o *outbox) joinLocked(b []byte) {
	if n := len(o.queue); n == 0 || o.queue[n-1].keepers != nil || len(o.queue[n-1].buffer) >= shortFrames {
		o.appendLocked(frames{})
	}
	last := &o.queue[len(o.queue)-1]
	last.buffer = append(last.buffer, b...)
	o.countLocked(len(b))
	o.size += len(b)
}

// releaseLocked is told of frames that have left the queue.
func (o *outbox) releaseLocked(f frames) {
	o.countLocked(-f.own())
	if f.keepers != nil && f.keepers.Add(-1) == 0 {
		o.all.add(-len(f.buffer))
	}
}

// countLocked is told of bytes of buffers that are taken, or given back.
func (o *outbox) countLocked(n int) {
	o.kept += n
	o.all.add(n)
}

// awaitRoom waits until less than limit bytes wait for the client.
func (o *outbox) awaitRoom(limit int) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.size >= limit && o.err == nil && !o.closing {
		o.changed.Wait()
	}
	if o.err == nil && o.closing {
		return errConnClosed
	}
	return o.err
}

// crowdedOut says whether the client is to go instead of being given a message. Who publishes does not wait, and
// fills the outboxes of thousands faster than the housekeeper ends them.
func (o *outbox) crowdedOut() bool {
	return o.all.overrun() && !o.noEvict.Load() && int64(o.memory()) > o.all.share()
}

// failed says why nothing is written any more; nil while there is no reason.
func (o *outbox) failed() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.err
}

// busy says whether anything waits for the client, or nothing will be written
// any more.
func (o *outbox) busy() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size > 0 || o.err != nil || o.closing
}

// waiting tells how many bytes wait for the client.
func (o *outbox) waiting() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.size + len(o.held)
}

// memory is waiting, and what the client has got of buffers that are not through. Of a message that waits for
// others too it has an equal part.
func (o *outbox) memory() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := o.kept + len(o.held)
	for _, f := range o.queue {
		if f.keepers != nil {
			n += len(f.buffer) / int(f.keepers.Load())
		}
	}
	return n
}

// finish lets run end once the queue is empty.
func (o *outbox) finish() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.flushLocked()
	o.closing = true
	o.changed.Broadcast()
}

// fail ends run at once.
func (o *outbox) fail(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failLocked(err)
}

// drop is fail for a client that is not to get another byte.
func (o *outbox) drop(err error) {
	o.fail(err)
	_ = o.conn.Close()
}

func (o *outbox) failLocked(err error) {
	if o.err == nil {
		o.err = err
	}
	for _, f := range o.queue { // none is recycled: the first may still be in a call of the system
		o.releaseLocked(f)
	}
	o.departedLocked(o.size)
	o.held, o.queue, o.size = nil, nil, 0
	o.changed.Broadcast()
}

// run writes until finish or fail was called or the client is gone. It returns
// nil if everything was written.
func (o *outbox) run() error {
	for {
		step, err := o.next()
		if step == nil {
			return err
		}
		if err := o.write(step); err != nil {
			o.fail(err)
			return err
		}
	}
}

// next waits for something to write; nil: there will be nothing.
func (o *outbox) next() ([]byte, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for (o.lent || len(o.queue) == 0 && !o.closing) && o.err == nil {
		o.changed.Wait()
	}
	if len(o.queue) == 0 {
		return nil, o.err
	}
	rest := o.queue[0].buffer[o.queue[0].sent:]
	return rest[:min(len(rest), writeStep)], nil
}

func (o *outbox) write(step []byte) error {
	if err := o.conn.SetWriteDeadline(time.Now().Add(o.timeout)); err != nil {
		return err
	}
	n, err := o.conn.Write(step)
	o.written.Add(int64(n))
	if err == nil {
		o.wrote(n)
	}
	return err
}

// wrote is told that so many bytes of the first frames have gone to the client.
func (o *outbox) wrote(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err != nil { // nothing is counted any more
		return
	}
	o.size -= n
	if o.queue[0].sent += n; o.queue[0].sent == len(o.queue[0].buffer) {
		o.popLocked()
	}
	if len(o.departures) > 0 {
		o.departures[0].exit.flowed(n)
		o.departedLocked(n)
	}
	o.changed.Broadcast()
}

func (o *outbox) popLocked() {
	first := o.queue[0]
	o.queue[0] = frames{} // or its memory would stay as long as the queue's
	if o.queue = o.queue[1:]; len(o.queue) == 0 {
		o.queue = nil
	}
	o.releaseLocked(first)
	if first.keepers == nil {
		putBuffer(first.buffer)
	}
}

// Reply buffers go round: a session fills one, the outbox writes it.
const pooledBuffer = 64 << 10

// A pool takes pointers. Those of buffers that are out go round as well, in handlePool.
var (
	bufferPool = sync.Pool{New: func() any { b := make([]byte, 0, 4096); return &b }}
	handlePool = sync.Pool{New: func() any { return new([]byte) }}
)

func getBuffer() (b []byte) {
	handle := bufferPool.Get().(*[]byte)
	b, *handle = (*handle)[:0], nil
	handlePool.Put(handle)
	return b
}

func putBuffer(b []byte) {
	if cap(b) > 0 && cap(b) <= pooledBuffer {
		handle := handlePool.Get().(*[]byte)
		*handle = b
		bufferPool.Put(handle)
	}
}
