package resp

import (
	"bufio"
	"crypto/tls"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/crowd"
)

// withTLS gives a config the certificate that the standard library has for tests.
func withTLS(config Config) Config {
	site := httptest.NewTLSServer(nil)
	defer site.Close()
	config.TLS = crowd.NewTLS(&tls.Config{Certificates: site.TLS.Certificates}, crowd.NewHandshakes(1))
	return config
}

// overTLS has a client who has said nothing yet speak TLS.
func (c *testClient) overTLS() *testClient {
	c.conn = tls.Client(c.conn, &tls.Config{InsecureSkipVerify: true})
	c.r = bufio.NewReader(c.conn)
	return c
}

// bareListener hides that its connections are sockets: they are served as where there is no event loop.
type bareListener struct{ net.Listener }

func (l bareListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return struct{ net.Conn }{conn}, err
}

// Clients come over TLS only, and waits, which read ahead under deadlines, do
// not harm their connections.
func TestClientsOverTLS(t *testing.T) {
	t.Parallel()
	for name, door := range map[string]func(net.Listener) net.Listener{
		"with an event loop": func(ln net.Listener) net.Listener { return ln },
		"without":            func(ln net.Listener) net.Listener { return bareListener{ln} },
	} {
		t.Run(name, func(t *testing.T) {
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			srv := serve(t, NewOn(door(ln), withTLS(Config{}), newFakeStore(), nil))

			c := dial(t, srv.Addr()).overTLS()
			large := strings.Repeat("0123456789", 100_000)
			c.want("+OK", "SET", "k", large)
			c.want(`"`+large+`"`, "GET", "k")
			c.want("nil-array", "BLPOP", "q", "0.01")
			c.want(`["subscribe" "c" :1]`, "SUBSCRIBE", "c")
			other := dial(t, srv.Addr()).overTLS()
			other.want(":1", "PUBLISH", "c", "m")
			if got := c.read(); got != `["message" "c" "m"]` {
				t.Errorf("the subscriber got %s", got)
			}
			other.want("+OK", "CONFIG", "SET", "maxclients", "1")
			if got := dial(t, srv.Addr()).overTLS().read(); got != "-ERR max number of clients reached" {
				t.Errorf("one too many is told %s", got)
			}
			other.want("+OK", "CONFIG", "SET", "maxclients", "10")
			other.want("+OK", "QUIT")
			other.wantClosed()

			plain := dial(t, srv.Addr())
			plain.write(frame("PING"))
			_ = plain.conn.SetReadDeadline(time.Now().Add(20 * time.Second))
			if b, err := plain.r.ReadByte(); err == nil && b == '+' {
				t.Error("a client without TLS is served")
			}
		})
	}
}

// corkedConn sends what was written when its owner begins to read.
type corkedConn struct {
	net.Conn
	held []byte
}

func (c *corkedConn) Write(b []byte) (int, error) {
	c.held = append(c.held, b...)
	return len(b), nil
}

func (c *corkedConn) Read(b []byte) (int, error) {
	if _, err := c.Conn.Write(c.held); err != nil {
		return 0, err
	}
	c.held = nil
	return c.Conn.Read(b)
}

// A library that shares one connection among many callers makes a record of each command.
func TestCommandsInRecordsOfTheirOwnWaitForTheDiskTogether(t *testing.T) {
	needEventLoop(t)
	t.Parallel()
	store := newFakeStore()
	srv := startServer(t, withTLS(Config{}), store)
	c := dial(t, srv.Addr())
	c.conn = &corkedConn{Conn: c.conn}
	c.overTLS().want("+PONG", "PING")
	awaitRest(t, srv)
	const commands = 100
	for range commands {
		c.write(frame("SET", "k", "v"))
	}
	for range commands {
		if got := c.read(); got != "+OK" {
			t.Fatal(got)
		}
	}
	store.mu.Lock()
	defer store.mu.Unlock()
	if n := len(store.proposals); n != 1 {
		t.Errorf("%d commands that came at once went to the log in %d turns", commands, n)
	}
}

// What TLS keeps of a long record counts for maxmemory-clients.
func TestTheBuffersOfTLSAreMemoryOfAClient(t *testing.T) {
	needEventLoop(t)
	t.Parallel()
	srv := startServer(t, withTLS(Config{}), newFakeStore())
	c := dial(t, srv.Addr()).overTLS()
	c.want("+OK", "SET", "k", strings.Repeat("x", 1<<20))
	awaitRest(t, srv)
	const record = 16 << 10
	s := srv.clients()[0]
	if buffers := s.memory() - connectionMemory - s.guard.room.Load(); buffers < record {
		t.Errorf("%d bytes are counted after records of %d", buffers, record)
	}
}
