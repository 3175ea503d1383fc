package redis_test

import (
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

var update = flag.Bool("update", false, "rewrite testdata/resp/costs.golden from what the code does now")

// wastefulKeys makes those that wastefulCases are about.
func (l *large) wastefulKeys(string) {
	long := strings.Repeat("a", 8000)
	l.do("MSET", "long", strings.Repeat("v", 1<<20), "float", "1e4900", "text", long[:1000])
	l.do("SETBIT", "hollow", "8000000", "1")
	l.do(slices.Concat([]string{"PFADD", "sparse"}, numbers("", 1500))...)
	l.do(slices.Concat([]string{"PFADD", "dense"}, numbers("", 5000))...)
	l.do(slices.Concat([]string{"SADD", "small"}, numbers("", 64))...)
	l.do(slices.Concat([]string{"SADD", "numbers"}, numbers("", 1000))...)
	l.do(slices.Concat([]string{"SADD", "alike"}, numbers(long, 300))...)
	l.do(slices.Concat([]string{"SADD", "names"}, numbers(long[:300], 300))...)
	l.do(slices.Concat([]string{"RPUSH", "digits"}, numbers("0."+strings.Repeat("1", 700), 300))...)
	for i := range 1000 {
		l.do("GEOADD", "places", "10", fmt.Sprintf("50.0001%03d", i*7919%1000), strconv.Itoa(i))
	}
	l.do("XGROUP", "CREATE", "jobs", "g", "0", "MKSTREAM")
	for _, worker := range numbers("worker", l.n/5) {
		l.do("XADD", "jobs", "*", "do", "this")
		l.do("XREADGROUP", "GROUP", "g", worker, "STREAMS", "jobs", ">")
	}
}

func numbers(prefix string, n int) (out []string) {
	for i := range n {
		out = append(out, prefix+strconv.Itoa(i))
	}
	return out
}

// wastefulCases are commands that take long for the rows that they look at and write. "a×3" is three arguments.
func wastefulCases() (cases []largeCase) {
	const runs = 4000 // of 264 bytes, in a payload that is compressed and one byte short
	packed := "\x00a" + strings.Repeat("\xe0\xff\x00", runs)
	length := func(n int) string { return string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(n))) }
	cases = append(cases, largeCase{kind: "wasteful", args: []string{"RESTORE", "to", "0", sealed("\x00\xc3" + length(len(packed)) + length(2+264*runs) + packed)}})
	for _, line := range []string{
		"BITOP AND to long absent×500", "BITOP OR to long×20", "BITOP OR to hollow×20", "BITCOUNT long", "BITCOUNT hollow", "EXISTS long×20",
		"PFMERGE to sparse", "PFMERGE to absent", "PFMERGE to dense×100", "PFMERGE dense sparse×100", "PFADD sparse 1×1000", "PFCOUNT sparse×100",
		"INCRBYFLOAT float 1", "INCRBYFLOAT to 1e-4900", "HINCRBYFLOAT to f 1e-4900", "LCS text text", "DUMP long", "DUMP alike",
		"SINTERSTORE to small×200", "SUNIONSTORE to small×200", "SUNIONSTORE to numbers×100", "SUNIONSTORE to alike×20", "SDIFFSTORE to numbers absent×1000",
		"SORT alike ALPHA LIMIT 0 1 STORE to", "SORT numbers LIMIT 0 1 STORE to", "SORT digits LIMIT 0 1 STORE to", "SORT numbers STORE to GET " + strings.Repeat("a", 100_000),
		"SORT numbers STORE to BY secret:*" + strings.Repeat("a", 100_000), "SORT_RO numbers" + strings.Repeat(" GET #", 100),
		"SSCAN names 0 COUNT 1000 MATCH *" + strings.Repeat("a", 150) + "b", "SRANDMEMBER small -10000", "SRANDMEMBER numbers -1000",
		"GEOSEARCHSTORE to places FROMLONLAT 10 50 BYRADIUS 10 m", "GEOSEARCHSTORE to places FROMLONLAT 10 50 BYBOX 9 9 km COUNT 1",
		"GEOSEARCH places FROMLONLAT 10 50 BYBOX 9 9 km WITHCOORD WITHDIST", "XAUTOCLAIM jobs g heir 0 0 COUNT 100000 JUSTID",
	} {
		c := largeCase{kind: "wasteful"}
		for word := range strings.FieldsSeq(line) {
			arg, times, _ := strings.Cut(word, "×")
			n, _ := strconv.Atoi(times)
			c.args = append(c.args, slices.Repeat([]string{arg}, max(n, 1))...)
		}
		cases = append(cases, c)
	}
	return cases
}

// eachCost calls fn with a name for each case, and with what carries it out and takes it back.
func (l *large) eachCost(fn func(name string, attempt func() keyspace.Cost)) {
	kinds, cases := l.kinds(), append(l.cases(), wastefulCases()...)
	kinds["wasteful"] = l.wastefulKeys
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		kinds[kind]("k")
		l.disk.checkpoint(l.t)
		for _, c := range cases {
			if c.kind != kind {
				continue
			}
			raw := command.New(c.args...)
			fn(fmt.Sprintf("%s: %.56s", kind, strings.Trim(strconv.QuoteToASCII(strings.Join(c.args, " ")), `"`)), func() keyspace.Cost {
				spent, _ := l.disk.attempt(l.table.Find(raw[0]), command.Call{Now: l.now, Index: l.index + 1}, raw, unlimited)
				return spent
			})
		}
		l.do("FLUSHALL")
	}
}

// What a write counts decides whether it is done. Programs of one feature level have to agree on it, so a figure of a
// write may change only with the level, however harmless the change looks.
func TestCommandsCountWhatTheyHaveCounted(t *testing.T) {
	t.Parallel()
	const path = "../../testdata/resp/costs.golden"
	got := []string{fmt.Sprintf("%9s %9s", "memory", "work")}
	newLarge(t, 1500).eachCost(func(name string, attempt func() keyspace.Cost) {
		cost := attempt()
		got = append(got, fmt.Sprintf("%9d %9d  %s", cost.Memory, cost.Work, strings.TrimSpace(name)))
	})
	if *update {
		if err := os.WriteFile(path, []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range got {
		if !strings.Contains(string(want), line+"\n") {
			t.Errorf("%s does not have\n%s", path, line)
		}
	}
}

// BenchmarkWork shows how long a unit of work is for commands that take long. One with far more than 100 ns
// has a loop that does not count (keyspace.Tx.Work), and can stop a group for that much longer.
func BenchmarkWork(b *testing.B) {
	newLarge(b, 100_000).eachCost(func(name string, attempt func() keyspace.Cost) {
		b.Run(name, func(b *testing.B) {
			var work int64
			for b.Loop() {
				work += attempt().AllWork()
			}
			b.ReportMetric(float64(b.Elapsed())/float64(work), "ns/work")
		})
	})
}
