package crowd

import (
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// eager is a connection on which something has always come.
type eager struct{ net.Conn }

func (eager) Read(b []byte) (int, error) { return len(b), nil }

func newPacer(t *testing.T) *Pacer {
	p, err := NewPacer()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.Close() })
	return p
}

// Thousands of clients always have something to be done. A member who gets a byte is woken before more than
// a few rounds of them are served. That it helps real nodes is shown by TestStrangers in cmd/parlor.
func TestAMemberIsHeardBeforeTheCrowdIsServed(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the poller watches no pipes")
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that only the order counts, and no clock
	p := newPacer(t)
	member, peer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	defer peer.Close()
	const clients = 5000
	var served, servedThen atomic.Int64
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			for servedThen.Load() == 0 {
				_, _ = p.Pace(eager{}).Read([]byte{0})
				if served.Add(1) == 2*clients {
					_, _ = peer.Write([]byte{0})
				}
				runtime.Gosched()
			}
		})
	}
	_, _ = member.Read([]byte{0})
	servedThen.Store(served.Load())
	all.Wait()
	if n := servedThen.Load() - 2*clients; n > 3*pollerBatch {
		t.Errorf("%d clients were served while the member had something to read", n)
	}
}

func TestConnectionsGoOnWhenThePacerIsClosed(t *testing.T) {
	p := newPacer(t)
	_ = p.Close()
	for range 2 * pollerBatch {
		if n, err := p.Pace(eager{}).Read([]byte{0}); n != 1 || err != nil {
			t.Fatal(n, err)
		}
	}
}

func TestAConnectionPassesOnceInAStint(t *testing.T) {
	p := newPacer(t)
	conn := p.Pace(eager{}).(*pacedConn)
	for passed, tickets := range map[time.Duration]int{-Stint: 1, time.Hour: 0} {
		conn.passed = time.Now().Add(passed)
		before := len(p.turnstile.tickets)
		if _, _ = conn.Read([]byte{0}); before-len(p.turnstile.tickets) != tickets {
			t.Errorf("having passed %v from now it takes %d tickets", passed, before-len(p.turnstile.tickets))
		}
	}
}
