package node

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
)

// longLine is a wire on which a snapshot takes until the test says that it has arrived.
type longLine struct {
	transport.Wire
	sent    chan<- uint64 // its last entry
	arrived <-chan struct{}
}

func (w longLine) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	w.sent <- args.LastLogIndex
	<-w.arrived
	return w.Wire.InstallSnapshot(id, target, args, resp, data)
}

// sending is a group of one whose table is on its way to a newcomer.
type sending struct {
	*group
	leader, newcomer *Node
	disks            *fakeDisks
	table            uint64 // its last entry
	arrive           func()
}

func sendATable(t *testing.T, tune func(*Options)) *sending {
	sent, arrived := make(chan uint64, 100), make(chan struct{})
	s := &sending{disks: &fakeDisks{free: map[string]uint64{}}, arrive: sync.OnceFunc(func() { close(arrived) })}
	s.group = form(t, 1, func(o *Options) {
		shortLog(o)
		o.disk, o.Timing.Stable = s.disks.of, time.Hour // the newcomer gets no vote
		o.wire = func(w transport.Wire) transport.Wire { return longLine{w, sent, arrived} }
		if tune != nil {
			tune(o)
		}
	})
	s.leader = s.members[0]
	s.cutLog(s.leader)
	s.newcomer = s.join()
	t.Cleanup(s.arrive) // before members are stopped
	select {
	case s.table = <-sent:
	case <-time.After(time.Minute):
		t.Fatal("the newcomer is sent no table")
	}
	return s
}

func TestAMemberWhoseTableTakesLongToArriveNeedsNoOtherOne(t *testing.T) {
	t.Parallel()
	s := sendATable(t, nil)
	s.cutLog(s.leader)
	s.cutLog(s.leader)
	s.arrive()
	s.converge()
	if tables := s.newcomer.db.Stats().Epoch; tables != 1 {
		t.Errorf("it was sent %d tables", tables)
	}
	caughtUp := s.newcomer.Applied()
	s.wait("what was kept for it to go", func() bool { return s.cutLog(s.leader) > caughtUp })
}

func TestAMemberWhoseTableTakesLongAfterARestoreNeedsNoOtherOne(t *testing.T) {
	t.Parallel()
	sent, arrived := make(chan uint64, 100), make(chan struct{})
	g := form(t, 1, func(o *Options) {
		o.Timing.Stable = time.Hour // the follower gets no vote
		o.wire = func(w transport.Wire) transport.Wire { return longLine{w, sent, arrived} }
	})
	leader, follower := g.members[0], g.join()
	arrive := sync.OnceFunc(func() { close(arrived) })
	t.Cleanup(arrive)
	g.converge()
	file, _ := backupOf(t, leader)
	_, err := leader.Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	must(t, err)
	g.wait("the table to be sent", func() bool { return len(sent) > 0 })
	g.do(leader, "SET", "k", "since")
	must(t, leader.checkpointAt(t.Context(), leader.Applied()))
	arrive()
	g.converge()
	if tables := follower.db.Stats().Epoch; tables != 1 {
		t.Errorf("it was sent %d tables", tables)
	}
}

func TestNoLogIsKeptForAMemberWhenTheDiskGetsShort(t *testing.T) {
	t.Parallel()
	s := sendATable(t, nil)
	s.disks.set(s.leader, 2*roomMost+2*logBytes)
	if first := s.cutLog(s.leader); first <= s.table {
		t.Errorf("the log begins at %d", first)
	}
	if alarms := s.leader.Alarms(); len(alarms) > 0 {
		t.Errorf("it has come to an alarm: %v", alarms)
	}
}

func TestNoLogIsKeptForAMemberThatIsBehindByMoreThanTheTable(t *testing.T) {
	t.Parallel()
	s := sendATable(t, func(o *Options) {
		o.Limits.LogBytes, o.Limits.OverlayBytes, o.Limits.SegmentBytes = 256<<10, 256<<10, 64<<10
	})
	for range 32 {
		s.do(s.leader, "SET", "k", strings.Repeat("v", 128<<10))
	}
	if first := s.cutLog(s.leader); first <= s.table {
		t.Errorf("the log begins at %d", first)
	}
	s.arrive()
	s.converge()
}

func TestNoLogIsKeptForAMemberThatIsAway(t *testing.T) {
	t.Parallel()
	g := form(t, 3, shortLog)
	g.converge()
	g.leaveBehind(g.follower()) // which waits for just that
}

// One follower is in quarantine, the other is behind, and the leader fails. The log is all that the first can give.
func TestAMemberInQuarantineKeepsItsLog(t *testing.T) {
	t.Parallel()
	g := form(t, 3, shortLog)
	g.converge()
	l := g.leader()
	behind, damaged := (l+1)%3, g.members[(l+2)%3]
	dir := g.members[behind].opt.Dir
	damaged.quarantine(damaged.quarantineFor(errPretended))
	g.kill(behind)
	g.fill(g.members[l], 100)
	must(t, damaged.checkpointAt(t.Context(), g.members[l].Applied()))
	damaged.checkpoint() // returns when the log is cut, if it is
	g.kill(l)
	g.restart(behind, dir)
	g.wait("the sound one to lead", g.members[behind].IsLeader)
	if got := get(t, g.members[behind], "filled"); got != "100" {
		t.Errorf("it has counted to %s", got)
	}
}

// Its log begins right behind the other's, with a table that it was sent. It must still know that table's last entry.
func TestAMemberInQuarantinePassesOnItsLogFromTheFirstEntry(t *testing.T) {
	t.Parallel()
	for name, restarts := range map[string]bool{"it runs since": false, "it is started anew after a checkpoint": true} {
		t.Run(name, func(t *testing.T) {
			g := form(t, 3, shortLog)
			g.converge()
			l := g.leader()
			sound, damaged := (l+1)%3, (l+2)%3
			soundDir, damagedDir := g.members[sound].opt.Dir, g.leaveBehind(damaged)
			g.converge()
			must(t, g.members[l].checkpointAt(t.Context(), g.members[l].Applied()))
			g.kill(sound)
			g.restart(damaged, damagedDir)
			g.do(g.members[damaged], "SET", "x", "kept")
			g.converge()

			m := g.members[damaged]
			m.quarantine(m.quarantineFor(errPretended))
			must(t, m.checkpointAt(t.Context(), m.Applied()))
			g.kill(l)
			if restarts {
				g.again(damaged)
			}
			g.restart(sound, soundDir)
			g.wait("the sound one to lead", g.members[sound].IsLeader)
			if got := get(t, g.members[sound], "x"); got != "kept" {
				t.Errorf("it has %q", got)
			}
		})
	}
}

// raft installs a backup at the leader by another way than a snapshot at a follower.
func TestWhoHasRestoredABackupKnowsTheEntryBeforeItsLog(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	file := g.backupOfX()
	_, err := g.members[0].Restore(t.Context(), bytes.NewReader(file), RestoreOptions{})
	must(t, err)
	term := g.members[0].raft.CurrentTerm()

	g.do(g.members[0], "SET", "x", "later")
	must(t, g.members[0].checkpointAt(t.Context(), g.members[0].Applied()))
	g.again(0)

	m := g.members[0]
	first, err := m.logs.FirstIndex()
	must(t, err)
	var before raft.Log
	if err := (keptLog{m.logs, m}).GetLog(first-1, &before); err != nil || before.Term != term {
		t.Errorf("entry %d is of term %d (%v), want %d", first-1, before.Term, err, term)
	}
}
