package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/storage/command"
)

// mill is a group with a command GRIND key, which takes a member until it is let go.
type mill struct {
	*group
	held sync.Map // names of members
}

func formMill(t *testing.T) *mill {
	m := new(mill)
	m.group = form(t, 3, func(o *Options) {
		// Who is elected during the entry takes office only after it: a machine that stands still is to cause no election.
		o.Timing.Heartbeat, o.Timing.Election = slowness*5*time.Second, slowness*5*time.Second
		name := o.Name
		grind := func(c *command.Call, args [][]byte) (command.Reply, error) {
			for m.holds(name) && t.Context().Err() == nil {
				c.Work(0)
				time.Sleep(time.Millisecond)
			}
			c.Set(args[1], []byte("flour"))
			return command.OK, nil
		}
		o.Table = command.NewTable(specs(), []command.Spec{{Name: "GRIND", Arity: 2, Flags: command.Write, First: 1, Last: 1, Run: grind}})
	})
	return m
}

func (m *mill) holds(name string) bool {
	_, held := m.held.Load(name)
	return held
}

// grind returns when some members say that they are at it.
func (m *mill) grind(slow ...*Node) {
	for _, n := range slow {
		m.held.Store(n.opt.Name, true)
	}
	leader := m.members[m.leader()]
	go func() { _, _ = try(m.t.Context(), leader, "GRIND", "corn") }()
	m.wait("the entry to take long", func() bool {
		return !slices.ContainsFunc(slow, func(n *Node) bool { return n.LongEntry() == nil })
	})
}

// finish lets all go.
func (m *mill) finish() {
	m.held.Clear()
	for _, n := range m.members {
		if n == nil {
			continue
		}
		m.wait(n.opt.Name+" to be done", func() bool { return get(m.t, n, "corn") == "flour" && n.fsm.Applied() == n.db.State().Index })
		if e := n.LongEntry(); e != nil {
			m.t.Errorf("%s is done, and says that it %v", n.opt.Name, e)
		}
	}
	m.converge()
}

func briefly(t *testing.T, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(t.Context(), slowness*200*time.Millisecond)
	defer cancel()
	return ask(ctx)
}

func TestTheOperatorLooksAtAGroupThatIsInALongEntry(t *testing.T) {
	t.Parallel()
	m := formMill(t)
	for _, n := range m.members {
		m.wait("it to have heard the names of all", func() bool { // a vote may come first
			return !slices.ContainsFunc(m.members, func(other *Node) bool { return n.infoOf(other.NodeID()).Name == "" })
		})
	}
	m.grind(m.members...)
	for _, n := range m.members {
		if briefly(t, n.ReadIndex) == nil {
			t.Errorf("%s could be read", n.opt.Name)
		}
		m.wait("it to be as good as any", func() bool { return briefly(t, n.KeepsUp) == nil })
		m.wait("it to tell of all", func() bool {
			return !slices.ContainsFunc(n.Status(t.Context()).Members, func(other Member) bool {
				return other.Name == "" || other.LongEntry == nil || !strings.HasSuffix(other.LongEntry.String(), `and is at GRIND "corn"`)
			})
		})
		var figures strings.Builder
		n.opt.Metrics.WritePrometheus(&figures)
		if text := figures.String(); !strings.Contains(text, "parlor_long_entry_seconds ") || strings.Contains(text, "parlor_long_entry_seconds 0\n") {
			t.Errorf("the metrics of %s are\n%s", n.opt.Name, text)
		}
		before := n.progress()
		m.wait("it to get on", func() bool { return n.progress() != before })
	}
	m.finish()
}

func TestAMemberThatAloneIsInALongEntryDoesNotKeepUp(t *testing.T) {
	t.Parallel()
	m := formMill(t)
	slow := m.members[m.follower()]
	m.grind(slow)
	for _, n := range m.others(slow) {
		m.wait("the others to keep up", func() bool { return get(t, n, "corn") == "flour" && briefly(t, n.KeepsUp) == nil })
	}
	if err := briefly(t, slow.KeepsUp); !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, command.ErrNoLeader) {
		t.Errorf("it says %v", err)
	}
	m.finish()
}

// A member that is busy may be needed for a majority.
func TestMembersInALongEntryElectALeader(t *testing.T) {
	t.Parallel()
	m := formMill(t)
	m.grind(m.members...)
	leader := m.leader()
	m.held.Delete(m.members[leader].opt.Name)
	m.kill(leader)
	m.wait("another one to be elected", func() bool {
		return slices.ContainsFunc(m.members, func(n *Node) bool { return n != nil && n.raft.State() == raft.Leader })
	})
	m.finish()
}

// A member that was away carries the entries before the long one out in the same batch, and says of none that it is done.
func TestAMemberThatHasComeToTheLongEntryKeepsUp(t *testing.T) {
	t.Parallel()
	m := formMill(t)
	f := m.follower()
	late := m.members[f]
	m.kill(f)
	m.do(m.members[m.leader()], "SET", "sack", "corn")
	m.grind(m.others(nil)...)
	m.held.Store(late.opt.Name, true)
	m.restart(f, late.opt.Dir)
	m.wait("it to be as good as any", func() bool { return briefly(t, m.members[f].KeepsUp) == nil })
	m.finish()
}

// An import and a command that takes long come into one entry. The import need not wait for it.
func TestBulkIsAnsweredWhileTheRestOfItsEntryRuns(t *testing.T) {
	t.Parallel()
	m := formMill(t)
	leader := m.members[m.leader()]
	submit := func(times int, args ...string) <-chan []command.Result {
		told := make(chan []command.Result, 1)
		reqs := slices.Repeat([]command.Request{{Commands: []command.Args{command.New(args...)}, Bulk: true}}, times)
		if leader.Submit(reqs, time.Minute, func(r []command.Result) { told <- r }, func() {}) == nil {
			t.Fatalf("%s was not taken", args[0])
		}
		return told
	}
	m.wait("the leader's entries to be held back", leader.batcher.hold)
	m.wait("those under way to land", leader.batcher.idle)
	submit(1, "SET", "before", "them")
	m.wait("an entry to be made, behind which all else waits", func() bool {
		leader.pending.mu.Lock()
		defer leader.pending.mu.Unlock()
		return leader.pending.way.underWay > 0
	})
	const many = 256
	m.held.Store(leader.opt.Name, true)
	imported := submit(many, "INCR", "sacks")
	submit(many, "GRIND", "corn")
	leader.batcher.release()

	m.wait("the import to be answered", func() bool { return len(imported) > 0 })
	last := (<-imported)[many-1]
	if last.Err != nil || last.Replies[0].Int != many || leader.fsm.Applied() >= last.Index {
		t.Errorf("the import was told %+v, at entry %d", last, leader.fsm.Applied())
	}
	if briefly(t, leader.ReadIndex) == nil {
		t.Error("the leader could be read in the middle of the entry")
	}
	m.finish()
}
