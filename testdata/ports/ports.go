// Package ports gives tests addresses for a node that listens on them anew, after it was formed or
// stopped. It knows nothing of what is tested.
//
// Port 0 will not do for that: some connection may get the same port meanwhile. These are below
// those that the system gives out, and above those of the tests of cmd/parlor.
package ports

import (
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
)

// Range is ports for the tests of one package: packages are tested side by side.
type Range struct {
	first, count uint32
	round        atomic.Uint32 // makes those who ask get different ports
}

// The packages' ranges.
var (
	Web  = &Range{first: 30_200, count: 800}
	Node = &Range{first: 31_000, count: 1700}
)

// Free gives an address on loopback on which nothing listens.
func (r *Range) Free(t testing.TB) string {
	t.Helper()
	for range r.count {
		addr := fmt.Sprintf("127.0.0.1:%d", r.first+(uint32(os.Getpid())*97+r.round.Add(1))%r.count)
		if ln, err := net.Listen("tcp", addr); err == nil && ln.Close() == nil {
			return addr
		}
	}
	t.Fatal("no port is free")
	return ""
}
