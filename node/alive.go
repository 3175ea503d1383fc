package node

import (
	"context"
	"fmt"
	"time"

	"github.com/parlorchat/parlor/storage"
)

const (
	pulseEvery = 2 * time.Second
	pulseLimit = 10 * time.Second
)

// goRound passes everything that a stuck process would stop: raft's own loop, which answers whether this member
// leads, and the state's lock. What they say does not matter.
func (n *Node) goRound() {
	_ = n.await(n.raft.VerifyLeader())
	_ = n.db.View(func(storage.Reader, storage.State) error { return nil })
}

// beating goes round again and again until ctx ends. A round also waits while raft's loop takes the state of another
// member or of a backup, and for an entry that takes long. That may be an hour, and a restart would only begin it again.
func (n *Node) beating(ctx context.Context, round func()) {
	every := time.NewTicker(pulseEvery)
	defer every.Stop()
	var done chan struct{} // nil: no round is under way
	for moves := true; ; {
		if moves {
			n.pulse.Store(time.Now().UnixNano())
		}
		select {
		case <-done:
			done, moves = nil, true
		case <-every.C:
			moves = n.gotOn.Swap(false) || n.snapshots.coming()
			if done == nil {
				ended := make(chan struct{})
				go func() { round(); close(ended) }()
				done = ended
			}
		case <-ctx.Done():
			return
		}
	}
}

// Alive says what is stuck inside this process; nil: nothing. A member
// without a majority is alive.
func (n *Node) Alive() error {
	last := n.pulse.Load()
	if last == 0 {
		return nil // it begins
	}
	if since := time.Since(time.Unix(0, last)); since > pulseLimit {
		return fmt.Errorf("this member has not moved for %v", since.Round(time.Second))
	}
	return nil
}
