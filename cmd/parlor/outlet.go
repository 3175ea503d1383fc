package main

import (
	"bytes"
	"io"
	"sync"
	"time"
)

const (
	// outletPatience is how long a line is waited for.
	outletPatience = 250 * time.Millisecond
	// outletBytes is how much may wait for a reader who takes nothing.
	outletBytes = 1 << 20
)

// outlet is standard output or error of a node, which must not depend on who reads them: a
// collector of logs that hangs does so for all nodes at once, and raft says something before each vote.
// While the reader keeps up, a line is written when Write returns, so the last one before an exit
// is there. While he does not, lines wait in memory, and those that do not fit are lost.
type outlet struct {
	to       io.Writer
	patience time.Duration
	tell     func(lost int) // is called when the reader has all that waited; may write

	mu       sync.Mutex
	lines    [][]byte
	bytes    int
	lost     int           // lines, since the start
	told     int           // of them
	released chan struct{} // closed when nothing waits any more, or for too long; nil: nobody writes
}

func newOutlet(to io.Writer, tell func(lost int)) *outlet {
	return &outlet{to: to, patience: outletPatience, tell: tell}
}

// Write takes whole lines, and never fails.
func (o *outlet) Write(p []byte) (int, error) {
	o.mu.Lock()
	if o.bytes < outletBytes {
		o.lines, o.bytes = append(o.lines, bytes.Clone(p)), o.bytes+len(p)
	} else {
		o.lost++
	}
	released := o.released
	if released == nil {
		released = make(chan struct{})
		o.released = released
		go o.drain(sync.OnceFunc(func() { close(released) }))
	}
	o.mu.Unlock()
	<-released
	return len(p), nil
}

// drain writes until nothing waits. Patience counts from here: a process that is short of
// processors has no slow reader.
func (o *outlet) drain(release func()) {
	defer release()
	defer time.AfterFunc(o.patience, release).Stop()
	o.mu.Lock()
	defer o.mu.Unlock()
	var err error
	for len(o.lines) > 0 {
		line := o.lines[0]
		o.lines[0], o.lines, o.bytes = nil, o.lines[1:], o.bytes-len(line)
		o.mu.Unlock()
		_, err = o.to.Write(line)
		o.mu.Lock()
		if err != nil {
			o.lost++
		}
	}
	if err == nil && o.lost > o.told {
		go o.tell(o.lost - o.told)
		o.told = o.lost
	}
	o.released = nil
}

// lostLines is how many have been lost so far.
func (o *outlet) lostLines() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lost
}
