package node

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// neighboursAge is how long a count of those that answer is good for.
	neighboursAge = 2 * time.Second
	// neighboursTimeout is how long they may take to answer: one whose machine is
	// gone says nothing at all.
	neighboursTimeout = 300 * time.Millisecond
)

// neighbours is how many other members answered when they were asked last.
type neighbours struct {
	mu    sync.Mutex // held while they are asked
	at    time.Time
	count int
}

// Neighbours counts the other members that answer and keep up. They are asked, unless that
// was done in the last seconds.
func (n *Node) Neighbours() int {
	a := &n.neighbours
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.at) < neighboursAge {
		return a.count
	}
	ctx, cancel := context.WithTimeout(n.ctx, neighboursTimeout)
	defer cancel()
	var others []raft.ServerID
	for _, id := range n.others() {
		others = append(others, raft.ServerID(id))
	}
	a.count = 0
	for _, alive := range n.answering(ctx, others) {
		if alive {
			a.count++
		}
	}
	a.at = time.Now()
	return a.count
}
