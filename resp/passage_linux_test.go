package resp

import (
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// serversEnd gives the descriptor by which the server has a client's connection.
func serversEnd(t *testing.T, c *testClient) int {
	t.Helper()
	port := func(addr unix.Sockaddr, _ error) int {
		if in, ok := addr.(*unix.SockaddrInet4); ok {
			return in.Port
		}
		return 0
	}
	open, _ := os.ReadDir("/proc/self/fd")
	for _, e := range open {
		fd, _ := strconv.Atoi(e.Name())
		if port(unix.Getpeername(fd)) == c.conn.LocalAddr().(*net.TCPAddr).Port && port(unix.Getsockname(fd)) == c.conn.RemoteAddr().(*net.TCPAddr).Port {
			return fd
		}
	}
	t.Fatal("the server has no such connection")
	return 0
}

// With 64 KB a round trip, a value of 5 MB takes thirteen times as long over a line of 30 ms.
func TestWhoWasHeldBackHasHisWholeLineAgain(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	store.leaderless.Store(true)
	srv := startServer(t, Config{LongBytes: 1, RequestTimeout: time.Minute}, store)
	neverLook(srv)
	set := frame("SET", "k", strings.Repeat("v", 200_000))
	dial(t, srv.Addr()).offer(set)
	awaitTaken(t, srv, 200_000)
	c := dial(t, srv.Addr())
	c.want("+PONG", "PING")
	end := serversEnd(t, c)
	option := func(name int) int {
		value, _ := unix.GetsockoptInt(end, unix.SOL_SOCKET, name) // 0 where the kernel has no such
		return value
	}
	if err := unix.SetsockoptInt(end, unix.SOL_SOCKET, unix.SO_RCVBUF, 3*heldBackBuffer); err != nil { // as on a long line
		t.Fatal(err)
	}
	before := option(unix.SO_RCVBUF)
	c.offer(set)
	awaitHeldBack(t, srv, 1)
	if takes := option(unix.SO_RCVBUF); takes > 2*heldBackBuffer {
		t.Errorf("the system takes %d bytes from him while he waits", takes)
	}

	store.leaderless.Store(false)
	if got := c.read(); got != "+OK" {
		t.Fatal(got)
	}
	c.want("+PONG", "PING")
	if takes, fixed := option(unix.SO_RCVBUF), option(unix.SO_BUF_LOCK) != 0; takes < before || fixed {
		t.Errorf("nobody waits, and the system takes %d bytes from him, of %d before; for good: %v", takes, before, fixed)
	}
}
