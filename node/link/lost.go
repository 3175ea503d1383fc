package link

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"
)

// A firewall that was restarted drops what belongs to connections it does not know any more, and lets new ones
// through. Nobody is told, and requests would wait for as long as they may take. So the system is asked whether what
// was sent is acknowledged. What has cut off one connection to a member has cut off all that were there: they are given
// up together, rather than each found out by a request that waits.

// lostLook is the time between two looks at a connection.
const lostLook = 250 * time.Millisecond

// ErrLost ends the use of a connection on which nothing gets through.
var ErrLost = errors.New("nothing gets through to the other machine")

// line is shared by the connections that were made to an address since one was last lost.
type line struct {
	lost context.Context
	lose context.CancelFunc
}

// lines are those of the present, by address.
type lines struct {
	mu sync.Mutex
	by map[string]line
}

func (ls *lines) to(addr string) line {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	l, known := ls.by[addr]
	if known && l.lost.Err() == nil {
		return l
	}
	if ls.by == nil {
		ls.by = map[string]line{}
	}
	l.lost, l.lose = context.WithCancel(context.Background())
	ls.by[addr] = l
	return l
}

// Lose says that nothing gets through the connection. That ends the lifespans of all that there are to its address.
func (l Lifespan) Lose() { l.line.lose() }

// Lost says whether that was said of one of them.
func (l Lifespan) Lost() bool { return l.line.lost.Err() != nil }

// Blame gives ErrLost for the error of a connection that was reset, and any other as it is.
func (l Lifespan) Blame(err error) error {
	if errors.Is(err, net.ErrClosed) && l.Lost() {
		return ErrLost
	}
	return err
}

// ResetOnLoss watches a connection until stop is called. One whose packets have gone unacknowledged for a second
// and a half is Lost; only Linux tells that. It is then closed at once, so that what waits in it does not arrive later;
// unless spare, which may be nil, says that too much would have to be sent again.
func (l Lifespan) ResetOnLoss(conn net.Conn, spare func() bool) (stop func()) {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		if !l.awaitLoss(ctx, conn) || spare != nil && spare() {
			return
		}
		if tcp, ok := conn.(*net.TCPConn); ok {
			_ = tcp.SetLinger(0) // else it is closed the usual way
		}
		_ = conn.Close()
	}()
	return stop
}

// awaitLoss gives false if ctx ends first.
func (l Lifespan) awaitLoss(ctx context.Context, conn net.Conn) bool {
	every := time.NewTicker(lostLook)
	defer every.Stop()
	for {
		select {
		case <-every.C:
			if unanswered(conn) {
				l.Lose()
			}
		case <-l.line.lost.Done():
			return true
		case <-ctx.Done():
			return false
		}
	}
}
