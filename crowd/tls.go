package crowd

import (
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
)

// TLS is the server's side of TLS at one port, whose handshakes take turns.
type TLS struct {
	config *tls.Config
	turns  *Handshakes
}

// NewTLS takes a copy of config, which must have no GetConfigForClient. Ports may share turns.
func NewTLS(config *tls.Config, turns *Handshakes) *TLS {
	config = config.Clone()
	// This is called when the client's hello is whole, before anything is computed for it.
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return nil, hello.Conn.(*underlay).await(false)
	}
	return &TLS{config: config, turns: turns}
}

// Server is tls.Server.
func (t *TLS) Server(conn net.Conn) *Conn {
	below := &underlay{Conn: conn, turns: t.turns, closed: make(chan struct{})}
	return &Conn{Conn: tls.Server(below, t.config), below: below}
}

// Conn is a tls.Conn whose Handshake, Read and Write may have to wait for a turn, and fail with
// ErrNoTurn after 20 s of that. Close ends the wait; deadlines do not.
type Conn struct {
	*tls.Conn
	below  *underlay
	shaken sync.Once
}

// Handshake is that of tls.Conn.
func (c *Conn) Handshake() error {
	c.shaken.Do(func() {
		defer c.below.leave()
		_ = c.Conn.Handshake() // it is told again
	})
	return c.Conn.Handshake()
}

func (c *Conn) Read(b []byte) (int, error) {
	if err := c.Handshake(); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

func (c *Conn) Write(b []byte) (int, error) {
	if err := c.Handshake(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

// NetConn is the connection that Server was given.
func (c *Conn) NetConn() net.Conn { return c.below.Conn }

// underlay is what TLS reads and writes. A handshake gives its turn up for that, or a client who
// is slow would keep it, and needs another one afterwards: a client can have it compute at any step.
type underlay struct {
	net.Conn
	turns     *Handshakes
	hasTurn   atomic.Bool // Close may write beside the handshake's last step
	closed    chan struct{}
	closeOnce sync.Once
}

func (u *underlay) await(begun bool) error {
	err := u.turns.await(begun, u.closed)
	u.hasTurn.Store(err == nil)
	return err
}

// leave ends the turn, and says whether there was one.
func (u *underlay) leave() bool {
	had := u.hasTurn.Load() && u.hasTurn.Swap(false)
	if had {
		u.turns.leave()
	}
	return had
}

func (u *underlay) Read(b []byte) (int, error) { return u.withoutTurn(u.Conn.Read, b) }

func (u *underlay) Write(b []byte) (int, error) { return u.withoutTurn(u.Conn.Write, b) }

func (u *underlay) withoutTurn(transfer func([]byte) (int, error), b []byte) (int, error) {
	had := u.leave()
	n, err := transfer(b)
	if had && err == nil {
		if err := u.await(true); err != nil {
			return 0, err
		}
	}
	return n, err
}

func (u *underlay) Close() error {
	u.closeOnce.Do(func() { close(u.closed) })
	u.leave()
	return u.Conn.Close()
}
