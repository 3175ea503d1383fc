package link

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// boundSilence has a connection fail when the other machine has not acknowledged
// for a time what was sent to it. Linux itself goes on trying for a quarter of an
// hour.
func boundSilence(conn net.Conn, limit time.Duration) error {
	return control(conn, func(fd int) error {
		return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
}

// control calls do with the descriptor of a connection, if it has one.
func control(conn net.Conn, do func(fd int) error) error {
	c, ok := conn.(syscall.Conn)
	if !ok {
		return nil // no socket: there is no other machine
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	if err := raw.Control(func(fd uintptr) { failed = do(int(fd)) }); err != nil {
		return err
	}
	return failed
}

// unanswered says whether what was last sent has been repeated three times, which takes 1.4 s on a local network,
// without any word from the other machine. One whose program does not read says so, and is not meant. Tries that
// this machine itself refuses, by its firewall or for want of a route, are counted as probes.
func unanswered(conn net.Conn) bool {
	const repeats, silentMS = 3, 1000
	var info *unix.TCPInfo
	err := control(conn, func(fd int) (err error) {
		info, err = unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		return err
	})
	return err == nil && info != nil && max(info.Retransmits, info.Probes) >= repeats && info.Last_ack_recv >= silentMS
}
