package eventloop

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
)

// Package crypto/tls knows nothing but to wait for its connection. So after the handshake it is given one that
// never makes it wait: a read that finds nothing fails as if its deadline had passed, which leaves the session as it
// was, and a write is put aside for who writes to the socket.

const (
	// mostOpened is how many bytes of records are read in one call: they may hold a byte each.
	mostOpened = 64 << 10
	// mostSealed is how many bytes are encrypted before the socket has taken those before,
	// and sealSteps how often TryWrite does that.
	mostSealed, sealSteps = 32 << 10, 4
	// sealedRoom holds them in records of any size that crypto/tls makes, with some of its own.
	sealedRoom = mostSealed + 2<<10
)

var errUnheard = errors.New("the client has TLS answer more than it reads")

// secure is TLS on a Conn.
type secure struct {
	*Conn
	session Session
	records records

	more bool // the owner's: the session may have what was not read yet

	// The writer's. Bytes count as written when all of their records are.
	sealed  int    // so many of those that the next write begins with are encrypted
	sending []byte // their records
	sent    int    // of sending
}

// Secure has TLS spoken on a connection that was not used yet. server makes the session, on the connection that it is given.
func (c *Conn) Secure(server func(net.Conn) Session) SecureSocket {
	s := &secure{Conn: c, more: true}
	s.records.Conn = c
	s.session = server(&s.records)
	return s
}

func (s *secure) Handshake() error {
	err := s.session.Handshake()
	s.records.shaken.Store(err == nil)
	return err
}

func (s *secure) Rest() bool { return !s.more && s.Conn.Rest() }

func (s *secure) Pending() bool { return s.more || s.Conn.Pending() }

func (s *secure) Memory() int { return int(s.records.readRoom.Load() + s.records.lent.Load()) }

// TryRead reads all records that are there. A session gives one at a time, and a client that shares its connection
// among many callers makes one of each command: each would wait for the disk by itself.
func (s *secure) TryRead(b []byte) (n int, err error) {
	s.records.allowed = mostOpened
	for n < len(b) && err == nil {
		var opened int
		opened, err = s.session.Read(b[n:])
		n += opened
	}
	s.more = err != os.ErrDeadlineExceeded
	switch {
	case n > 0:
		return n, nil // the session tells its error again
	case !s.more:
		return 0, ErrAgain
	}
	return 0, err
}

func (s *secure) Read(b []byte) (int, error) {
	for {
		if err := s.inTime(&s.readBy, "read"); err != nil {
			return 0, err
		}
		if n, err := s.TryRead(b); err != ErrAgain {
			return n, err
		}
		if !s.Pending() {
			s.await(&s.input, &s.readBy)
		}
	}
}

func (s *secure) TryWrite(b []byte) (written int) {
	for range sealSteps {
		n := s.went(s.Conn.TryWrite(s.outgoing(b[written:])))
		if written += n; n == 0 || written == len(b) {
			break
		}
	}
	return written
}

func (s *secure) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		if err = s.seal(b[written:]); err == nil {
			var n int
			n, err = s.Conn.Write(s.sending[s.sent:])
			written += s.went(n)
		}
	}
	return written, err
}

// seal encrypts the beginning of b, unless that is done.
func (s *secure) seal(b []byte) error {
	if s.sealed > 0 || len(b) == 0 {
		return nil
	}
	n, err := s.session.Write(b[:min(len(b), mostSealed)])
	if err == nil {
		s.sealed, s.sending = n, s.records.lend()
	}
	return err
}

func (s *secure) outgoing(b []byte) []byte {
	_ = s.seal(b) // the next Write finds out
	return s.sending[s.sent:]
}

func (s *secure) went(n int) (sealed int) {
	if s.sent += n; s.sealed == 0 || s.sent < len(s.sending) {
		return 0
	}
	s.records.takeBack(s.sending)
	sealed, s.sealed, s.sending, s.sent = s.sealed, 0, nil, 0
	return sealed
}

// CloseWrite and Close tell the client in the way of TLS too, if the socket takes that at once.
func (s *secure) CloseWrite() error {
	err := s.session.CloseWrite()
	s.records.flush()
	return errors.Join(err, s.Conn.CloseWrite())
}

func (s *secure) Close() error { return s.session.Close() }

// records is the connection that a session has.
type records struct {
	*Conn
	shaken   atomic.Bool  // the handshake is done; until then this is just Conn
	allowed  int          // the owner's: so many bytes may still be read
	readRoom atomic.Int64 // the longest buffer that the session has read into: it keeps that

	mu   sync.Mutex
	out  []byte       // what the session has written
	lent atomic.Int64 // bytes of the buffer that is being sent; 0: none is. Changed under mu
}

var sealedPool = sync.Pool{New: func() any { return new([sealedRoom]byte) }}

func (r *records) Read(b []byte) (int, error) {
	if int64(len(b)) > r.readRoom.Load() {
		r.readRoom.Store(int64(len(b)))
	}
	if !r.shaken.Load() {
		return r.Conn.Read(b)
	}
	if r.allowed <= 0 || !r.Pending() {
		return 0, os.ErrDeadlineExceeded
	}
	n, err := r.TryRead(b)
	if r.allowed -= n; err == ErrAgain {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

// Write may be called by who reads, too: a client can ask for new keys. That is answered with the next reply.
func (r *records) Write(b []byte) (int, error) {
	if !r.shaken.Load() {
		return r.Conn.Write(b)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out == nil {
		r.out = sealedPool.Get().(*[sealedRoom]byte)[:0]
	}
	if len(r.out)+len(b) > sealedRoom {
		return 0, errUnheard
	}
	r.out = append(r.out, b...)
	return len(b), nil
}

// lend gives what was written to who sends it, and then calls takeBack.
func (r *records) lend() (b []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b, r.out = r.out, nil
	r.lent.Store(int64(cap(b)))
	return b
}

func (r *records) takeBack(b []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lent.Store(0)
	sealedPool.Put((*[sealedRoom]byte)(b[:sealedRoom]))
}

// flush sends last words, unless they would stand in the middle of a record.
func (r *records) flush() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lent.Load() == 0 && r.TryWrite(r.out) == len(r.out) {
		r.out = r.out[:0]
	}
}

func (r *records) Close() error {
	r.flush()
	return r.Conn.Close()
}
