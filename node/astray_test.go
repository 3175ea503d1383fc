package node

import (
	"bytes"
	"context"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
	"github.com/parlorchat/parlor/testdata/long"
)

// message is a kind of raft's requests.
type message int

const (
	heartbeats message = 1 << iota
	entries
	snapshots
	votes
)

// island is some members, and what is lost on its way from and to the others.
type island struct {
	mu      sync.Mutex
	members map[raft.ServerID]bool
	out, in message
}

func (i *island) lose(out, in message) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.out, i.in = out, in
}

func (i *island) loses(m message, from raft.RPCHeader, to raft.ServerID) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	leaves, arrives := i.members[raft.ServerID(from.ID)], i.members[to]
	return leaves && !arrives && i.out&m != 0 || arrives && !leaves && i.in&m != 0
}

// ferry is a member's wire in a group with an island.
type ferry struct {
	transport.Wire
	*island
}

func (f ferry) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	m := entries
	if args.PrevLogEntry == 0 && len(args.Entries) == 0 {
		m = heartbeats
	}
	if f.loses(m, args.RPCHeader, id) {
		return errCut
	}
	return f.Wire.AppendEntries(id, target, args, resp)
}

func (f ferry) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if f.loses(snapshots, args.RPCHeader, id) {
		return errCut
	}
	return f.Wire.InstallSnapshot(id, target, args, resp, data)
}

func (f ferry) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if f.loses(votes, args.RPCHeader, id) {
		return errCut
	}
	return f.Wire.RequestPreVote(id, target, args, resp)
}

// brokenRestore is a group in which a restore is to reach a minority only.
type brokenRestore struct {
	*group
	island   island
	astray   []int      // that minority, the restoring member first
	other    *Node      // one of the others
	restored chan error // what has become of the restore
}

func formBrokenRestore(t *testing.T, size int, tune func(*Options)) *brokenRestore {
	t.Helper()
	b := &brokenRestore{restored: make(chan error, 1)}
	b.group = form(t, size, func(o *Options) {
		renewing(o)
		o.wire = func(inner transport.Wire) transport.Wire { return ferry{inner, &b.island} }
		o.Timing.Compare = 20 * time.Millisecond
		tune(o)
	})
	first, ids := b.leader(), map[raft.ServerID]bool{}
	for i := range size / 2 {
		b.astray = append(b.astray, (first+i)%size)
		ids[raft.ServerID(b.members[b.astray[i]].NodeID())] = true
	}
	b.other = b.members[(first+size-1)%size]
	b.island.mu.Lock()
	defer b.island.mu.Unlock()
	b.island.members = ids
	return b
}

// backupOfX takes one in which x is "as in the backup".
func (g *group) backupOfX() []byte {
	g.t.Helper()
	g.do(g.members[0], "SET", "x", "as in the backup")
	file, _ := backupOf(g.t, g.members[0])
	return file
}

// breakOff restores a backup of x, and returns when the minority has it and the majority
// has another leader. The minority hears that one's heartbeats, and nothing else.
func (b *brokenRestore) breakOff(ctx context.Context, file []byte) {
	b.t.Helper()
	b.do(b.other, "SET", "x", "later")
	b.converge()
	b.island.lose(snapshots, snapshots)
	restoring := b.members[b.astray[0]]
	go func() {
		_, err := restoring.Restore(ctx, bytes.NewReader(file), RestoreOptions{Foreign: true})
		b.restored <- err
	}()
	for _, i := range b.astray {
		b.wait("the backup to arrive", func() bool { return get(b.t, b.members[i], "x") == "as in the backup" })
	}
	b.island.lose(heartbeats|entries|snapshots|votes, entries|snapshots)
	b.wait("another leader", func() bool { return !b.island.members[raft.ServerID(b.members[b.leader()].NodeID())] })
}

// giveUp is breakOff by an operator who does not wait for another try.
func (b *brokenRestore) giveUp(file []byte) {
	b.t.Helper()
	ctx, cancel := context.WithCancel(b.t.Context())
	b.breakOff(ctx, file)
	cancel()
	if err := <-b.restored; err == nil || !strings.Contains(err.Error(), "either state") {
		b.t.Fatalf("the operator is told %v", err)
	}
}

// allHave expects that all members come to one state, with an x, and serve.
func (g *group) allHave(x string) {
	g.t.Helper()
	for _, m := range g.members {
		g.wait("all members to be read from", func() bool { return m.ReadIndex(g.t.Context()) == nil })
		if got := get(g.t, m, "x"); got != x {
			g.t.Errorf("x is %q, want %q", got, x)
		}
		g.do(m, "INCR", "n")
	}
	g.converge()
}

