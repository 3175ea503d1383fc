//go:build !linux

package link

import (
	"net"
	"time"
)

// boundSilence does nothing: how long a connection is tried on which nothing gets
// through is up to the system.
func boundSilence(net.Conn, time.Duration) error { return nil }

// unanswered is not known.
func unanswered(net.Conn) bool { return false }
