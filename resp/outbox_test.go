package resp

import (
	"bytes"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/resp/wire"
	"github.com/parlorchat/parlor/storage/command"
)

// openOutbox gives an outbox whose client reads all that comes, and tells it at
// the end.
func openOutbox(t *testing.T) (o *outbox, read func() string) {
	here, there := net.Pipe()
	var written, limit atomic.Int64
	o = newOutbox(here, time.Minute, &written, newBacklog(&limit))
	go func() {
		_ = o.run()
		_ = here.Close()
	}()
	all := make(chan string)
	go func() {
		b, _ := io.ReadAll(there)
		all <- string(b)
	}()
	t.Cleanup(func() { _ = here.Close() })
	return o, func() string { return <-all }
}

// What is held goes in its order, before what is pushed later, and is not lost
// when the connection ends.
func TestWhatIsHeldGoesInItsOrder(t *testing.T) {
	const hard = 1 << 20
	o, read := openOutbox(t)
	want := ""
	hold := func(text string, first bool) {
		t.Helper()
		if got, err := o.hold([]byte(text), hard); err != nil || got != first {
			t.Fatalf("holding %d bytes: %v, first %v", len(text), err, got)
		}
		want += text
	}
	push := func(text string) {
		t.Helper()
		if err := o.push([]byte(text), hard); err != nil {
			t.Fatal(err)
		}
		want += text
	}
	hold("a", true)
	hold("b", false)
	push("c")
	hold("d", true)
	o.flush()
	o.flush()
	hold("e", true)
	push(strings.Repeat("f", 2*heldBytes))
	hold("g", true)
	hold(strings.Repeat("h", heldBytes), false) // too much to be held: all of it goes
	hold("i", true)
	o.finish()
	if got := read(); got != want {
		t.Errorf("%d bytes came, want %d, in another order maybe", len(got), len(want))
	}
}

// What is held counts among what waits, and too much of it ends the connection.
func TestWhatIsHeldIsLimited(t *testing.T) {
	o, read := openOutbox(t)
	if _, err := o.hold(make([]byte, 100), 150); err != nil || o.waiting() != 100 {
		t.Fatalf("%d bytes wait, %v", o.waiting(), err)
	}
	if err := o.push(make([]byte, 100), 150); err != errOutputLimit {
		t.Errorf("more than may wait was taken: %v", err)
	}
	if _, err := o.hold([]byte("x"), 150); err != errOutputLimit || o.waiting() != 0 {
		t.Errorf("the connection has ended, %d bytes wait, and more is held: %v", o.waiting(), err)
	}
	if got := read(); got != "" {
		t.Errorf("%d bytes came", len(got))
	}
}

// A large message goes to all who hear it from the same memory. That must not come
// into other hands when one of them has taken the first part at once and the rest
// later.
func TestWhatOthersSendTooIsNotRecycled(t *testing.T) {
	m := messageOf(bytes.Repeat([]byte{'m'}, pooledBuffer/2))
	message := m.frame
	for range 100 {
		var written, limit atomic.Int64
		o := newOutbox(&halfTaken{taken: pooledBuffer / 4}, time.Minute, &written, newBacklog(&limit))
		if err := o.share(m, 1<<20); err != nil {
			t.Fatal(err)
		}
		o.finish()
		if err := o.run(); err != nil || written.Load() != int64(len(message)) {
			t.Fatalf("%d bytes were written, %v", written.Load(), err)
		}
		other := getBuffer()
		_ = append(other, bytes.Repeat([]byte{'x'}, cap(other))...)
		if i := bytes.IndexByte(message, 'x'); i >= 0 {
			t.Fatalf("from byte %d on the message holds the reply to somebody else", i)
		}
	}
}

// A client reads three long replies but for the end of the last. That one is in memory still, and counts.
func TestAReplyCountsUntilItsLastByteIsRead(t *testing.T) {
	const long, unread = 8 << 20, writeStep
	here, there := net.Pipe()
	defer there.Close()
	var written, limit atomic.Int64
	o := newOutbox(here, time.Minute, &written, newBacklog(&limit))
	before := int64(heapInUse())
	for range 3 {
		if err := o.push(make([]byte, long), 1<<30); err != nil {
			t.Fatal(err)
		}
	}
	go func() { _ = o.run() }() // until finish
	defer o.finish()
	read := func(n int64, left int) {
		t.Helper()
		if _, err := io.CopyN(io.Discard, there, n); err != nil {
			t.Fatal(err)
		}
		waitFor(t, "what was read to be counted", func() bool { return o.waiting() == left })
	}
	read(3*long-unread, unread)
	if taken := int64(heapInUse()) - before; o.memory() != long || o.all.bytes.Load() != long || taken > long*3/2 {
		t.Errorf("%d bytes are taken, %d are counted for the client and %d for all, want %d", taken, o.memory(), o.all.bytes.Load(), long)
	}
	if read(unread, 0); o.memory() != 0 || o.all.bytes.Load() != 0 {
		t.Errorf("all was read, and %d bytes are counted for the client and %d for all", o.memory(), o.all.bytes.Load())
	}
}

// Else each 64 KiB of a pipeline's replies would leave some times as much garbage.
func TestTheBuffersOfAPipelineFitThePool(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	here, there := net.Pipe()
	defer there.Close()
	conn := &allTaken{Conn: here}
	guard := newGuardConn(conn, &srv.config, srv.live, &srv.stats, srv.backlog, srv.gate, nil)
	guard.setAuthenticated(true)
	s, want := newSession(srv, guard, 1), []byte(nil)
	for size := 1; size < pooledBuffer-frameBytes; size += 1 + size/16 {
		for _, r := range []command.Reply{command.Bulk(make([]byte, size)), command.Array(command.Bulk(make([]byte, size/2)), command.Int(1))} {
			s.emit(r)
			want = wire.AppendReply(want, r, wire.RESP2)
		}
	}
	if s.pushReplies(); !bytes.Equal(conn.taken, want) || conn.largest > pooledBuffer {
		t.Errorf("%d of %d bytes have come, in buffers of up to %d", len(conn.taken), len(want), conn.largest)
	}
}

// allTaken is a connection that takes all at once.
type allTaken struct {
	net.Conn
	taken   []byte
	largest int // of the buffers
}

func (c *allTaken) TryWrite(b []byte) int {
	c.taken, c.largest = append(c.taken, b...), max(c.largest, cap(b))
	return len(b)
}

// halfTaken is a connection that takes so many bytes at once.
type halfTaken struct {
	net.Conn
	taken int
}

func (c *halfTaken) TryWrite([]byte) int              { return c.taken }
func (c *halfTaken) Write(b []byte) (int, error)      { return len(b), nil }
func (c *halfTaken) SetWriteDeadline(time.Time) error { return nil }
