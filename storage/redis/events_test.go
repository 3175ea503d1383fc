package redis_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// told is ours, with a listener to all events.
type told struct {
	*ours
	events []string
}

func newTold() *told {
	o := &told{ours: newOurs()}
	o.effects = func(effect *command.Effect) {
		for _, e := range redis.Events(effect) {
			o.events = append(o.events, fmt.Sprintf("%d__:%s %s", e.DB, e.Name, e.Key))
		}
	}
	return o
}

// heard gives the events since it was called last.
func (o *told) heard() (events []string) {
	events, o.events = o.events, nil
	return events
}

// sweep is a tick.
func (o *told) sweep(limit int) {
	_ = o.write(command.New("SYSTEM.TICK"), func(tx *keyspace.Tx) error {
		tx.Sweep(limit)
		return nil
	})
}

// TestDifferentialOfEvents runs random commands here and on a real server, and compares the events of each.
func TestDifferentialOfEvents(t *testing.T) {
	t.Parallel()
	redistest.Each(t, differentialOfEvents)
}

func differentialOfEvents(t *testing.T, server *redistest.Conn) {
	if server.Valkey() {
		t.Skip("it has other names for events of fields")
	}
	const channels = "__keyevent@"
	total, seed := redistest.Game(t, long.Rounds(4000))
	server.Do("CONFIG", "SET", "notify-keyspace-events", "EAn")
	listener := server.Again()
	listener.Do("PSUBSCRIBE", channels+"*")
	play, m := server.Templates(), server.Maker(rand.New(rand.NewPCG(seed, 3)))
	for ; total > 0; total -= 1000 {
		o := newTold()
		d := &redistest.Duel{T: t, Ours: &side{o.ours, 2}, Theirs: server, Proto: 2}
		server.Do("FLUSHALL")
		server.Select("0")
		some := m.Some(play)
		commands := m.Stock(some)
		for range min(total, 1000) {
			commands = append(commands, m.Garbled(some))
		}
		for _, args := range commands {
			before := o.state.Hash
			d.Run(args)
			var theirs []string
			for _, r := range listener.Heard() {
				theirs = append(theirs, strings.TrimPrefix(r.Elems[2].Text(), channels)+" "+r.Elems[3].Text())
			}
			if mine, want := o.heard(), asTold(o.db, args, theirs, o.state.Hash != before); !slices.Equal(mine, want) {
				t.Fatalf("%.40q tells\nhere:  %q\nRedis: %q", args, mine, theirs)
			}
		}
	}
}

// asTold gives what a command is to tell here that has told these events in Redis: see the differences in docs/redis.md.
func asTold(db uint8, args, events []string, changed bool) (want []string) {
	name := strings.ToUpper(args[0])
	if !changed && slices.Contains([]string{"LTRIM", "LMOVE", "BLMOVE", "RPOPLPUSH", "BRPOPLPUSH", "HGETEX", "HSETEX", "BITFIELD"}, name) {
		return nil
	}
	if name == "BITFIELD" && changed && !slices.ContainsFunc(events, func(e string) bool { return strings.Contains(e, ":setbit ") }) {
		events = append(events, fmt.Sprintf("%d__:setbit %s", db, args[1])) // the string has grown, although nothing was set
	}
	for _, e := range events {
		if name == "SPOP" { // a Duel has Redis remove what was chosen here
			e = strings.Replace(e, ":srem ", ":spop ", 1)
		}
		if !strings.HasPrefix(name, "MSET") || !slices.Contains(want, e) {
			want = append(want, e)
		}
	}
	return want
}

func TestEventsOfFieldsThatExpire(t *testing.T) {
	o := newTold()
	for _, step := range []struct{ does, tells string }{
		{"HSET h a 1 b 2 c 3 PERSIST 4", "new hset"},
		{"HPEXPIRE h 10 FIELDS 2 a PERSIST", "hexpire"},
		{"HSETEX h PX 30 FIELDS 2 b 2 c 3", "hset hexpire"},
		{"", "hexpired"}, // one for both
		{"HSETEX h FIELDS 1 EX PX", "hset"},
		{"HSETEX h PXAT 1 FIELDS 1 EX PX", "hset hdel"},
		{"", ""},
		{"", "hexpired del"},
		{"HSETEX h PX 20 FIELDS 1 a 1", "new hset hexpire"},
		{"PEXPIRE h 5", "expire"},
		{"", "expired"},
	} {
		if step.does != "" {
			o.do(strings.Fields(step.does)...)
		} else {
			o.state.Now += 10
			o.sweep(100)
		}
		names := strings.NewReplacer("0__:", "", " h", "")
		var got []string
		for _, e := range o.heard() {
			got = append(got, names.Replace(e))
		}
		if strings.Join(got, " ") != step.tells {
			t.Errorf("%q tells %q, want %q", step.does, got, step.tells)
		}
	}
}

