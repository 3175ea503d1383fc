package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
)

// Clients who write faster than checkpoints do are slowed down, not refused, at
// whichever member.
func TestWhoWritesFasterThanCheckpointsWaits(t *testing.T) {
	g := form(t, 3, func(o *Options) {
		o.Limits.OverlayBytes, o.Limits.OverlayHard = 64<<10, 128<<10
	})
	value := string(make([]byte, 4<<10))
	var clients sync.WaitGroup
	for client := range 9 {
		m := g.members[client%3]
		clients.Go(func() {
			for i := range 50 {
				if _, err := try(t.Context(), m, "SET", fmt.Sprintf("k%d-%d", client, i), value); err != nil {
					t.Errorf("write %d of client %d: %v", i, client, err)
					return
				}
			}
		})
	}
	clients.Wait()
}

// Who has waited long enough is told that nothing was changed.
func TestWithoutRoomAWriteIsRefused(t *testing.T) {
	const room = 256 << 10
	g := form(t, 1, func(o *Options) {
		o.Limits.OverlayBytes, o.Limits.OverlayHard, o.Limits.CheckpointEvery = 1<<30, room, time.Hour
	})
	m := g.members[0]
	value := string(make([]byte, 64<<10))
	for i := 0; m.db.OverlayBytes() <= room; i++ {
		g.do(m, "SET", fmt.Sprintf("k%d", i), value)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := try(ctx, m, "SET", "k", "v"); !errors.Is(err, command.ErrBusy) {
		t.Errorf("the write ends with %v", err)
	}
	if v := get(t, m, "k"); v != "" {
		t.Errorf("it wrote %q", v)
	}
}

// As if its checkpoint took longer than the leader's.
func TestAFollowerWithMoreRowsThanALeaderMayHaveServesItsClients(t *testing.T) {
	const room = 1 << 20
	g := form(t, 3, nil)
	g.tune = func(o *Options) {
		o.Limits.OverlayBytes, o.Limits.OverlayHard, o.Limits.CheckpointEvery = 1<<30, room, time.Hour
	}
	f := g.follower()
	must(t, g.members[f].Close(t.Context()))
	g.restart(f, g.members[f].opt.Dir)
	m := g.members[f]
	value := string(make([]byte, room/32))
	for i := 0; m.db.OverlayBytes() <= room*3/2; i++ {
		g.do(m, "SET", fmt.Sprintf("k%d", i), value)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := try(ctx, m, "SET", "k", "v"); !errors.Is(err, command.ErrBusy) {
		t.Errorf("when it takes no more entries, a write ends with %v", err)
	}
}

func TestACheckpointBeginsWhenRowsFillTheirBudget(t *testing.T) {
	const budget = 64 << 10
	g := form(t, 1, func(o *Options) { o.Limits.OverlayBytes, o.Timing.Housekeep = budget, time.Hour })
	m := g.members[0]
	for range 3 {
		g.do(m, "SET", "k", string(make([]byte, budget)))
		g.wait("a checkpoint", func() bool { return m.db.OverlayBytes() < budget })
	}
}

func TestAFileWithoutRoomComesWithAdvice(t *testing.T) {
	for cause, advice := range map[syscall.Errno]string{syscall.ENOSPC: "make room", syscall.EDQUOT: "quota", syscall.EFBIG: "ulimit -f", syscall.EIO: ""} {
		for _, err := range []error{cause, fmt.Errorf("file sync error: %s", cause), fmt.Errorf("file resize error: truncate data.db: %s", cause)} { // the last two are bbolt's
			said := withRoom(t.TempDir(), err).Error()
			if strings.HasPrefix(said, "NOSPACE") != (advice != "") || !strings.Contains(said, advice) {
				t.Errorf("of %q it says %q", err, said)
			}
		}
	}
	for cause, advice := range map[error]string{storage.ErrOutgrown: "start this node again", storage.ErrUnmapped: "ulimit -v"} {
		if said := withRoom(t.TempDir(), fmt.Errorf("data.db: %w", cause)).Error(); !strings.HasPrefix(said, "NOSPACE") || !strings.Contains(said, advice) {
			t.Errorf("of %q it says %q", cause, said)
		}
	}
	if other := fmt.Errorf("the table is damaged, and no copy can be made: %s", syscall.ENOSPC); withRoom(t.TempDir(), other) != other {
		t.Error("an error that only mentions a full disk is taken for one")
	}
}