func TestARestoreThatLosesTheLeadershipIsDoneOnceMore(t *testing.T) {
	t.Parallel()
	b := formBrokenRestore(t, 3, func(*Options) {})
	b.breakOff(t.Context(), b.backupOfX())
	b.island.lose(0, 0)
	must(t, <-b.restored)
	b.allHave("as in the backup")
}

func TestMembersWithARestoreThatTheGroupHasNotTakenGetTheGroupsState(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, c := range map[string]struct {
		size    int
		tune    func(*Options)
		between func(*brokenRestore)
	}{
		"the leader's log is long": {3, func(o *Options) { o.Limits.appendMost = 2 }, func(b *brokenRestore) { b.fill(b.other, 40) }},
		"the leader's checkpoint is older than the restore": {3, func(o *Options) {
			shortLog(o)
			o.Limits.SegmentBytes = 64 << 10
		}, func(*brokenRestore) {}},
		"the member has died": {3, func(*Options) {}, func(b *brokenRestore) { b.again(b.astray[0]) }},
		// With no log at all, raft would take any that begins with the first entry.
		"a follower has had it too, and has died": {5, func(*Options) {}, func(b *brokenRestore) {
			b.again(b.astray[1])
			b.fill(b.other, 5)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := formBrokenRestore(t, c.size, c.tune)
			file := b.backupOfX()
			if b.other.opt.Limits.LogEntries > 0 {
				b.fill(b.other, 40)
				for _, m := range b.members {
					m.checkpoint()
				}
			}
			b.giveUp(file)
			c.between(b)
			b.island.lose(0, 0)
			b.allHave("later")
		})
	}
}

// backupAfter is one of x, from another group that has written so many entries. A restore files it
// under an index behind these.
func backupAfter(t *testing.T, entries int) []byte {
	t.Helper()
	g := form(t, 1, renewing)
	for range entries {
		g.members[0].raft.Barrier(0)
	}
	return g.backupOfX()
}

func TestAMemberThatIsAstrayIsNotTakenForDamaged(t *testing.T) {
	t.Parallel()
	b := formBrokenRestore(t, 3, func(*Options) {})
	b.giveUp(backupAfter(t, 60))
	m := b.members[b.astray[0]]
	for b.other.Applied() < m.Applied() {
		b.fill(b.other, 1)
	}
	compared := func() (n uint64) {
		for _, o := range b.members {
			n += o.metrics.comparisons.Get()
		}
		return n
	}
	before := compared()
	b.wait("two comparisons", func() bool { return compared() > before+2 })
	if q := m.Quarantined(); q != nil {
		t.Fatal(q.Reason)
	}
	b.island.lose(0, 0)
	b.allHave("later")
}

func TestAMemberThatIsFarAheadByARestoreIsNotReadFromAndComesBack(t *testing.T) {
	t.Parallel()
	ended := make(chan error, 1)
	b := formBrokenRestore(t, 3, func(o *Options) {
		o.Fatal = func(err error) {
			select {
			case ended <- err:
			default:
			}
		}
	})
	b.giveUp(backupAfter(t, overtakeMost+200))
	m := b.members[b.astray[0]]
	b.wait("the member to know the leader", func() bool { return m.routes.get().leader != "" })
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	if m.ReadIndex(ctx) == nil {
		t.Errorf("it is read from, and says that x is %q", get(t, m, "x"))
	}

	b.island.lose(0, 0)
	if why := receive(t, "the member to end", ended); !strings.Contains(why.Error(), "start this node again") {
		t.Fatalf("it ends with %v", why)
	}
	b.again(b.astray[0])
	b.allHave("later")
}

// Only a majority without it can bring back a member that is astray.
func TestTheOperatorRecoversWhenAMemberThatIsAstrayIsNeeded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := formBrokenRestore(t, 3, func(*Options) {})
	b.giveUp(b.backupOfX())
	left, astray := b.leader(), b.members[b.astray[0]]
	dir := b.members[left].opt.Dir
	b.kill(3 - left - b.astray[0])
	b.kill(left)
	b.island.lose(0, 0)
	_, err := b.recoverAlone(dir, astray.NodeID())
	must(t, err)
	b.members = []*Node{b.start(dir), astray}
	b.allHave("later")
}
