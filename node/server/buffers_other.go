//go:build !linux

package server

import "net"

// boundUnsent does nothing: how much is kept for a client who does not read is up to the system.
func boundUnsent(*net.TCPConn, int) error { return nil }
