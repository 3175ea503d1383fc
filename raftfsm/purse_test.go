package raftfsm

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis/redistest"
)

func budgetIs(bytes int64) func(*keyspace.Tx) int64 {
	return func(*keyspace.Tx) int64 { return bytes }
}

// answers are those to a request of the member: numbers, texts, and the codes of errors.
func (m *member) answers(seq uint64) (got []string) {
	for _, r := range m.results[resultKey(1, seq)].Replies {
		text, _, _ := strings.Cut(r.Text(), " ")
		if r.Kind == command.KindInt {
			text = strconv.FormatInt(r.Int, 10)
		}
		got = append(got, text)
	}
	return got
}

// Writes beyond the budget of their entry are refused on every node alike, and leave nothing.
func TestAnEntryTakesOnlySoMuch(t *testing.T) {
	const budget, mb = 4 << 20, 1 << 20
	hset := func(i int) command.Args { return cmd("HSET", "huge", strconv.Itoa(i), strings.Repeat("v", mb)) }
	for name, c := range map[string]struct {
		requests [][]command.Args
		want     [][]string
	}{
		"a command that is too large by itself, and what may count on it": {
			[][]command.Args{{cmd("SET", "a", "1"), cmd("COPY", "huge", "b"), cmd("DEL", "huge"), cmd("HLEN", "huge"), cmd("EXISTS", "a", "b")}},
			[][]string{{"OK", "OOM", "BUSY", "5", "1"}},
		},
		"commands that are together, beside small ones of others": {
			[][]command.Args{
				{cmd("COPY", "large", "a"), cmd("COPY", "large", "b"), cmd("COPY", "large", "c"), cmd("DEL", "large")},
				{cmd("COPY", "large", "d")}, {cmd("SET", "e", "1"), cmd("EXISTS", "large", "a", "b", "c", "d", "e")},
			},
			[][]string{{"1", "1", "BUSY", "BUSY"}, {"BUSY"}, {"OK", "4"}},
		},
		"what was undone has taken its time": {
			[][]command.Args{{cmd("COPY", "huge", "a")}, {cmd("COPY", "huge", "a")}, {cmd("COPY", "large", "a")}},
			[][]string{{"OOM"}, {"BUSY"}, {"BUSY"}},
		},
		"small ones have an end too": {
			[][]command.Args{slices.Repeat([]command.Args{cmd("SET", "a", strings.Repeat("v", 60<<10))}, 100)},
			[][]string{slices.Concat(slices.Repeat([]string{"OK"}, 76), slices.Repeat([]string{"BUSY"}, 24))},
		},
	} {
		t.Run(name, func(t *testing.T) {
			var items []Item
			for i, commands := range c.requests {
				items = append(items, request(alice, 1, uint64(2+i), commands...))
			}
			next := uint64(2 + len(items))
			logs := []*raft.Log{entry(2, items...), entry(3, request(alice, 1, next, cmd("COPY", "large", "next")))}
			asks, other := newMember(t, alice), newMember(t, bob)
			for _, m := range []*member{asks, other} {
				m.apply(entry(1, request(alice, 1, 1, cmd("SET", "large", strings.Repeat("v", 3*mb/2)), hset(1), hset(2), hset(3), hset(4), hset(5))))
				m.fsm.budgetOf = budgetIs(budget)
				m.apply(logs...)
			}
			asks.sameAs(other)
			for i, want := range append(c.want, []string{"1"}) { // the next entry has a budget of its own
				if got := asks.answers(uint64(2 + i)); !slices.Equal(got, want) {
					t.Errorf("request %d is answered %q, want %q", i, got, want)
				}
			}
		})
	}
}

// Any commands run out of budget anywhere, and others go on in the same entry. Members agree, whichever of them
// carries the reads out and wherever their rows are.
func TestCommandsThatAreEndedLeaveNothing(t *testing.T) {
	t.Parallel()
	maker := &redistest.Maker{R: rand.New(rand.NewPCG(1, 2)), Base: 100_000}
	asks, other := newMember(t, alice), newMember(t, bob)
	seq, refused := uint64(0), 0
	for index := range uint64(300) {
		var items []Item
		for len(items) < 30 {
			if args := cmd(maker.Command(maker.Pick(redistest.Templates...))...); asks.fsm.cfg.Table.Find(args[0]) != nil {
				seq++
				items = append(items, request(alice, 1, seq, args))
			}
		}
		budget := budgetIs(1 << (10 + index%7))
		for _, m := range []*member{asks, other} {
			m.fsm.budgetOf = budget
			m.apply(entry(1+index, items...))
		}
		for _, it := range items {
			if code := asks.answers(it.Seq)[0]; code == "OOM" || code == "BUSY" {
				refused++
			}
		}
		if index%50 == 0 {
			other.mustSnapshot()
		}
	}
	if refused < 100 {
		t.Errorf("only %d commands were refused", refused)
	}
	asks.settle().sameAs(other.settle())
	if err := asks.db.View(Verify); err != nil {
		t.Error(err)
	}
}