// A write may take fields away before a sweep has come to them. A listener hears what he would if each were swept in time.
func TestFieldsAreToldToHaveExpiredWhoeverRemovesThem(t *testing.T) {
	t.Parallel()
	const hexpired = "0__:hexpired h"
	others := func(events []string) []string {
		return slices.DeleteFunc(slices.Clone(events), func(e string) bool { return e == hexpired })
	}
	m := &redistest.Maker{R: rand.New(rand.NewPCG(redistest.Seed(t), 4)), Careful: true}
	for range long.Rounds(1000) {
		late, prompt := newTold(), newTold()
		made, changes := lifeOfAHash(m)
		for i, args := range slices.Concat(made, changes) {
			if i >= len(made) {
				late.state.Now++
				prompt.state.Now++
				late.sweep(m.R.IntN(4) / 3)
				prompt.sweep(math.MaxInt)
			}
			late.do(args...)
			prompt.do(args...)
		}
		late.sweep(math.MaxInt)
		got, want := late.heard(), prompt.heard()
		if slices.Contains(got, hexpired) != slices.Contains(want, hexpired) || !slices.Equal(others(got), others(want)) {
			t.Fatalf("%.10q and %.10q tell\n%q, want\n%q", made, changes, got, want)
		}
	}
}

// lifeOfAHash gives commands that make one, whose first fields may expire in a millisecond, and that change it: also
// from one row to many and back.
func lifeOfAHash(m *redistest.Maker) (made, changes [][]string) {
	const few, many = 2, 70
	rest := ""
	for i := few; i < many; i++ {
		rest += fmt.Sprint(" ", i)
	}
	set := []string{"HSET", "h"}
	for i := range []int{1, 3, 64, many}[m.R.IntN(4)] {
		set = append(set, fmt.Sprint(i), "v")
	}
	made = [][]string{set, m.Command("HPEXPIRE h 1 FIELDS 2 0|1 0|1")}
	for range 1 + m.R.IntN(4) {
		changes = append(changes, m.Command(m.Pick(
			"HSET h 0|1|2 $V", "HSET h 70 $q", "HSETEX h PX|PXAT 1 FIELDS 1 0|1|2 v", "HINCRBY h 71 1", "HDEL h 0|1|2", "HDEL h"+rest,
			"HPEXPIRE h 0|1|9000 FIELDS 2 0|1 2", "HPERSIST h FIELDS 1 0|1|2", fmt.Sprint("HPEXPIRE h 0 FIELDS ", many-few, rest),
		)))
	}
	return made, changes
}

// Likewise for keys, and any command that comes upon them.
func TestKeysAreToldToHaveExpiredWhoeverRemovesThem(t *testing.T) {
	t.Parallel()
	m := &redistest.Maker{R: rand.New(rand.NewPCG(redistest.Seed(t), 5)), Base: 1_800_000_000, Careful: true}
	late, prompt := newTold(), newTold()
	both := func(args ...string) {
		late.do(args...)
		prompt.do(args...)
	}
	byKey := func(a, b string) int { return strings.Compare(a[strings.Index(a, " "):], b[strings.Index(b, " "):]) }
	for range long.Rounds(12_000) {
		template := m.Pick(redistest.Templates...)
		if strings.Contains(template, "DB") || strings.HasPrefix(template, "FLUSH") { // they tell nothing of what they take away
			continue
		}
		args := m.Command(template)
		if len(args) > 1 && m.R.IntN(3) == 0 {
			both("PEXPIRE", args[1+m.R.IntN(len(args)-1)], "1")
		}
		late.state.Now++
		prompt.state.Now++
		prompt.sweep(math.MaxInt)
		both(args...)
		late.sweep(math.MaxInt)
		if got, want := slices.SortedStableFunc(slices.Values(late.heard()), byKey), slices.SortedStableFunc(slices.Values(prompt.heard()), byKey); !slices.Equal(got, want) {
			t.Fatalf("%.20q tells\n%q, want\n%q", args, got, want)
		}
	}
}
