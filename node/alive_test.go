package node

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A watchdog would restart it, and then it would be sent all of the snapshot
// again.
func TestAMemberThatTakesASnapshotIsAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var coming atomic.Bool
		n := new(Node)
		n.snapshots.coming = coming.Load
		coming.Store(true)
		go n.beating(ctx, func() error { // raft's loop answers nobody
			<-ctx.Done()
			return raft.ErrRaftShutdown // as await does
		})
		time.Sleep(time.Hour)
		if err := n.Alive(); err != nil {
			t.Errorf("while a snapshot comes: %v", err)
		}
		coming.Store(false)
		time.Sleep(pulseLimit + pulseEvery)
		if n.Alive() == nil {
			t.Error("it is alive although raft is stuck")
		}
		cancel()
	})
}
