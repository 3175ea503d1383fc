package link

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// What is sent to somebody who takes nothing must fail, and not wait for a quarter
// of an hour.
func TestAConnectionOnWhichNothingGetsThroughEnds(t *testing.T) {
	t.Parallel()
	ln, err := Listen("127.0.0.1:0")
	must(t, err)
	defer ln.Close() // nobody accepts, and nobody reads
	conn, err := net.Dial("tcp", ln.Addr().String())
	must(t, err)
	defer conn.Close()
	must(t, boundSilence(conn, 10*time.Millisecond))
	must(t, conn.SetDeadline(time.Now().Add(time.Minute))) // without the bound, this ends the test
	for err == nil {
		_, err = conn.Write(make([]byte, 1<<20))
	}
	if !errors.Is(err, syscall.ETIMEDOUT) {
		t.Fatalf("it ended otherwise: %v", err)
	}
}

// A firewall that was restarted lets new connections through, and drops what
// belongs to those that it does not know any more. So each between members has to end.
func TestConnectionsBetweenMembersAreGivenUpWhenNothingGetsThrough(t *testing.T) {
	members := guards(t, "one", "two")
	conn, _, err := Dial(t.Context(), members[1], ProtoRaft, "one", serve(t, members[0]))
	must(t, err)
	defer conn.Close()
	bound := 0
	raw, err := conn.NetConn().(*net.TCPConn).SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { bound, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) }))
	must(t, err)
	if got := time.Duration(bound) * time.Millisecond; got != lostTimeout {
		t.Errorf("a silent machine is given %v", got)
	}
}
