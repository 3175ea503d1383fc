package redis_test

import (
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
	"github.com/parlorchat/parlor/testdata/long"
)

// large is keys of n elements each, on the table of a node: half of them in the
// data file.
type large struct {
	t     testing.TB
	disk  *node
	table *command.Table
	n     int
	index uint64
	now   int64
}

func newLarge(t testing.TB, n int) *large {
	l := &large{t: t, disk: openSized(t, t.TempDir(), 16<<30), table: command.NewTable(redis.Commands()), n: n, now: 1_700_000_000_000}
	t.Cleanup(func() {
		if err := l.disk.db.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

func (l *large) do(args ...string) (command.Reply, time.Duration) {
	l.index++
	raw := command.New(args...)
	call := command.Call{Now: l.now, Index: l.index}
	began := time.Now()
	r := l.disk.run(l.t, l.table.Find(raw[0]), call, raw)
	took := time.Since(began)
	if err := r.Err(); err != nil {
		l.t.Fatalf("%.80q: %v", args, err)
	}
	return r, took
}

// fill makes a key with l.n elements.
func (l *large) fill(key string, head []string, element func(i int) []string) {
	args := append([]string{}, head...)
	for i := range l.n {
		args = append(args, element(i)...)
		if i%5000 == 4999 || i == l.n-1 {
			l.do(args...)
			args = append([]string{}, head...)
		}
		if i == l.n/2 {
			l.disk.checkpoint(l.t)
		}
	}
}

func (l *large) name(i int) string { return fmt.Sprintf("element:%08d", i*7919%l.n) }

// kinds make the keys that cases are about.
func (l *large) kinds() map[string]func(key string) {
	n, name := l.n, l.name
	kinds := map[string]func(key string){
		"hash": func(key string) {
			l.fill(key, []string{"HSET", key}, func(i int) []string { return []string{name(i), "value"} })
		},
		"set": func(key string) {
			l.fill(key, []string{"SADD", key}, func(i int) []string { return []string{name(i)} })
		},
		"zset": func(key string) {
			l.fill(key, []string{"ZADD", key}, func(i int) []string { return []string{strconv.Itoa(i), name(i)} })
		},
		"list": func(key string) {
			l.fill(key, []string{"RPUSH", key}, func(i int) []string { return []string{name(i)} })
		},
		"string": func(key string) {
			var b strings.Builder
			for i := range n {
				b.WriteString(name(i))
				if i == n/2 || i == n-1 {
					l.do("APPEND", key, b.String())
					b.Reset()
					l.disk.checkpoint(l.t)
				}
			}
		},
		"stream": func(key string) {
			for i := range n {
				l.do("XADD", key, fmt.Sprintf("%d-1", i+1), "field", "value")
				if i == n/2 {
					l.disk.checkpoint(l.t)
				}
			}
		},
	}
	beside := func(i int) string { return fmt.Sprintf("element:%08d", i+n/2) } // half of them are in the other key as well
	kinds["two sets"] = func(key string) {
		kinds["set"](key)
		l.fill("beside", []string{"SADD", "beside"}, func(i int) []string { return []string{beside(i)} })
	}
	kinds["two zsets"] = func(key string) {
		kinds["zset"](key)
		l.fill("beside", []string{"ZADD", "beside"}, func(i int) []string { return []string{strconv.Itoa(i), beside(i)} })
	}
	kinds["set and many"] = func(key string) {
		kinds["set"](key)
		for i := range 100 {
			l.do("SADD", fmt.Sprint("few ", i), name(i), "other")
		}
	}
	kinds["group"] = func(key string) {
		kinds["stream"](key)
		l.do("XGROUP", "CREATE", key, "g", "0")
		for i := 0; i < n; i += 10_000 {
			l.do("XREADGROUP", "GROUP", "g", "c", "COUNT", "10000", "STREAMS", key, ">")
		}
	}
	kinds["group of two"] = func(key string) {
		kinds["group"](key)
		l.do("XAUTOCLAIM", key, "g", "other", "0", strconv.Itoa(n/2-50), "COUNT", "100", "JUSTID")
	}
	return kinds
}

// largeCase is a command on the key "k".
type largeCase struct {
	kind string
	want int64 // of the reply, if it is a number
	args []string
}

func (l *large) cases() []largeCase {
	n, name := l.n, l.name
	many := []string{"SDIFFSTORE", "to", "k"}
	for i := range 100 {
		many = append(many, fmt.Sprint("few ", i))
	}
	size := int64(n * len(name(0))) // of the string
	half, most := strconv.Itoa(n/2), strconv.Itoa(n-10)
	return []largeCase{
		{"hash", 1, []string{"EXPIRE", "k", "100"}}, {"hash", 0, []string{"RENAME", "k", "to"}}, {"hash", 1, []string{"DEL", "k"}}, {"hash", 1, []string{"UNLINK", "k"}}, {"hash", 0, []string{"SET", "k", "v"}}, {"hash", 1, []string{"COPY", "k", "to"}}, {"hash", 0, []string{"FLUSHALL"}},
		{"set", 1, []string{"DEL", "k"}}, {"set", int64(n), []string{"SUNIONSTORE", "to", "k", "absent"}}, {"set", int64(n), []string{"SINTERSTORE", "to", "k", "k"}}, {"set", int64(n), []string{"SDIFFSTORE", "to", "k", "absent"}}, {"set", 0, []string{"SDIFFSTORE", "to", "k", "k"}}, {"set", 0, []string{"SPOP", "k", half}},
		{"set", 10, []string{"SORT", "k", "ALPHA", "LIMIT", "0", "10", "STORE", "to"}}, {"set", int64(n), []string{"SORT", "k", "ALPHA", "STORE", "to"}},
		{"two sets", int64(n + n/2), []string{"SUNIONSTORE", "to", "k", "beside"}}, {"two sets", int64(n - n/2), []string{"SINTERSTORE", "to", "k", "beside"}}, {"two sets", int64(n / 2), []string{"SDIFFSTORE", "to", "k", "beside"}}, {"set and many", int64(n - 100), many},
		{"two zsets", int64(n + n/2), []string{"ZUNIONSTORE", "to", "2", "k", "beside"}}, {"two zsets", int64(n - n/2), []string{"ZINTERSTORE", "to", "2", "k", "beside"}}, {"two zsets", int64(n / 2), []string{"ZDIFFSTORE", "to", "2", "k", "beside"}}, {"zset", 10, []string{"SORT", "k", "BY", "nosort", "LIMIT", "0", "10", "STORE", "to"}},
		{"zset", 1, []string{"DEL", "k"}}, {"zset", int64(n - 9), []string{"ZREMRANGEBYRANK", "k", "0", strconv.Itoa(n - 10)}}, {"zset", int64(n / 2), []string{"ZREMRANGEBYSCORE", "k", "-inf", "(" + half}}, {"zset", int64(n), []string{"ZREMRANGEBYSCORE", "k", "-inf", "inf"}}, {"zset", int64(n), []string{"ZUNIONSTORE", "to", "1", "k"}}, {"zset", int64(n), []string{"ZRANGESTORE", "to", "k", "0", "-1"}}, {"zset", 0, []string{"ZPOPMIN", "k", half}}, {"zset", int64(n / 2), []string{"ZRANK", "k", name(n / 2)}}, {"zset", int64(n), []string{"ZCOUNT", "k", "-inf", "inf"}},
		{"list", 1, []string{"DEL", "k"}}, {"list", 0, []string{"LTRIM", "k", "0", "9"}}, {"list", 0, []string{"LTRIM", "k", "10", "-1"}}, {"list", 0, []string{"LTRIM", "k", half, "-1"}}, {"list", 1, []string{"LREM", "k", "0", name(n / 2)}}, {"list", int64(n + 1), []string{"LINSERT", "k", "BEFORE", name(n / 2), "new"}}, {"list", 0, []string{"LSET", "k", half, "new"}}, {"list", 0, []string{"LPOP", "k", most}}, {"list", int64(n / 2), []string{"LPOS", "k", name(n / 2)}},
		{"string", 1, []string{"DEL", "k"}}, {"string", 0, []string{"SETBIT", "k", "8", "1"}}, {"string", size + 3, []string{"APPEND", "k", "end"}}, {"string", size, []string{"SETRANGE", "k", "100", "new"}}, {"string", 0, []string{"BITFIELD", "k", "INCRBY", "u8", "#100", "1"}}, {"string", size, []string{"STRLEN", "k"}}, {"string", 0, []string{"GETRANGE", "k", "-100", "-1"}}, {"string", 1, []string{"GETBIT", "k", "9"}}, {"string", 1, []string{"COPY", "k", "to"}}, {"string", 0, []string{"RENAME", "k", "to"}}, {"string", 0, []string{"GET", "k"}}, {"string", size, []string{"BITOP", "AND", "to", "k", "k"}},
		{"stream", 1, []string{"DEL", "k"}}, {"stream", int64(n - 10), []string{"XTRIM", "k", "MAXLEN", "10"}}, {"stream", int64(n), []string{"XTRIM", "k", "MAXLEN", "0"}}, {"stream", 0, []string{"XADD", "k", "MAXLEN", "10", "*", "f", "v"}},
		{"group", 1, []string{"XGROUP", "DESTROY", "k", "g"}}, {"group", int64(n), []string{"XGROUP", "DELCONSUMER", "k", "g", "c"}}, {"group", int64(n - 10), []string{"XTRIM", "k", "MAXLEN", "10"}},
		{"set", 0, []string{"SPOP", "k", strconv.Itoa(n / 4)}}, {"zset", int64(n / 10), []string{"ZREMRANGEBYRANK", "k", "1", strconv.Itoa(n / 10)}}, {"zset", int64(n), []string{"GEOSEARCHSTORE", "to", "k", "FROMLONLAT", "0", "0", "BYRADIUS", "30000", "km"}},
		{"zset", int64(n - 10), []string{"ZREMRANGEBYRANK", "k", "10", "-1"}}, {"zset", int64(n - 10), []string{"ZRANGESTORE", "to", "k", "10", "-1"}},
		{"stream", int64(n - n/2), []string{"XTRIM", "k", "MAXLEN", half}},
		{"group of two", int64(n - 100), []string{"XGROUP", "DELCONSUMER", "k", "g", "c"}}, {"group of two", 100, []string{"XGROUP", "DELCONSUMER", "k", "g", "other"}},
	}
}

// What stops the state machine for how long, with keys of a million elements,
// and what the whole process works for it:
// PARLOR_LARGE=1000000 go test -run LargeKeys -timeout 60m -v, PARLOR_LARGE_ONLY names commands. Without it the keys are small,
// and only the answers count.
func TestLargeKeys(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n := 1500 // more than make a run of rows
	if s := os.Getenv("PARLOR_LARGE"); s != "" {
		var err error
		if n, err = strconv.Atoi(s); err != nil {
			t.Fatalf("PARLOR_LARGE: %v", err)
		}
	}
	l := newLarge(t, n)
	kinds := l.kinds()
	for _, c := range l.cases() {
		if kinds[c.kind] == nil {
			t.Fatal(c.kind)
		}
		if only := os.Getenv("PARLOR_LARGE_ONLY"); only != "" && !strings.Contains(only, c.args[0]) {
			continue
		}
		kinds[c.kind]("k")
		runtime.GC() // of what was before
		used := processorTime()
		r, took := l.do(c.args...)
		used = processorTime() - used
		if r.Kind == command.KindInt && r.Int != c.want {
			t.Errorf("%q answers %d, want %d", c.args, r.Int, c.want)
		}
		t.Logf("%-60.60s %10.3f ms, processor %8.1f ms", fmt.Sprint(c.args), float64(took.Microseconds())/1000, float64(used.Microseconds())/1000)
		if err := l.disk.db.View(func(rows storage.Reader, s storage.State) error { return keyspace.Verify(rows, s.Hash) }); err != nil {
			t.Fatalf("%q: %v", c.args, err)
		}
		l.do("FLUSHALL")
		l.disk.checkpoint(t)
	}
}

// A key may be larger than memory, so no write takes much before it has counted it. This test has the process to itself.
func TestWritesCountWhatTheyTake(t *testing.T) {
	long.Test(t)
	const budget = 16 << 10
	const steps = 300 << 10 // bytes that the steps of walks take besides; less than a slice of all elements
	l := newLarge(t, 15_000)
	kinds, cases := l.kinds(), l.cases()
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		kinds[kind]("k")
		l.disk.checkpoint(t) // or the first walk would put rows in order
		for _, c := range cases {
			raw := command.New(c.args...)
			spec := l.table.Find(raw[0])
			if c.kind != kind || !spec.Is(command.Write) {
				continue
			}
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, lack := l.disk.attempt(spec, command.Call{Now: l.now, Index: l.index + 1}, raw, keyspace.Cost{Memory: budget, Work: unlimited.Work})
			runtime.ReadMemStats(&after)
			// What a difference has walked is garbage at once, and a string has 16 MB at most.
			bounded := c.args[0] == "BITOP" || c.args[0] == "SDIFFSTORE" && lack == keyspace.NoLack
			if took := after.TotalAlloc - before.TotalAlloc; took > steps && !bounded {
				t.Errorf("%.60q has taken %d KB with a budget of %d", c.args, took>>10, budget>>10)
			}
		}
		l.do("FLUSHALL")
	}
}

// A writer is given copies of what is in the data file. This test has the process to itself.
func TestStringsThatWereLookedAtAreNotKept(t *testing.T) {
	long.Test(t)
	const keys, each = 40, 1 << 20
	l := newLarge(t, keys)
	var names []string
	for i := range keys {
		names = append(names, strconv.Itoa(i))
		l.do("SET", names[i], strings.Repeat("v", each))
	}
	l.do(append([]string{"RPUSH", "names"}, names...)...)
	l.disk.checkpoint(t)
	inUse := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, args := range [][]string{append([]string{"EXISTS"}, names...), append([]string{"BITOP", "OR", "to"}, names...), {"SORT", "names", "BY", "*->field", "STORE", "to"}} {
		raw, hash, before := command.New(args...), l.disk.db.State().Hash, inUse()
		batch := l.disk.db.Begin()
		call := command.Call{Tx: keyspace.NewWriter(batch, l.now, l.index+1, &hash), Now: l.now}
		if _, err := l.table.Find(raw[0]).Run(&call, raw); err != nil {
			t.Error(err)
		}
		if kept := inUse() - before; kept > keys*each/2 {
			t.Errorf("%s keeps %d MB", args[0], kept>>20)
		}
		runtime.KeepAlive(call)
		batch.Abort()
	}
}

// Nor is a search, or a read among writes, given copies of rows of which it answers nothing. This test has the process to itself.
func TestReadsInTheLogDoNotCopyWhatTheyPass(t *testing.T) {
	const elements, each = 400, 10_000
	l := newLarge(t, elements)
	for i, long := range numbers(strings.Repeat("v", each), elements) {
		l.do("HSET", "hash", strconv.Itoa(i), long)
		l.do("SADD", "set", long)
		l.do("RPUSH", "list", long)
	}
	l.disk.checkpoint(t)
	for _, line := range []string{"LPOS list no RANK -1", "LREM list -1 no", "HSCAN hash 0 COUNT 1000 MATCH no", "HRANDFIELD hash 390", "SSCAN set 0 COUNT 1000 MATCH no", "SINTERCARD 2 set set"} {
		raw := command.New(strings.Fields(line)...)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		l.disk.attempt(l.table.Find(raw[0]), command.Call{Now: l.now, Index: l.index + 1}, raw, unlimited)
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; took > elements*each/2 {
			t.Errorf("%s has taken %d KB", line, took>>10)
		}
	}
}

// Short elements take far more memory than their bytes say.
func TestMillionsAreNotGatheredForAReply(t *testing.T) {
	long.Test(t)
	t.Parallel()
	l := newLarge(t, 1<<21+1)
	l.do(append([]string{"SADD", "k"}, numbers("", l.n)...)...)
	for line, want := range map[string]string{
		"SORT_RO k LIMIT 0 1": "are not sorted for a reply", "ZUNION 1 k": "ask for less", "SRANDMEMBER k 3000000": "ask for less",
	} {
		raw := command.New(strings.Fields(line)...)
		if r := l.disk.run(t, l.table.Find(raw[0]), command.Call{Now: l.now}, raw); !strings.Contains(r.Text(), want) {
			t.Errorf("%s is answered %.60q", line, r.Text())
		}
	}
	if r, _ := l.do("SORT_RO", "k", "BY", "nosort", "LIMIT", "0", "1"); r.Len() != 1 {
		t.Errorf("the first one as it is kept: %s", show(r))
	}
	if r, _ := l.do("SSCAN", "k", "0", "COUNT", "1000000000"); r.Elems[0].Text() == "0" || r.Elems[1].Len() != 1<<20 {
		t.Errorf("a step of a scan gives %d, and cursor %s", r.Elems[1].Len(), r.Elems[0].Text())
	}
}

func TestWhatIsToldOfAStreamHasABound(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const pending, name = 17_000, 8000 // each counts twice, with its consumer
	l := newLarge(t, pending)
	l.kinds()["stream"]("k")
	l.do("XGROUP", "CREATE", "k", "g", "0")
	l.do("XREADGROUP", "GROUP", "g", strings.Repeat("c", name), "STREAMS", "k", ">")
	raw := command.New("XINFO", "STREAM", "k", "FULL", "COUNT", "0")
	if r := l.disk.run(t, l.table.Find(raw[0]), command.Call{Now: l.now}, raw); r.Text() != command.ErrReplyTooLarge.Error() {
		t.Errorf("the answer has %d bytes", r.Size())
	}
}
