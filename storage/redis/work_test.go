package redis_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// A short read holds up writers, and is ended when it has looked at too many rows. Some
// commands can work for seconds on one or two.
func TestReadsThatWorkLongOnFewRowsAreNotShort(t *testing.T) {
	o := newOurs()
	long := strings.Repeat("a", 2000)
	for _, w := range [][]string{
		{"SADD", "set", "a", "b", long}, {"HSET", "hash", long, "v"}, {"ZADD", "zset", "1", long},
		{"MSET", "long", long, "short", "abc", long, "v"}, {"PFADD", "sparse", "a"},
		{"SET", "dense", "HYLL" + strings.Repeat("\x00", 12+12288)},
	} {
		if r := o.do(w...); r.Err() != nil {
			t.Fatal(r.Err())
		}
	}
	for line, short := range map[string]bool{
		"LCS short short":                        true,
		"LCS long long":                          false,
		"SRANDMEMBER set -10":                    true,
		"SRANDMEMBER set -10000":                 false,
		"HRANDFIELD hash -10000":                 false,
		"ZRANDMEMBER zset -10000":                false,
		"KEYS *b":                                true,
		"KEYS *" + long + "b":                    false,
		"SCAN 0 COUNT 100 MATCH *" + long + "b":  false,
		"SSCAN set 0 MATCH *" + long + "b":       false,
		"HSCAN hash 0 MATCH *" + long + "b":      false,
		"ZSCAN zset 0 MATCH *" + long + "b":      false,
		"PFCOUNT dense sparse":                   true,
		"PFCOUNT" + strings.Repeat(" dense", 10): false,
	} {
		args, tx := command.New(strings.Fields(line)...), o.state.Read()
		done := tx.Within(1000, func() {
			if _, err := o.table.Find(args[0]).Run(&command.Call{Tx: tx, Rand: o.rand}, args); err != nil {
				t.Errorf("%.40s: %v", line, err)
			}
		})
		if done != short {
			t.Errorf("%.40s: done %v", line, done)
		}
	}
}

// What an SRE or a monitor asks of a large database must not take its time from the size.
func TestQuestionsAboutAPartLookAtThatPart(t *testing.T) {
	o := newOurs()
	const many = 5000
	for i := range many {
		n := strconv.Itoa(i)
		o.do("SET", "key:"+n, "v")
		o.do("XADD", "stream", "*", "n", n)
	}
	o.do("XGROUP", "CREATE", "stream", "g", "0")
	o.do("XREADGROUP", "GROUP", "g", "c", "STREAMS", "stream", ">")
	o.do("SETBIT", "bits", "800000000", "1")
	o.do("SETBIT", "bits", "77", "1")
	o.do("HSET", "hash", "stays", "v")
	for i := range many {
		o.do("HSETEX", "hash", "PX", "1", "FIELDS", "1", strconv.Itoa(i), "v")
	}
	o.state.Now++ // they wait to be swept
	for line, rows := range map[string]int{
		"HTTL hash FIELDS 1 stays": 10,
		"KEYS key:123*":            20,
		"KEYS key:12[34]?":         200,
		"KEYS stream":              10,
		"SCAN 0 COUNT 100":         110,
		"XPENDING stream g":        10,
		"BITPOS bits 1":            1000,
		"BITPOS bits 1 -100 -1":    10,
	} {
		args, tx := command.New(strings.Fields(line)...), o.state.Read()
		if !tx.Within(rows, func() {
			if _, err := o.table.Find(args[0]).Run(&command.Call{Tx: tx, Rand: o.rand}, args); err != nil {
				t.Errorf("%s: %v", line, err)
			}
		}) {
			t.Errorf("%s looks at more than %d rows", line, rows)
		}
	}
}

// Players who have not scored yet are most of a leaderboard.
func TestAWriteDoesNotPassTheMembersAtAnOpenBound(t *testing.T) {
	o := newOurs()
	for i := range 5000 {
		o.do("ZADD", "z", "0", strconv.Itoa(i))
	}
	for _, line := range []string{
		"ZREMRANGEBYSCORE z (0 +inf", "ZREMRANGEBYSCORE z -inf (0",
		"ZRANGESTORE y z (0 1 BYSCORE", "ZRANGESTORE y z -1 (0 BYSCORE",
		"ZRANGESTORE y z 1 (0 BYSCORE REV", "ZRANGESTORE y z (0 -1 REV BYSCORE LIMIT 0 5",
	} {
		o.do("ZADD", "z", "5e-324", "least", "-5e-324", "nearly")
		args := command.New(strings.Fields(line)...)
		spec := o.table.Find(args[0])
		_ = o.state.Write(func(tx *keyspace.Tx) error {
			var got string
			spent, _ := tx.Afford(unlimited, func() { got = show(outcome(spec.Run(&command.Call{Tx: tx}, spec.Rewrite(args)))) })
			if got != "1" || spent.Work > 500 {
				t.Errorf("%s gives %s, for %d units of work", line, got, spent.Work)
			}
			return nil
		})
	}
}

// KEYS goes to the beginning that a pattern has; SCAN compares every name with it.
func TestKeysFindsWhatAScanFinds(t *testing.T) {
	o := newOurs()
	r := rand.New(rand.NewPCG(2, 2))
	word := func(most int) string {
		const letters = "ab*?[]\\^\xff"
		w := make([]byte, 1+r.IntN(most))
		for i := range w {
			w[i] = letters[r.IntN(len(letters))]
		}
		return string(w)
	}
	for range 300 {
		o.do("SET", word(3), "v")
	}
	names := func(r command.Reply) []string {
		var all []string
		for _, e := range r.Elems {
			all = append(all, e.Text())
		}
		slices.Sort(all)
		return all
	}
	for range 2000 {
		pattern := word(4)
		if got, want := names(o.do("KEYS", pattern)), names(o.do("SCAN", "0", "COUNT", "1000", "MATCH", pattern).Elems[1]); !slices.Equal(got, want) {
			t.Fatalf("KEYS %q gives %q, SCAN %q", pattern, got, want)
		}
	}
}

// Ranks are come to in several ways, by how far they are from either end and how many they are.
func TestARangeOfRanksIsThatPartOfAll(t *testing.T) {
	const members = 1000
	o := newOurs()
	for i := range members {
		o.do("ZADD", "k", strconv.Itoa(i/3), strconv.Itoa(i))
	}
	ranks := []int{0, 1, 300, 499, 500, 501, 600, 743, 744, 900, 998, 999}
	for _, name := range []string{"ZRANGE", "ZREVRANGE"} {
		all := o.do(name, "k", "0", "-1").Elems
		for i, from := range ranks {
			for _, to := range ranks[i:] {
				if got := show(o.do(name, "k", strconv.Itoa(from), strconv.Itoa(to))); got != show(command.Array(all[from:to+1]...)) {
					t.Errorf("%s %d %d gives %.60s", name, from, to, got)
				}
			}
		}
	}
}
