package node

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parlorchat/parlor/raftfsm"
)

// blocked is a member whose round never ends, as long as the test runs.
func blocked(t *testing.T, coming func() bool) *Node {
	n := new(Node)
	n.snapshots.coming = coming
	go n.beating(t.Context(), func() { <-t.Context().Done() })
	return n
}

// aliveFor fails if a watchdog, which may look at any time, would restart the member.
func aliveFor(t *testing.T, n *Node, d time.Duration, while string) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		if err := n.Alive(); err != nil {
			t.Fatalf("while %s: %v", while, err)
		}
	}
}

func soonStuck(t *testing.T, n *Node) {
	t.Helper()
	time.Sleep(pulseLimit + 2*pulseEvery)
	if n.Alive() == nil {
		t.Error("it is alive although nothing moves")
	}
}

func TestAnIdleMemberIsAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := new(Node)
		n.snapshots.coming = func() bool { return false }
		go n.beating(t.Context(), func() {})
		aliveFor(t, n, time.Minute, "nothing is to be done")
	})
}

// A watchdog would restart it, and then it would be sent all of the snapshot
// again.
func TestAMemberThatTakesASnapshotIsAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var coming atomic.Bool
		coming.Store(true)
		n := blocked(t, coming.Load)
		aliveFor(t, n, time.Hour, "a snapshot comes")
		coming.Store(false)
		soonStuck(t, n)
	})
}

// All members would be restarted, and begin the entry again.
func TestAMemberThatGetsOnWithALongEntryIsAlive(t *testing.T) {
	for how, next := range map[string]func(p *progress){
		"it comes to other rows": func(p *progress) { p.step = &raftfsm.Step{Index: 7} },
		"the disk answers":       func(p *progress) { p.diskWaits++ },
		"short entries are done": func(p *progress) { p.applied, p.step = p.applied+1, nil },
	} {
		synctest.Test(t, func(t *testing.T) {
			n := blocked(t, func() bool { return false })
			n.log = slog.New(slog.DiscardHandler)
			var hangs atomic.Bool
			p := progress{step: &raftfsm.Step{Index: 7}}
			go n.followingEntries(t.Context(), func() progress {
				if !hangs.Load() {
					next(&p)
				}
				return p
			})
			aliveFor(t, n, time.Hour, how)
			hangs.Store(true)
			soonStuck(t, n)
		})
	}
}

func TestTheLogTellsOfALongEntry(t *testing.T) {
	for key, shown := range map[string]string{"ids": "key=ids ", "secret:password": `key="" `} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			n := &Node{log: slog.New(slog.NewTextHandler(&log, nil))}
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			began := time.Now()
			n.followingEntries(ctx, func() progress {
				switch since := time.Since(began); {
				case since < 4*time.Second: // is not worth a line
					return progress{step: &raftfsm.Step{Index: 6, Command: "COPY"}}
				case since < time.Minute:
					return progress{applied: 6, step: &raftfsm.Step{Index: 7, Command: "SORT", Key: key}}
				}
				return progress{applied: 7}
			})
			lines := strings.Split(strings.TrimSpace(log.String()), "\n")
			want := []string{"index=7 for=5s command=SORT " + shown + "gets_on=true", "index=7 for=35s", `is done" index=7 took=56s`}
			for i := range max(len(lines), len(want)) {
				if i >= len(lines) || i >= len(want) || !strings.Contains(lines[i], want[i]) {
					t.Fatalf("the log is\n%s", &log)
				}
			}
		})
	}
}
