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

// WatchLoss is for a connection that gets no answers, by which its sender could tell long before lostTimeout that it is
// lost, and that costs little to make anew. Within some two seconds of its loss it cancels ctx with ErrLost and resets the
// connection, so that what waits in it does not arrive later. It returns then, or when ctx ends.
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
