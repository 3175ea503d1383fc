package eventloop

import (
	"syscall"
	"time"
)

const (
	// standInLook is how often a stand-in asks whether it is needed.
	standInLook = 250 * time.Millisecond
	// standInWait is for how many milliseconds it waits for sockets before it asks whether it still is.
	standInWait = 50
)

// standIn takes what happens to the connections while Hooks.HeldUp says so, beside the loop,
// and has each served on a goroutine: then only those wait who have to. It returns when the loop has ended.
func (l *loop) standIn() {
	defer close(l.relieved)
	every := time.NewTicker(standInLook)
	defer every.Stop()
	events := make([]syscall.EpollEvent, ringSize)
	for {
		select {
		case <-every.C:
		case <-l.ended:
			return
		}
		for l.group.hooks.HeldUp() {
			owned, rung := l.take(events[:block(l.epoll, events, standInWait)], nil)
			for _, c := range owned {
				go c.ready(-1)
			}
			if rung {
				return
			}
		}
	}
}
