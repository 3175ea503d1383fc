package server

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// boundUnread tells the listener: a socket that is told afterwards has promised more, and drops what the client sends on that promise.
func boundUnread(ln net.Listener, bytes int) net.Listener {
	setOption(ln, unix.SOL_SOCKET, unix.SO_RCVBUF, bytes)
	return ln
}

// boundUnsent tells each socket by itself: they do not inherit that from a listener that speaks Multipath TCP too, as Go's do.
func boundUnsent(ln net.Listener, bytes int) net.Listener { return unsentListener{ln, bytes} }

type unsentListener struct {
	net.Listener
	bytes int
}

func (l unsentListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	setOption(conn, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, l.bytes)
	return conn, err
}

// setOption does what it can: where a sandbox does not know the option, clients are served all the same.
func setOption(socket any, level, name, value int) {
	if s, ok := socket.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), level, name, value) })
		}
	}
}
