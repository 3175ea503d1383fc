package link

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"
)

// lostLook is the time between two looks at a connection.
const lostLook = 500 * time.Millisecond

// ErrLost ends the use of a connection on which nothing gets through.
var ErrLost = errors.New("the other machine does not acknowledge what it is sent")

// WatchLoss is for a connection that carries no answers and costs little to make anew: nothing else would end it before
// lostTimeout. When its packets have gone unacknowledged for some two seconds, it cancels ctx with ErrLost and resets
// the connection, so that what waits in it does not arrive later. It returns then, or when ctx ends.
func WatchLoss(ctx context.Context, conn *tls.Conn, cancel context.CancelCauseFunc) {
	tcp, ok := conn.NetConn().(*net.TCPConn)
	if !ok {
		return
	}
	every := time.NewTicker(lostLook)
	defer every.Stop()
	for !unanswered(tcp) {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
	}
	_ = tcp.SetLinger(0) // else it is closed the usual way
	cancel(ErrLost)
	_ = tcp.Close()
}
