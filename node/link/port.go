package link

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	handshakeTimeout = 10 * time.Second
	dialTimeout      = 5 * time.Second
	// lostTimeout is how long a member's machine may leave unacknowledged what it was
	// sent, where nobody gives the connection up before (lost.go). The system
	// takes it for the same when a member does not read, and that may last: a leader holds
	// writes back while it has no room in memory, and a disk that stands still holds up
	// who takes a snapshot.
	lostTimeout = 30 * time.Second
	// mostComing is how many connections may be before their handshake. If there
	// are more, the oldest go: a member's is the matter of a moment, and strangers who
	// say nothing must not take its place, nor the descriptors that all is done with.
	mostComing = 32
	// toldHosts is how many hosts the log names in toldFor that were refused a
	// connection, each once: they may try again all the time.
	toldHosts = 16
	toldFor   = 10 * time.Minute
)

// Port is the cluster port: one listener that hands each connection, once its
// peer is known, to whoever serves that protocol.
type Port struct {
	ln     net.Listener
	tls    *tls.Config
	log    *slog.Logger
	Serve  map[string]func(*tls.Conn)      // by ALPN protocol; returns when the connection is done with
	still  func(tls.ConnectionState) error // would the peer be let in now?
	mu     sync.Mutex
	conns  map[net.Conn]*tls.Conn // open connections; nil before the handshake
	coming []net.Conn             // those before the handshake, the oldest first
	closed bool
	told   map[string]bool // hosts that the log names as refused …
	since  time.Time       // … from then on
	wg     sync.WaitGroup
}

// Listen opens the port without accepting yet.
func Listen(addr string) (net.Listener, error) {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("listening on the cluster port: %w", err)
	}
	return ln, nil
}

// NewPort prepares it; still says whether a peer that was let in would be now.
// Serve is filled before Start.
func NewPort(ln net.Listener, cfg *tls.Config, still func(tls.ConnectionState) error, log *slog.Logger) *Port {
	return &Port{ln: ln, tls: cfg, still: still, log: log, Serve: map[string]func(*tls.Conn){}, conns: map[net.Conn]*tls.Conn{}}
}

// run accepts until close.
func (p *Port) run() {
	defer p.wg.Done()
	for {
		conn, err := p.ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // out of file descriptors, most likely: some will come free
			p.log.Error("accepting on the cluster port", "err", err)
			if p.isClosed() {
				return
			}
			time.Sleep(100 * time.Millisecond)
			continue
		}
		if !p.add(conn) {
			conn.Close()
			return
		}
		go p.handle(conn)
	}
}

// Start accepts in the background.
func (p *Port) Start() {
	p.wg.Add(1)
	go p.run()
}

func (p *Port) handle(raw net.Conn) {
	defer p.wg.Done()
	defer p.drop(raw)
	conn := tls.Server(raw, p.tls)
	ctx, cancel := context.WithTimeout(context.Background(), handshakeTimeout)
	err := conn.HandshakeContext(ctx)
	cancel()
	if err != nil {
		level := slog.LevelWarn
		if errors.Is(err, io.EOF) || !p.isNews(raw.RemoteAddr()) { // EOF: said nothing: a health check, or a peer that gave up
			level = slog.LevelDebug
		}
		p.log.Log(context.Background(), level, "refused a connection to the cluster port", "from", raw.RemoteAddr().String(), "err", err)
		return
	}
	proto := conn.ConnectionState().NegotiatedProtocol
	serve := p.Serve[proto]
	if serve == nil {
		return
	}
	if err := boundSilence(raw, lostTimeout); err != nil {
		p.log.Warn("a connection to the cluster port may outlast its time", "err", err)
	}
	p.mark(raw, conn)
	if p.still(conn.ConnectionState()) != nil { // changed during the handshake
		return
	}
	serve(conn)
}

// isNews says whether the log is to name a host that was refused.
func (p *Port) isNews(from net.Addr) bool {
	host, _, err := net.SplitHostPort(from.String())
	if err != nil {
		host = from.String()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); now.Sub(p.since) > toldFor {
		p.told, p.since = map[string]bool{}, now
	}
	if p.told[host] || len(p.told) == toldHosts {
		return false
	}
	p.told[host] = true
	return true
}

func (p *Port) add(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.conns[c] = nil
	p.wg.Add(1)
	if p.coming = append(p.coming, c); len(p.coming) > mostComing {
		p.coming[0].Close()
		p.coming = slices.Delete(p.coming, 0, 1)
	}
	return true
}

// came is called after the handshake, with mu held.
func (p *Port) came(c net.Conn) {
	if i := slices.Index(p.coming, c); i >= 0 {
		p.coming = slices.Delete(p.coming, i, i+1)
	}
}

func (p *Port) mark(c net.Conn, secure *tls.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns[c] = secure; secure.ConnectionState().NegotiatedProtocol != ProtoJoin {
		p.came(c)
	}
}

// Heard is told when somebody who wants to join has said so. Anybody can come that far: until
// then his connection counts as one before its handshake, and may have to make room.
func (p *Port) Heard(c *tls.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.came(c.NetConn())
}

func (p *Port) drop(c net.Conn) {
	p.mu.Lock()
	delete(p.conns, c)
	p.came(c)
	p.mu.Unlock()
	c.Close()
}

func (p *Port) isClosed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

// HangUp closes all connections of a protocol; their peers come again.
func (p *Port) HangUp(proto string) {
	p.HangUpIf(func(cs tls.ConnectionState) bool { return cs.NegotiatedProtocol == proto })
}

// HangUpIf closes the connections of whose peers bad says so.
func (p *Port) HangUpIf(bad func(cs tls.ConnectionState) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c, secure := range p.conns {
		if secure != nil && bad(secure.ConnectionState()) {
			c.Close()
		}
	}
}

// Close stops accepting, hangs up everywhere and waits until nobody serves.
func (p *Port) Close() {
	p.mu.Lock()
	p.closed = true
	p.ln.Close()
	for c := range p.conns {
		c.Close()
	}
	p.mu.Unlock()
	p.wg.Wait()
}

// Dial connects to a member for one protocol; an empty id accepts any.
func Dial(ctx context.Context, g *Guard, proto, nodeID, addr string) (*tls.Conn, Lifespan, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	life := g.Lifespan(addr) // before the handshake: credentials that change meanwhile end it
	raw, err := g.Names.Connect(ctx, addr)
	if err != nil {
		return nil, life, fmt.Errorf("connecting to %s: %w", addr, err)
	}
	secure := tls.Client(raw, g.client(proto, nodeID))
	if err = secure.HandshakeContext(ctx); err == nil {
		err = boundSilence(raw, lostTimeout)
	}
	if err != nil {
		raw.Close()
		return nil, life, fmt.Errorf("connecting to %s: %w", addr, WithHandshakeHint(err))
	}
	life.line = g.lines.to(addr) // it has got through, whichever was lost meanwhile
	return secure, life, nil
}

// WithHandshakeHint says where to look, if an error of dialling is that the handshake has taken too long.
func WithHandshakeHint(err error) error {
	if _, unconnected := errors.AsType[*net.OpError](err); unconnected || !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("it takes the connection, but no handshake comes about: the node there stands still, or large packets are lost on the way (MTU): %w", err)
}
