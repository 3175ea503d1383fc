package crowd

import (
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"time"
)

// pollerBatch is how many sockets the runtime's poller takes from the system at a time.
const pollerBatch = 128

// Pacer is a turnstile for connections that the runtime's poller watches, as it does those between members.
//
// The poller takes the sockets that have input in the order in which they got it, and more only when nobody
// can run, or after 10 ms. So a crowd that is served as it is woken stands in the system's line instead of at
// the turnstile, and a follower's answer behind it. Therefore, now and then, nobody passes until
// the poller has got to the end of that line: to a pipe that was written to just then.
type Pacer struct {
	turnstile *Turnstile

	// Of who pauses:
	unpolled int // so many have passed since the pipe was written to
	r, w     *os.File
}

// NewPacer takes two descriptors until Close.
func NewPacer() (*Pacer, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("making a pipe to pace clients by: %w", err)
	}
	p := &Pacer{r: r, w: w}
	p.turnstile = newTurnstile(p.pause)
	return p, nil
}

// Close does not end connections: they go on taking turns.
func (p *Pacer) Close() error { return errors.Join(p.r.Close(), p.w.Close()) }

// Pace gives a connection whose Read waits for its turn when something has come, at most once in a Stint: whatever
// work that leads to, be it requests, frames of a WebSocket or records of TLS. One may read at a time.
func (p *Pacer) Pace(conn net.Conn) net.Conn { return &pacedConn{Conn: conn, turnstile: p.turnstile} }

// pause is that of the turnstile.
func (p *Pacer) pause() {
	if p.unpolled += cap(p.turnstile.tickets); p.unpolled < pollerBatch {
		runtime.Gosched()
		return
	}
	p.unpolled = 0
	p.awaitPoller()
}

// awaitPoller returns at once if the pipe is closed, or is none that the poller watches.
func (p *Pacer) awaitPoller() {
	raw, err := p.r.SyscallConn()
	if err != nil {
		return
	}
	b, written := []byte{0}, 0
	_ = raw.Read(func(uintptr) (done bool) { // an ordinary Read would find the byte without the poller
		if written > 0 {
			return true
		}
		written, _ = p.w.Write(b)
		return written == 0
	})
	_, _ = p.r.Read(b[:written])
}

type pacedConn struct {
	net.Conn
	turnstile *Turnstile
	passed    time.Time
}

func (c *pacedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 && time.Since(c.passed) >= Stint {
		c.turnstile.Pass()
		c.passed = time.Now()
	}
	return n, err
}
