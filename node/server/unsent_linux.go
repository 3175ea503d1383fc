package server

import (
	"net"

	"golang.org/x/sys/unix"
)

// mostUnsent is how many bytes the system may keep for a client beyond those that are on their way to it. Left to
// itself Linux takes up to 4 MB for each who does not read: memory that counts against a container's limit, and that
// no limit of ours sees. What is on its way is not bounded by this, so a long and fast line stays full.
const mostUnsent = 128 << 10

// boundUnsent has the connections of a listener keep to mostUnsent.
func boundUnsent(ln net.Listener) net.Listener { return unsentListener{ln} }

// unsentListener tells each socket by itself: they inherit nothing from a listener that speaks Multipath TCP too, as Go's do.
type unsentListener struct{ net.Listener }

func (l unsentListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			// Where a sandbox does not know the option, the client is served all the same.
			_ = raw.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, mostUnsent)
			})
		}
	}
	return conn, err
}
