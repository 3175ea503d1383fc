//go:build !linux

package server

import "net"

// boundUnread and boundUnsent do nothing: how much is kept for a client is up to the system.
func boundUnread(ln net.Listener, _ int) net.Listener { return ln }
func boundUnsent(ln net.Listener, _ int) net.Listener { return ln }
