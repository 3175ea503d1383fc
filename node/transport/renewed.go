package transport

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/parlorchat/parlor/node/link"
)

// requestTimeout is how long one of raft's requests may wait for its answer, and for
// the next piece of it to be sent.
const requestTimeout = 10 * time.Second

// longRequest is from when on a request, such as a snapshot, is not broken off because its connection seems to be lost: the
// network may be back in a moment.
const longRequest = requestTimeout / 2

// pieceBytes is how much of a request must get through within requestTimeout.
const pieceBytes = 64 << 10

// renewed is a connection for raft's requests that is replaced by another to
// the same member when its time is over. raft sets the deadline when it begins
// a request, and only then; the answer to the one before has been read in full.
//
// raft gives a request the same time whatever its size, and sends it again from its
// beginning when that is over. With entries of 16 MB a line of 10 Mbit/s would
// never carry one, and the group would stand still for as long as the line is slow.
// So the time counts from the last piece that was sent.
type renewed struct {
	dial dialer

	// Of the request; used by who makes it only.
	deadline  time.Time
	unreached error // why there is no connection for it

	mu     sync.Mutex
	conn   watched
	begun  time.Time // the last request
	closed bool
}

type dialer func(context.Context) (net.Conn, link.Lifespan, error)

// watched is a connection that is reset when it is lost.
type watched struct {
	net.Conn
	life link.Lifespan
	stop func()
}

func (w watched) Close() error {
	w.stop()
	return w.Conn.Close()
}

// blame gives the error of a read or write. A request whose time is over has found the connection lost as well.
func (w watched) blame(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.ETIMEDOUT) {
		w.life.Lose()
	}
	return w.life.Blame(err)
}

func newRenewed(ctx context.Context, dial dialer) (*renewed, error) {
	r := &renewed{dial: dial, begun: time.Now()}
	var err error
	if r.conn, err = r.connect(ctx); err != nil {
		return nil, err
	}
	return r, nil
}

func (r *renewed) connect(ctx context.Context) (watched, error) {
	conn, life, err := r.dial(ctx)
	if err != nil {
		return watched{}, err
	}
	return watched{conn, life, life.ResetOnLoss(conn, r.hasLasted)}, nil
}

// hasLasted says whether the last request was begun long ago.
func (r *renewed) hasLasted() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.begun) > longRequest
}

func (r *renewed) current() watched {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.conn
}

// SetDeadline begins a request. If the connection cannot be replaced in time,
// the request goes over the one there is, unless that is lost.
func (r *renewed) SetDeadline(t time.Time) error {
	r.mu.Lock()
	r.begun = time.Now()
	life, closed := r.conn.life, r.closed
	r.mu.Unlock()
	r.deadline, r.unreached = t, nil
	if !closed && life.Over() {
		if err := r.replace(t); life.Lost() {
			r.unreached = err
		}
	}
	return r.current().SetDeadline(t)
}

func (r *renewed) replace(before time.Time) error {
	ctx, cancel := context.WithDeadline(context.Background(), before)
	defer cancel()
	fresh, err := r.connect(ctx)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed {
		fresh.Close()
		return nil
	}
	r.conn.Close()
	r.conn = fresh
	return nil
}

func (r *renewed) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	return r.conn.Close()
}

func (r *renewed) Read(p []byte) (int, error) {
	conn := r.current()
	n, err := conn.Read(p)
	return n, conn.blame(err)
}

// Write sends what is large in pieces, and gives what is left, and the answer,
// time again after each.
func (r *renewed) Write(p []byte) (n int, err error) {
	if r.unreached != nil {
		return 0, r.unreached
	}
	conn := r.current()
	for {
		piece := p[n:min(len(p), n+pieceBytes)]
		sent, err := conn.Write(piece)
		n += sent
		if err != nil {
			return n, conn.blame(err)
		}
		if later := time.Now().Add(requestTimeout); len(piece) == pieceBytes && later.After(r.deadline) {
			r.deadline = later
			if err := conn.SetDeadline(later); err != nil {
				return n, err
			}
		}
		if n == len(p) {
			return n, nil
		}
	}
}

func (r *renewed) LocalAddr() net.Addr                { return r.current().LocalAddr() }
func (r *renewed) RemoteAddr() net.Addr               { return r.current().RemoteAddr() }
func (r *renewed) SetReadDeadline(t time.Time) error  { return r.current().SetReadDeadline(t) }
func (r *renewed) SetWriteDeadline(t time.Time) error { return r.current().SetWriteDeadline(t) }
