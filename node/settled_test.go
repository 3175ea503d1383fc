package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// While a write waits for a disk, members go on reading, but their settled time does not pass that of the write.
func TestTimeIsSettledOnlyBehindWhatIsUnderWay(t *testing.T) {
	t.Parallel()
	g, diskOf := formWithDisks(t, nil)
	leader := g.members[g.leader()]
	g.inStep(leader)
	release := diskOf(leader).hold(t)
	g.writeElsewhere(leader, "SET", "k", "renewed")
	for _, m := range g.members {
		must(t, m.ReadIndex(t.Context()))
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		if err := m.SettleTime(ctx); !errors.Is(err, command.ErrUnconfirmed) {
			t.Errorf("beside a write that waits: %v", err)
		}
		cancel()
	}

	release()
	for _, m := range g.members {
		asked := leader.clock.now()
		must(t, m.SettleTime(t.Context()))
		if got := get(t, m, "k"); got != "renewed" {
			t.Errorf("the time is settled, and the key is %q", got)
		}
		must(t, m.Walk(func(tx *keyspace.Tx) error {
			if tx.PresumeNothing(); tx.Now() < asked {
				t.Errorf("the settled time is %d ms before it was asked for", asked-tx.Now())
			}
			return nil
		}))
	}
}
