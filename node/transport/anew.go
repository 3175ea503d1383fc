package transport

import (
	"errors"
	"io"
	"syscall"

	"github.com/parlorchat/parlor/node/link"
)

// raft keeps some connections to each member for its next requests. Those to a
// process that has ended are dead, which shows only when they are used: a
// request fails although whoever runs there now would answer. With requests for
// votes that was an election lost, and clients waited a second or two for the next
// one, shortly after nodes had been restarted. So what may come twice is sent
// again, over another connection.

// keptConnections is how many raft keeps to a member at most.
const keptConnections = 4

// anew sends a request until it fails for another reason than a connection that
// had ended, or all that were kept are used up.
func anew(send func() error) error {
	err := send()
	for range keptConnections {
		if !brokeOff(err) {
			break
		}
		err = send()
	}
	return err
}

// brokeOff says whether a request failed because its connection has ended.
func brokeOff(err error) bool {
	var wrapped interface{ Cause() error } // raft's codec does not unwrap
	if errors.As(err, &wrapped) {
		err = wrapped.Cause()
	}
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE) || errors.Is(err, link.ErrLost)
}
