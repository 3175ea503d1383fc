package redis_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/testdata/long"
)

// What a few members or a LIMIT decide does not read all that there is.
func TestReadsWhatDecides(t *testing.T) {
	o := newOurs()
	for _, name := range []string{"many", "more"} {
		set, scored := []string{"SADD", name}, []string{"ZADD", "z" + name}
		for i := range 5000 {
			set = append(set, fmt.Sprint("member ", i))
			scored = append(scored, fmt.Sprint(i), fmt.Sprint("member ", i))
		}
		o.do(set...)
		o.do(scored...)
	}
	o.do("SORT", "zmany", "BY", "nosort", "STORE", "list")
	o.do("SADD", "few", "member 7", "member 4999", "alone")
	o.do("ZADD", "zfew", "1", "member 7", "2", "member 4999", "3", "alone")
	for cmd, want := range map[string]string{
		"SINTERCARD 2 many more LIMIT 3":      "3",
		"SINTERCARD 3 many few more LIMIT 9":  "2",
		"SINTERCARD 2 more few":               "2",
		"SDIFF few many":                      `~["alone"]`,
		"ZINTERCARD 2 zmany zmore LIMIT 3":    "3",
		"ZINTERCARD 2 zmany more LIMIT 300":   "300",
		"ZINTERCARD 2 zmany few":              "2",
		"ZINTER 3 zmany zfew more WITHSCORES": `[["member 7" ,9] ["member 4999" ,5002]]`,
		"ZDIFF 2 zfew zmany":                  `["alone"]`,
		"SORT zmany BY nosort LIMIT 1 2":      `["member 1" "member 2"]`,
		"SORT zmany BY nosort DESC LIMIT 1 2": `["member 4998" "member 4997"]`,
		"SORT list BY nosort DESC LIMIT 0 2":  `["member 4999" "member 4998"]`,
	} {
		raw := command.New(strings.Fields(cmd)...)
		tx := o.state.Read()
		var reply command.Reply
		var err error
		if !tx.Within(2500, func() { reply, err = o.table.Find(raw[0]).Run(&command.Call{Tx: tx, Now: o.state.Now}, raw) }) {
			t.Errorf("%s reads too much", cmd)
		} else if got := show(wire(outcome(reply, err), 3)); got != want {
			t.Errorf("%s gives %s, want %s", cmd, got, want)
		}
	}
}

// What sets of all sizes give together is what maps say.
func TestCombiningSetsOfAllSizes(t *testing.T) {
	long.Test(t)
	o := newOurs()
	r := rand.New(rand.NewPCG(5, 6))
	sizes := []int{0, 1, 30, 70, 300, 1500}
	var all []map[string]int // number of a set → its members and their scores
	for i := range 60 {
		members, plain, scored := map[string]int{}, []string{"SADD", fmt.Sprint("s", i)}, []string{"ZADD", fmt.Sprint("z", i)}
		for n := sizes[i%len(sizes)]; len(members) < n; {
			m := fmt.Sprint("member ", r.IntN(2000))
			if _, had := members[m]; !had {
				members[m] = r.IntN(100)
				plain, scored = append(plain, m), append(scored, fmt.Sprint(members[m]), m)
			}
		}
		if len(members) > 0 {
			o.do(plain...)
			o.do(scored...)
		}
		all = append(all, members)
	}
	for range 40 {
		some := r.Perm(len(all))[:1+r.IntN(4)*r.IntN(15)]
		plain, scored := make([]string, len(some)), make([]string, len(some))
		counts, sums := map[string]int{}, map[string]int{}
		for i, n := range some {
			plain[i], scored[i] = fmt.Sprint("s", n), fmt.Sprint("z", n)
			for m, score := range all[n] {
				counts[m]++
				sums[m] += score
			}
		}
		for op, in := range map[string]func(m string) bool{
			"UNION": func(string) bool { return true },
			"INTER": func(m string) bool { return counts[m] == len(some) },
			"DIFF":  func(m string) bool { _, had := all[some[0]][m]; return had && counts[m] == 1 },
		} {
			names, ranked := []string{}, []string{}
			for m := range counts {
				if in(m) {
					names, ranked = append(names, m), append(ranked, fmt.Sprintf("%04d %s", sums[m], m))
				}
			}
			slices.Sort(names)
			slices.Sort(ranked)
			if got := inOrder(o.do(append([]string{"S" + op}, plain...)...)); !slices.Equal(got, names) {
				t.Fatalf("S%s %v gives %d members, want %d", op, plain, len(got), len(names))
			}
			o.do(append([]string{"S" + op + "STORE", "to"}, plain...)...)
			if got := inOrder(o.do("SMEMBERS", "to")); !slices.Equal(got, names) {
				t.Fatalf("S%sSTORE %v stores %d members, want %d", op, plain, len(got), len(names))
			}
			o.do(append([]string{"Z" + op + "STORE", "to", fmt.Sprint(len(scored))}, scored...)...)
			for _, cmd := range [][]string{append([]string{"Z" + op, fmt.Sprint(len(scored))}, append(scored, "WITHSCORES")...), {"ZRANGE", "to", "0", "-1", "WITHSCORES"}} {
				got := []string{}
				for pair := range slices.Chunk(o.do(cmd...).Elems, 2) {
					got = append(got, fmt.Sprintf("%04.0f %s", pair[1].Float, pair[0].Str))
				}
				if !slices.Equal(got, ranked) {
					t.Fatalf("%.60v gives %.200v, want %.200v", cmd, got, ranked)
				}
			}
		}
	}
}

// Of a few members those of the first set come first, and are stored so: all nodes, whatever
// program they run, must have the same rows.
func TestAFewMembersStayInTheirOrder(t *testing.T) {
	play(t, newOurs(), `
		SADD more c b a => 3
		SADD less b d => 2
		SADD least a => 1
		SUNION more less least => ["c" "b" "a" "d"]
		SUNIONSTORE to less more => 4
		SMEMBERS to => ["b" "d" "c" "a"]
		SINTERSTORE to more less more => 1
		SDIFFSTORE to more least => 2
		SMEMBERS to => ["c" "b"]
		SINTER more more => ["c" "b" "a"]
	`)
}

// inOrder gives the elements of a set.
func inOrder(r command.Reply) []string {
	out := []string{}
	for _, e := range r.Elems {
		out = append(out, string(e.Str))
	}
	slices.Sort(out)
	return out
}

// Many sets are gone through once: neither the result so far nor the first set is, again for
// each of them.
func TestCombiningManySetsTakesRoomForTheResult(t *testing.T) {
	o := newOurs()
	first := []string{"SADD", "first"}
	for i := range 5000 {
		first = append(first, fmt.Sprint("member ", i))
	}
	o.do(first...)
	many := []string{}
	for i := range 500 {
		key := fmt.Sprint("set ", i)
		o.do("SADD", key, fmt.Sprint("member ", 10*i), fmt.Sprint("other ", i), fmt.Sprint("another ", i))
		many = append(many, key)
	}
	for _, cmd := range [][]string{append([]string{"SDIFF", "first"}, many...), append([]string{"SUNION", "first"}, many...)} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		reply := o.do(cmd...)
		runtime.ReadMemStats(&after)
		if want := map[string]int{"SDIFF": 4500, "SUNION": 6000}[cmd[0]]; len(reply.Elems) != want {
			t.Errorf("%s gives %d members, want %d", cmd[0], len(reply.Elems), want)
		}
		if took := (after.TotalAlloc - before.TotalAlloc) >> 20; took > 8 {
			t.Errorf("%s of %d sets takes %d MB", cmd[0], len(cmd)-1, took)
		}
	}
}
