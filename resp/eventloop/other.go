//go:build !linux

package eventloop

import (
	"errors"
	"net"
)

// Group is what there is none of here.
type Group struct{}

// New fails.
func New(int, Hooks) (*Group, error) { return nil, errors.ErrUnsupported }

// Take fails.
func (*Group) Take(*net.TCPConn) (*Conn, error) { return nil, errors.ErrUnsupported }

// Close does nothing.
func (*Group) Close() {}

// Write is never called with any.
func Write([]Post) {}

// Conn is what there is none of here.
type Conn struct{ Socket }

// Secure is never called.
func (*Conn) Secure(func(net.Conn) Session) SecureSocket { return nil }
