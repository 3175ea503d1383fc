package server

import "net"

// buffers is how many bytes the system may keep for a connection. Left to itself Linux takes up to 4 MB for each client who
// does not read, and as much from one who is not read: memory that counts against a container's limit, and that no limit of ours sees.
type buffers struct {
	unsent int // beyond those that are on their way, so a long and fast line stays full
	unread int // which is what a client can send in a round trip; 0: any
}

// forRedis leaves what is unread to the RESP server, which knows whom it holds back.
func forRedis() buffers { return buffers{unsent: 128 << 10} }

// forBrowsers is tight, for anybody may come, and nearly all that they say and hear is short.
func forBrowsers() buffers { return buffers{unsent: 16 << 10, unread: 16 << 10} }

// boundedDoor is a listener whose connections keep to some buffers.
type boundedDoor struct {
	net.Listener
	buffers buffers
}

// Accept tells each socket by itself: they inherit little from a listener that speaks Multipath TCP too, as Go's do.
func (d boundedDoor) Accept() (net.Conn, error) {
	conn, err := d.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		// Where a sandbox does not know an option, the client is served all the same.
		_ = boundUnsent(tcp, d.buffers.unsent)
		if d.buffers.unread > 0 {
			_ = tcp.SetReadBuffer(d.buffers.unread)
		}
	}
	return conn, err
}
