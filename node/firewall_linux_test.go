package node

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/link"
	"golang.org/x/sys/unix"
)

// A firewall has forgotten the connections to the leader, and lets new ones through. His heartbeats come as ever.
func TestAFollowerWhoseWritesAreDroppedOnTheWayConnectsAnew(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	leader, follower := g.members[g.leader()], g.members[g.follower()]
	g.do(follower, "INCR", "n")
	dropWhatArrives(t, netip.MustParseAddrPort(leader.Cluster()))
	if n := g.do(follower, "INCR", "n").Int; n != 2 {
		t.Errorf("the second increment is answered %d", n)
	}
}

// The same, but it is a call that comes upon it: who asks is told so, long before his time is over, and the next one gets through.
func TestACallThatIsDroppedOnTheWayFails(t *testing.T) {
	t.Parallel()
	g := form(t, 2, nil)
	asked, asks := g.members[g.leader()], g.members[g.follower()]
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn, err := asks.calls.connect(ctx, asked.NodeID(), asked.Cluster())
	must(t, err)
	_, err = conn.ask(ctx, callState, nil)
	must(t, err)
	dropWhatArrives(t, netip.MustParseAddrPort(asked.Cluster()))
	if _, err := conn.ask(ctx, callState, nil); !errors.Is(err, link.ErrLost) {
		t.Errorf("the call ends with %v", err)
	}
	must(t, asks.calls.call(ctx, asked.NodeID(), callState, nil, &struct{}{}))
}

// dropWhatArrives makes the connections that this process has accepted at an address deaf.
func dropWhatArrives(t *testing.T, at netip.AddrPort) {
	t.Helper()
	accepted := func(fd int) bool {
		local, _ := unix.Getsockname(fd)
		_, unconnected := unix.Getpeername(fd)
		in, ok := local.(*unix.SockaddrInet4)
		return ok && unconnected == nil && netip.AddrPortFrom(netip.AddrFrom4(in.Addr), uint16(in.Port)) == at
	}
	open, err := os.ReadDir("/proc/self/fd")
	must(t, err)
	deaf := 0
	for _, e := range open {
		fd, _ := strconv.Atoi(e.Name())
		if !accepted(fd) {
			continue
		}
		own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0) // the number may be another test's by now
		if err != nil {
			continue
		}
		if accepted(own) {
			nothing := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
			must(t, unix.SetsockoptSockFprog(own, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &nothing}))
			deaf++
		}
		must(t, unix.Close(own))
	}
	if deaf == 0 {
		t.Fatalf("nobody is connected to %s", at)
	}
}
