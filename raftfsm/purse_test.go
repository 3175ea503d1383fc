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
	"github.com/parlorchat/parlor/testdata/long"
)

func budgetIs(bytes int64) func(*keyspace.Tx) keyspace.Cost {
	return func(*keyspace.Tx) keyspace.Cost { return keyspace.Cost{Memory: bytes, Work: 1 << 40} }
}

func workIs(rows int64) func(*keyspace.Tx) keyspace.Cost {
	return func(*keyspace.Tx) keyspace.Cost { return keyspace.Cost{Memory: 1 << 40, Work: rows} }
}

// answers are those to a request of the member: numbers, texts, and the codes of errors. One that is refused
// as a whole has one.
func (m *member) answers(seq uint64) (got []string) {
	result := m.results[resultKey(1, seq)]
	if result.Err != nil {
		result.Replies = append(result.Replies, command.Fail(result.Err))
	}
	for _, r := range result.Replies {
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
		"a command that is too large by itself, and the writes before and behind it": {
			[][]command.Args{
				{cmd("SET", "a", "1"), cmd("DEL", "large", "b"), cmd("COPY", "huge", "b"), cmd("DEL", "huge")},
				{cmd("EXISTS", "a", "b"), cmd("HLEN", "huge"), cmd("STRLEN", "large")},
			},
			[][]string{{"OOM"}, {"0", "5", "1572864"}},
		},
		"commands that are too large together": {
			[][]command.Args{{cmd("COPY", "large", "a"), cmd("COPY", "large", "b"), cmd("COPY", "large", "c")}, {cmd("EXISTS", "a", "b", "c")}},
			[][]string{{"OOM"}, {"0"}},
		},
		"what is left for others": {
			[][]command.Args{
				{cmd("COPY", "large", "a"), cmd("COPY", "large", "b")}, {cmd("COPY", "large", "c")}, {cmd("SET", "d", "1"), cmd("COPY", "large", "d", "REPLACE")},
				{cmd("SET", "e", "1"), cmd("SET", "f", "1"), cmd("EXISTS", "a", "b", "c", "d"), cmd("EXISTS", "e", "f")},
			},
			[][]string{{"1", "1"}, {"BUSY"}, {"BUSY"}, {"OK", "OK", "2", "2"}},
		},
		"a read that gathers too much": {
			[][]command.Args{{cmd("SET", "a", "1"), cmd("HRANDFIELD", "huge", "4", "WITHVALUES"), cmd("SET", "b", "1")}},
			[][]string{{"OK", "TOOSLOW", "OK"}},
		},
		"what was undone has taken its time": {
			[][]command.Args{{cmd("COPY", "huge", "a")}, {cmd("COPY", "huge", "a")}, {cmd("COPY", "large", "a")}},
			[][]string{{"OOM"}, {"BUSY"}, {"BUSY"}},
		},
		"small ones have an end too": {
			slices.Repeat([][]command.Args{{cmd("SET", "a", strings.Repeat("v", 60<<10))}}, 100),
			slices.Concat(slices.Repeat([][]string{{"OK"}}, 76), slices.Repeat([][]string{{"BUSY"}}, 24)),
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

// A few bytes can ask for hours of searching. An entry ends in time, and short writes of others are done.
func TestAnEntryWorksOnlySoLong(t *testing.T) {
	const elements, budget = 10_000, 105_000
	search, look := cmd("LREM", "list", "1", "absent"), cmd("LPOS", "list", "last")
	times := func(n int, c command.Args) []command.Args { return slices.Repeat([]command.Args{c}, n) }
	between := func(some []command.Args) []command.Args {
		return slices.Concat(times(1, cmd("INCR", "n")), some, times(1, cmd("INCR", "n")))
	}
	for name, c := range map[string]struct {
		requests [][]command.Args
		want     string
	}{
		"a transaction that fits":  {[][]command.Args{between(times(10, search))}, "1" + strings.Repeat(" 0", 10) + " 2"},
		"one that does not":        {[][]command.Args{between(times(11, search)), between(nil)}, "TOOSLOW | 1 2"},
		"one that would by itself": {[][]command.Args{times(2, search), between(times(10, search)), between(nil)}, "0 0 | BUSY | 1 2"},
		"the chat's own commands":  {[][]command.Args{times(11, search), times(2, cmd("T.SEARCH", "list"))}, "TOOSLOW | 0 0"},
		"reads, of which other nodes know nothing": {
			[][]command.Args{between(times(12, look)), {search, cmd("GET", "n"), look}},
			"1" + strings.Repeat(" 10000", 10) + " TOOSLOW TOOSLOW 2 | 0 2 TOOSLOW",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var items []Item
			for i, commands := range c.requests {
				items = append(items, request(alice, 1, uint64(2+i), commands...))
			}
			asks, other := newMember(t, alice), newMember(t, bob)
			for _, m := range []*member{asks, other} {
				m.apply(entry(1, request(alice, 1, 1, cmd(slices.Concat([]string{"RPUSH", "list"}, make([]string, elements), []string{"last"})...))))
				m.fsm.budgetOf = workIs(budget)
				m.apply(entry(2, items...))
				if undone := strings.HasPrefix(c.want, "TOOSLOW"); (m.tooMuch == 1) != undone {
					t.Errorf("a member is told of %d requests that were too much", m.tooMuch)
				}
			}
			asks.sameAs(other)
			var got []string
			for _, it := range items {
				got = append(got, strings.Join(asks.answers(it.Seq), " "))
			}
			if got := strings.Join(got, " | "); got != c.want {
				t.Errorf("answered %s, want %s", got, c.want)
			}
		})
	}
}

// Who has asked needs to know, to send no more of them at a time than others can wait for.
func TestTheWorkOfTheChatsWritesIsToldApart(t *testing.T) {
	const elements = 10_000
	m, search := newMember(t, alice), cmd("T.SEARCH", "list")
	m.apply(entry(1, request(alice, 1, 1, cmd(slices.Concat([]string{"RPUSH", "list"}, make([]string, elements))...))))
	m.apply(entry(2, request(alice, 1, 2, search, search), request(alice, 1, 3, search)))
	for seq, searches := range map[uint64]int64{1: 0, 2: 2, 3: 1} {
		if got := m.results[resultKey(1, seq)].FreeWork; got/elements != searches {
			t.Errorf("a request with %d searches has %d of free work", searches, got)
		}
	}
}

func TestWatchedKeysAreWorkToo(t *testing.T) {
	m := newMember(t, alice)
	m.apply(entry(1, request(alice, 1, 1, cmd("SET", "long", strings.Repeat("v", 1<<20)))))
	m.fsm.budgetOf = workIs(1000)
	watching := request(alice, 1, 2, cmd("SET", "k", "v"))
	watching.Request.Watches = []command.Watch{{Key: []byte("long"), Revision: 1}}
	m.apply(entry(2, watching))
	if got := m.answers(2); !slices.Equal(got, []string{"TOOSLOW"}) || m.get("k") != "" {
		t.Errorf("answered %q, and k is %q", got, m.get("k"))
	}
}

// A write that counts one row more on one node could be refused there alone. Nodes differ in which reads they have
// carried out before it, in where their rows are, and in whether anybody follows their effects.
func TestWritesAreTheSameWorkOnEveryNode(t *testing.T) {
	t.Parallel()
	maker := &redistest.Maker{R: rand.New(rand.NewPCG(3, 4)), Base: 100}
	reads, spared := newMember(t, alice), newMember(t, alice)
	reads.follow()
	reads.fsm.Record(true)
	value := strings.Repeat("v", 2*keyspace.MaxElement)
	for index := range long.Rounds[uint64](300) {
		var all, writes []Item
		for len(all) < 60 {
			args := cmd(maker.Command(maker.Pick(redistest.Templates...))...)
			if len(all) == 0 {
				args = cmd("SET", maker.Pick("string0", "string1"), value)
			}
			spec := reads.table.Find(args[0])
			if spec == nil || strings.HasPrefix(spec.Name, "FLUSH") {
				continue
			}
			it := request(alice, 1, 1+60*index+uint64(len(all)), args)
			if all = append(all, it); !spec.Is(command.Write) {
				it.Request.Commands = []command.Args{cmd("GET")} // keeps the place, and looks at nothing
			}
			writes = append(writes, it)
		}
		reads.apply(entry(1+index, all...))
		spared.apply(entry(1+index, writes...))
		for _, it := range writes {
			key, args := resultKey(1, it.Seq), it.Request.Commands[0]
			if a, b := reads.results[key].Work, spared.results[key].Work; a != b && len(args) > 1 {
				t.Fatalf("%.40q is %d of work on one node and %d on another", args, a, b)
			}
		}
		if index%50 == 0 {
			spared.mustSnapshot()
			spared.restart()
		}
	}
	reads.settle().sameAs(spared.settle())
}

// Who follows effects hears nothing of a transaction that was undone.
func TestWhatIsNotAffordedIsNotTold(t *testing.T) {
	a := newMember(t, alice)
	told := a.follow()
	a.fsm.Record(true)
	a.fsm.budgetOf = budgetIs(1 << 20)
	a.apply(entry(1,
		request(alice, 1, 1, cmd("SET", "before", "x")),
		request(alice, 1, 2, cmd("DEL", "before"), cmd("SET", "large", strings.Repeat("v", 2<<20))),
		request(alice, 1, 3, cmd("SET", "behind", "x"))))
	if want := []string{"1 SET/1 before=made:0>0 SET/3 behind=made:0>0"}; !slices.Equal(*told, want) {
		t.Errorf("told %q, want %q", *told, want)
	}
}

// Any transactions run out of budget anywhere, and others go on in the same entry. Members agree, whichever of them
// carries the reads out and wherever their rows are. And they have what one has who never saw what was refused.
func TestRequestsThatAreRefusedLeaveNothing(t *testing.T) {
	t.Parallel()
	maker := &redistest.Maker{R: rand.New(rand.NewPCG(1, 2)), Base: 100_000}
	asks, other, spared := newMember(t, alice), newMember(t, bob), newMember(t, bob)
	seq, refused := uint64(0), 0
	for index := range uint64(300) {
		items := make([]Item, 12)
		for i := range items {
			var commands []command.Args
			for len(commands) <= i%4 {
				if args := cmd(maker.Command(maker.Pick(redistest.Templates...))...); asks.fsm.cfg.Table.Find(args[0]) != nil {
					commands = append(commands, args)
				}
			}
			seq++
			items[i] = request(alice, 1, seq, commands...)
		}
		for _, m := range []*member{asks, other} {
			if m.fsm.budgetOf = budgetIs(1 << (10 + index%7)); index%2 == 0 {
				m.fsm.budgetOf = workIs(1 << (5 + index%7))
			}
			m.apply(entry(1+index, items...))
		}
		for i, it := range items {
			if asks.results[resultKey(1, it.Seq)].Err != nil {
				refused++
				// As many, so that the others draw the same random numbers.
				items[i].Request.Commands = slices.Repeat([]command.Args{cmd("EXISTS", "a")}, len(it.Request.Commands))
			}
		}
		spared.apply(entry(1+index, items...))
		if index%50 == 0 {
			other.mustSnapshot()
		}
	}
	if refused < 100 {
		t.Errorf("only %d requests were refused", refused)
	}
	asks.settle().sameAs(other.settle())
	asks.sameAs(spared.settle())
	if err := asks.db.View(Verify); err != nil {
		t.Error(err)
	}
}
