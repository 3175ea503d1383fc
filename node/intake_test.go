package node

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

const (
	slowHard  = 256 << 10
	slowValue = 16 << 10
)

// formWithASlowOne gives a group of three, and its member whose checkpoints come only when the test says so.
func formWithASlowOne(t *testing.T) (g *group, slow *Node) {
	g = form(t, 3, func(o *Options) {
		o.Limits.LogEntries = 2 * 64 // so a request has 64 entries at most
		if filepath.Base(o.Dir) == "m2" {
			o.Limits.OverlayBytes, o.Limits.OverlayHard, o.Limits.CheckpointEvery = 1<<30, slowHard, time.Hour
			o.Timing.Heartbeat, o.Timing.Election = time.Minute, time.Minute // it is not to lead
		}
	})
	return g, g.members[2]
}

// outwrite writes many times as much as the slow member has room for, in an entry each.
func (g *group) outwrite(entries int) {
	for i := range entries {
		g.do(g.members[g.leader()], "SET", fmt.Sprint("k", i), strings.Repeat("v", slowValue))
	}
}

func TestAFollowerWithASlowDiskFallsBehindRatherThanFillItsMemory(t *testing.T) {
	t.Parallel()
	g, slow := formWithASlowOne(t)
	g.outwrite(3 * 64)
	written := g.members[g.leader()].Applied()
	g.wait("it to know that it is behind", func() bool { return slow.backlog() > 2*applyAhead })
	g.wait("it to catch up, a checkpoint at a time", func() bool {
		const most = slowHard*3/2 + (applyAhead+1)*3*slowValue // a row counts, and so does its entry
		if rows := slow.db.OverlayBytes(); rows > most {
			t.Fatalf("it has %d KB of rows in memory, at entry %d of %d", rows>>10, slow.Applied(), written)
		}
		if stored, done := slow.raft.LastIndex(), slow.Applied(); stored > done+applyAhead+2*64 {
			t.Fatalf("it has stored entries up to %d, and is at %d", stored, done)
		}
		slow.checkpoint()
		return slow.Applied() >= written
	})
	g.converge()
}

// raft writes no checkpoint before the last but one change of the membership in its log is carried out.
func TestAFollowerWithoutRoomGetsPastChangesOfTheMembership(t *testing.T) {
	t.Parallel()
	g, slow := formWithASlowOne(t)
	g.outwrite(2 * slowHard / slowValue)
	g.join()
	g.waitVoters(4)
	written := g.members[g.leader()].Applied()
	slow.checkpoint()
	g.wait("it to catch up", func() bool { return slow.Applied() >= written })
}

// Each election leaves an entry that the state machine never sees.
func TestAFollowerGetsPastEntriesOfRaft(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	leader := g.members[g.leader()]
	for range 3 * applyAhead {
		_ = leader.raft.Barrier(0).Error() // if it does not lead any more, there is such an entry too
	}
	g.do(leader, "SET", "k", "v")
	g.converge()
}
