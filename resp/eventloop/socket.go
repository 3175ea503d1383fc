package eventloop

import "net"

// Socket is a connection of a loop: a Conn, or TLS on one. Its methods are described at Conn.
//
// Where a write has not taken all of its bytes, the next one must begin with the others, all of them.
type Socket interface {
	net.Conn
	Serve(ready func(loop int))
	Rest() bool
	Resting() bool
	Pending() bool
	Wake()
	TryRead(b []byte) (int, error)
	TryWrite(b []byte) int
	AwaitHangup() error
	// Memory is how many bytes it keeps in buffers of its own. Any goroutine may ask.
	Memory() int

	plain() *Conn
	// outgoing gives what has to be written to the plain connection next for b; went
	// is told how much of that was, and says how much of b has gone thereby.
	outgoing(b []byte) []byte
	went(n int) int
}

// SecureSocket is a Socket that speaks TLS.
type SecureSocket interface {
	Socket
	// Handshake waits as Read does. It must have succeeded before anything is read or written.
	Handshake() error
}

// Session is TLS as package crypto/tls speaks it.
type Session interface {
	net.Conn
	Handshake() error
	CloseWrite() error
}

// Post is something to be written to a socket.
type Post struct {
	Socket Socket
	Data   []byte
	Sent   int // how much of it the socket has taken
}
