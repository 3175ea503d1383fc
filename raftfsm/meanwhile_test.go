package raftfsm

import (
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
)

const marksKey = "system:marks"

func (m *member) wantMarks(a, b string) {
	m.t.Helper()
	if gotA, gotB := m.fsm.Field(marksKey, "a"), m.fsm.Field(marksKey, "b"); string(gotA) != a || string(gotB) != b {
		m.t.Errorf("at hand are %q and %q, not %q and %q", gotA, gotB, a, b)
	}
}

func TestWhatIsAtHandIsWhatTheTableHas(t *testing.T) {
	t.Parallel()
	m := newMember(t, alice)
	m.wantMarks("", "")
	m.apply(entry(1, request(alice, 1, 1, cmd("HSET", marksKey, "a", "1", "b", "2"))))
	m.wantMarks("1", "2")
	m.apply(entry(2, request(bob, 1, 1, cmd("HDEL", marksKey, "a"), cmd("T.WRITEFAIL", marksKey))))
	m.wantMarks("", "2")
	m.mustSnapshot()
	m.apply(entry(3, request(alice, 1, 2, cmd("DEL", marksKey))))
	m.wantMarks("", "")
	m.restart()
	m.wantMarks("", "2")
}

// The command asks what another goroutine would.
func TestInTheMiddleOfAnEntry(t *testing.T) {
	t.Parallel()
	m := newMember(t, alice)
	long := strings.Repeat("k", 1000)
	looked := false
	look := func(c *command.Call, _ [][]byte) (command.Reply, error) {
		m.wantMarks("before", "")
		if st, on := m.db.State(), m.db.Stats(); st.Index != 1 || on.OverlayRows == 0 || m.db.Passing() != 0 {
			t.Errorf("the table is at %d, with %+v", st.Index, on)
		}
		if _, saved := m.db.Checkpointed(); saved.Index != 0 {
			t.Errorf("the checkpoint is at %d", saved.Index)
		}
		first := m.fsm.Step()
		if first == nil || first.Index != 2 || m.fsm.Step() != first {
			t.Errorf("without another row it is at %v, then at %v", first, m.fsm.Step())
		}
		c.Work(1)
		if next := m.fsm.Step(); next == first || *next != (Step{2, "T.LOOK", long[:keyShown]}) {
			t.Errorf("after a row it is at %v", next)
		}
		looked = true
		return command.OK, nil
	}
	m.apply(entry(1, request(alice, 1, 1, cmd("HSET", marksKey, "a", "before"))))
	m.fsm.cfg.Table = command.NewTable([]command.Spec{*m.table.Find([]byte("HSET")), {Name: "T.LOOK", Arity: 2, First: 1, Last: 1, Flags: command.Write, Run: look}})
	m.apply(entry(2, request(alice, 1, 2, cmd("HSET", marksKey, "a", "after"), cmd("T.LOOK", long))))
	m.wantMarks("after", "")
	if s := m.fsm.Step(); !looked || s != nil {
		t.Errorf("looked: %v; afterwards it is at %v", looked, s)
	}
}
