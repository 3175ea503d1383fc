// Package ports gives tests ports for a node that listens on them anew, after it was formed or
// stopped. It knows nothing of what is tested.
//
// Port 0 will not do for that: some connection may get the same port meanwhile. These are below
// those that the system gives out. Nor is it enough that nothing listens on them, since another test's node
// may be stopped just now. So a test holds the UDP port of the same number until it ends, which
// the tests of all processes on the machine can see.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// Free gives an address on loopback that is the test's until it ends.
func Free(t testing.TB) string {
	t.Helper()
	return loopback(pool{first: 30_000, blocks: 2700, size: 1}.take(t))
}

// Hundred gives a multiple of 100. The hundred ports from there are the test's until it ends.
func Hundred(t testing.TB) int {
	t.Helper()
	return pool{first: 12_000, blocks: 180, size: 100}.take(t)
}

// pool is blocks of ports, one behind the other.
type pool struct{ first, blocks, size int }

// take gives the first port of a block.
func (p pool) take(t testing.TB) int {
	t.Helper()
	for _, block := range rand.Perm(p.blocks) {
		base := p.first + block*p.size
		claim, err := net.ListenPacket("udp", loopback(base))
		if err != nil {
			continue
		}
		if unused(base, p.size) {
			t.Cleanup(func() { claim.Close() })
			return base
		}
		claim.Close()
	}
	t.Fatalf("no port is free from %d to %d", p.first, p.first+p.blocks*p.size-1)
	return 0
}

// unused says whether nothing listens on n ports from base.
func unused(base, n int) bool {
	for port := base; port < base+n; port++ {
		if ln, err := net.Listen("tcp", loopback(port)); err != nil || ln.Close() != nil {
			return false
		}
	}
	return true
}

func loopback(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
