package link

import (
	"errors"
	"math"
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

// This machine's own firewall drops the packets, or their route is gone: they count as never sent, and so not as repeated.
// A member that only does not read is not meant, though nothing is sent to him either.
func TestAConnectionWhosePacketsDoNotLeaveIsUnanswered(t *testing.T) {
	t.Parallel()
	ln, err := Listen("127.0.0.1:0")
	must(t, err)
	defer ln.Close() // nobody accepts, and nobody reads
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", ln.Addr().String())
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	unread, barred := dial(), dial()
	must(t, unread.SetDeadline(time.Now().Add(time.Second)))
	for err == nil {
		_, err = unread.Write(make([]byte, 1<<20))
	}
	const noSuchInterface = math.MaxInt32
	if err := control(barred, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, noSuchInterface)
	}); err != nil {
		t.Skip("a socket cannot be bound to an interface here: ", err)
	}
	_, err = barred.Write([]byte("."))
	must(t, err)
	for end := time.Now().Add(time.Minute); !unanswered(barred); time.Sleep(10 * time.Millisecond) {
		if unanswered(unread) {
			t.Fatal("who does not read is taken for lost")
		}
		if time.Now().After(end) {
			t.Fatal("nothing is noticed")
		}
	}
}
