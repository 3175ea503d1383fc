package resp

import (
	"sync/atomic"
	"time"
)

// Single writes pass through a node in a chain, of which each link waits for the one before. Of pipelines there is
// enough under way that reading, carrying out and answering could run side by side. Who owns the process may want
// to run it otherwise then (Config.Pipelining).

const (
	pipeliningSpan = 100 * time.Millisecond
	// pipeliningLead is how many more writes of a span must have come in pipelines than otherwise.
	pipeliningLead = 1000
	// pipeliningStays is after how many spans without that it is over: each change may cost who is told.
	pipeliningStays = 10
)

// pipelining knows whether writes come mostly in pipelines, and many of them.
type pipelining struct{ lead atomic.Int64 }

// note is told of the writes that a connection has proposed at once. Any goroutine may call it.
func (p *pipelining) note(writes int) {
	if writes < bulkCommands {
		writes = -writes
	}
	p.lead.Add(int64(writes))
}

// watch tells of each change, until stop is closed.
func (p *pipelining) watch(stop <-chan struct{}, tell func(on bool)) {
	every := time.NewTicker(pipeliningSpan)
	defer every.Stop()
	for left := 0; ; { // spans until it is over
		select {
		case <-every.C:
		case <-stop:
			return
		}
		was := left > 0
		if left = max(left-1, 0); p.lead.Swap(0) >= pipeliningLead {
			left = pipeliningStays
		}
		if is := left > 0; is != was {
			tell(is)
		}
	}
}
