package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/link"
)

// Streams is the network that raft's transport runs on: connections of
// the cluster port, encrypted, each with a known member at the other end.
type Streams struct {
	guard    *link.Guard
	addr     raftAddr
	incoming chan net.Conn
	open     context.Context // ends with Close
	close    context.CancelFunc
}

// raftAddr is the address that this member tells the others.
type raftAddr string

func (a raftAddr) Network() string { return "tcp" }
func (a raftAddr) String() string  { return string(a) }

// NewStreams makes them; advertised is the address of this member's cluster port.
func NewStreams(g *link.Guard, advertised string) *Streams {
	s := &Streams{guard: g, addr: raftAddr(advertised), incoming: make(chan net.Conn)}
	s.open, s.close = context.WithCancel(context.Background())
	return s
}

// Serve gives the Wire a connection and returns when that has closed it: the port
// owns it until then.
func (s *Streams) Serve(conn *tls.Conn) {
	owned := &ownedConn{Conn: conn, done: make(chan struct{})}
	select {
	case s.incoming <- owned:
	case <-s.open.Done():
		return
	}
	select {
	case <-owned.done:
	case <-s.open.Done():
	}
}

// ownedConn is a connection on which raft answers requests. It tells when it was
// closed.
//
// While raft is sent a snapshot it does nothing else: it gives no vote, and takes no
// entries of another leader. If the sender's machine dies then, nothing more comes,
// and no error either. So the rest of a request must follow what has come of it, in
// the time in which the sender would give up.
type ownedConn struct {
	net.Conn
	once sync.Once
	done chan struct{}

	// Used by whoever reads the request, and by who answers it afterwards.
	begun   bool  // some of a request has come, and no answer was given
	limited bool  // there is a deadline
	broken  error // why the rest did not come; raft asks for it once more
}

// Read implements net.Conn.
func (c *ownedConn) Read(p []byte) (int, error) {
	if c.broken != nil {
		return 0, c.broken
	}
	if c.begun || c.limited {
		var deadline time.Time // between requests: none
		if c.begun {
			deadline = time.Now().Add(requestTimeout)
		}
		if err := c.SetReadDeadline(deadline); err != nil {
			return 0, err
		}
		c.limited = c.begun
	}
	n, err := c.Conn.Read(p)
	c.begun, c.broken = c.begun || n > 0, err
	return n, err
}

// Write implements net.Conn. The Wire reads nothing of the next request before it has
// answered the one before.
func (c *ownedConn) Write(p []byte) (int, error) {
	c.begun = false
	return c.Conn.Write(p)
}

func (c *ownedConn) Close() error {
	c.once.Do(func() { close(c.done) })
	return c.Conn.Close()
}

// Accept is part of raft.StreamLayer. raft's transport gets no connection: see wire.go.
func (s *Streams) Accept() (net.Conn, error) {
	<-s.open.Done()
	return nil, net.ErrClosed
}

// Close is part of raft.StreamLayer. It ends the connections that were dialled; the port
// itself stays open.
func (s *Streams) Close() error {
	s.close()
	return nil
}

// Addr is part of raft.StreamLayer.
func (s *Streams) Addr() net.Addr { return s.addr }

// Dial is part of raft.StreamLayer. The address is that of the address book,
// "id@host:port", so that the peer must prove to be that member; without an
// id any member will do, raft's own terms protect it.
func (s *Streams) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, addr, ok := strings.Cut(string(address), "@")
	if !ok {
		id, addr = "", string(address)
	}
	if s.open.Err() != nil {
		return nil, errors.New("the member is stopping")
	}
	ctx, cancel := context.WithTimeout(s.open, timeout)
	defer cancel()
	conn, err := newRenewed(ctx, func(ctx context.Context) (net.Conn, link.Lifespan, error) {
		return link.Dial(ctx, s.guard, link.ProtoRaft, id, addr)
	})
	if err != nil {
		return nil, err
	}
	return dialled{conn, context.AfterFunc(s.open, func() { conn.Close() })}, nil
}

// dialled is a connection that ends with the Streams: raft does not close those that
// it keeps for later requests.
type dialled struct {
	net.Conn
	release func() bool
}

func (c dialled) Close() error {
	c.release()
	return c.Conn.Close()
}
