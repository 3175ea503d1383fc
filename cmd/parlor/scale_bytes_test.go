package main

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	machine "github.com/parlorchat/parlor/metric/memory"
)

// TestHugeFigures fills a node with PARLOR_HUGE gigabytes of values of 1 to 7 KB,
// half of them in order and the rest not, reads and writes them at random,
// starts it anew and has it compact its table. It looks at the memory that is
// the node's own all the time, which must stay below 1 GB. Only where the test itself
// has so little, in a container or a control group, the page cache has no more either.
func TestHugeFigures(t *testing.T) {
	gigabytes, err := strconv.ParseFloat(os.Getenv("PARLOR_HUGE"), 64)
	if err != nil {
		t.Skip("set PARLOR_HUGE to how many gigabytes the figures are wanted for")
	}
	if machine.Limit() > 1<<30 {
		t.Setenv("GOMEMLIMIT", "1GiB") // as on a small machine
	}
	g := startGroup(t, 1, nil)
	m := g.members[0]
	memory := watchMemory(t, m)
	h := &huge{m: m, values: int(gigabytes * (1 << 30) / hugeValue), going: 3}
	defer h.progress(t, memory)()
	begun := time.Now()
	h.fill(t, 0, h.values/2, func(i int) int { return i })
	t.Logf("%.1f GB written in order in %.0f s; %d times told to wait", gigabytes/2, time.Since(begun).Seconds(), h.busy.Load())
	begun = time.Now()
	h.fill(t, h.values/2, h.values, func(i int) int { return h.values/2 + scattered(i-h.values/2, h.values-h.values/2) })
	t.Logf("%.1f GB written out of order in %.0f s; %d times told to wait", gigabytes/2, time.Since(begun).Seconds(), h.busy.Load())
	waitCheckpoint(t, m)
	h.tell(t, memory)

	h.use(t, 30*time.Second)
	h.crowd(t, "GET", 10*time.Second)
	h.crowd(t, "SET", 10*time.Second)
	t.Logf("%s", memory)
	if err := m.kill(); err != nil {
		t.Fatal(err)
	}
	begun = time.Now()
	g.mustStart(t, m)
	t.Logf("ready %.1f s after the start of a node that was killed", time.Since(begun).Seconds())
	h.use(t, 15*time.Second)
	h.tell(t, memory)

	begun = time.Now()
	h.shrink(t)
	t.Logf("three values in five removed in %.0f s; %d times told to wait", time.Since(begun).Seconds(), h.busy.Load())
	compacted := gauges(t.Context(), m)["parlor_table_compactions_total"]
	begun = time.Now()
	for gauges(t.Context(), m)["parlor_table_compactions_total"] == compacted {
		if time.Since(begun) > time.Hour {
			t.Fatal("the table is not compacted")
		}
		h.use(t, 15*time.Second)
	}
	t.Logf("compacted after %.0f s", time.Since(begun).Seconds())
	h.tell(t, memory)
	h.check(t)
	if most := memory.most(); most > 1<<30 {
		t.Errorf("the node took %d MB of memory of its own, more than 1 GB", most>>20)
	}
}

// hugeValue is how many bytes a value of TestHugeFigures has on average.
const hugeValue = 4 << 10

func hugeSize(i int) int { return hugeValue/4 + i*7919%(3*hugeValue/2) }

type huge struct {
	m      *member
	values int
	going  int          // of five, by shrink
	busy   atomic.Int64 // times that a write was refused because checkpoints did not keep up, or timed out

	restoring atomic.Bool // no majority has the table: after a while the leader says so
}

func hugeKey(i int) string { return fmt.Sprintf("huge:%09d", i) }

// hugeText is the value at a key: nothing that compresses, and told apart.
func hugeText(i int) string {
	size := hugeSize(i)
	b := make([]byte, 0, size+24)
	r := rand.New(rand.NewPCG(uint64(i), 1))
	b = strconv.AppendInt(b, int64(i), 10)
	for len(b) < size {
		u := r.Uint64()
		b = append(b, byte(u), byte(u>>8), byte(u>>16), byte(u>>24), byte(u>>32), byte(u>>40), byte(u>>48), byte(u>>56))
	}
	return string(b[:size])
}

// scattered gives each number below n once, in an order that jumps about.
func scattered(i, n int) int { return int(uint64(i) * 2_654_435_761 % uint64(n)) }

func (h *huge) fill(t *testing.T, from, to int, number func(i int) int) {
	t.Helper()
	var writers sync.WaitGroup
	const parallel, some = 8, 64
	for w := range parallel {
		writers.Go(func() {
			c := dialRaw(t, h.m.resp)
			defer c.close()
			for at := from + w*some; at < to; at += parallel * some {
				if !h.insist(t, c, numbers(at, min(at+some, to), number), func(i int) { c.send("SET", hugeKey(i), hugeText(i)) }) {
					return
				}
			}
		})
	}
	writers.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// insist sends a write for each of some values, again as long as it is told to wait, and
// says whether none has failed.
func (h *huge) insist(t *testing.T, c *rawClient, left []int, send func(i int)) bool {
	for len(left) > 0 {
		for _, i := range left {
			send(i)
		}
		again := left[:0]
		for j, r := range c.flush(t, len(left)) {
			if mayRetry(r) || h.restoring.Load() && bytes.HasPrefix(r, []byte("-CLUSTERDOWN")) {
				h.busy.Add(1)
				again = append(again, left[j])
			} else if r[0] == '-' {
				t.Errorf("writing: %.100s", r)
				return false
			}
		}
		left = again
	}
	return true
}

// progress tells now and then how far it has come, until it is ended.
func (h *huge) progress(t *testing.T, memory *memoryWatch) (end func()) {
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-time.After(time.Minute):
				v := gauges(t.Context(), h.m)
				t.Logf("… the table is %.1f GB, rows in memory %.0f MB; %s", v["parlor_table_bytes"]/(1<<30), v["parlor_overlay_bytes"]/(1<<20), memory)
			case <-stop:
				return
			}
		}
	}()
	return func() { close(stop); <-ended }
}

// mayRetry says whether a write that sets what it sets is to be sent again: it
// was refused, or its outcome is unknown.
func mayRetry(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-BUSY")) || bytes.HasPrefix(reply, []byte("-UNKNOWN"))
}

func numbers(from, to int, number func(i int) int) []int {
	out := make([]int, 0, to-from)
	for i := from; i < to; i++ {
		out = append(out, number(i))
	}
	return out
}

// use reads and writes values at random, four clients as fast as they get
// answers, one write in four.
func (h *huge) use(t *testing.T, d time.Duration) {
	t.Helper()
	took := h.run(t, d, slices.Repeat([]func() (string, []string){func() (string, []string) {
		return h.random([]string{"SET", "GET", "GET", "GET"}[rand.IntN(4)])
	}}, 4))
	doing := "alone"
	if v := gauges(t.Context(), h.m); v["parlor_table_compaction_running"] > 0 {
		doing = "beside a compaction"
	}
	tellTimes(t, doing, d, took)
}

// crowd has fifty clients read or write values at random, and one more read the same key
// every millisecond: he needs no disk, and should not wait for theirs.
func (h *huge) crowd(t *testing.T, command string, d time.Duration) {
	t.Helper()
	clients := slices.Repeat([]func() (string, []string){func() (string, []string) { return h.random(command) }}, 50)
	every := time.NewTicker(time.Millisecond)
	defer every.Stop()
	tellTimes(t, "in a crowd", d, h.run(t, d, append(clients, func() (string, []string) {
		<-every.C
		return "GET of one value", []string{"GET", hugeKey(0)}
	})))
}

// random gives a GET or a SET of some value, and what it is called.
func (h *huge) random(command string) (what string, args []string) {
	what, i := command+" of a random value", rand.IntN(h.values)
	if command == "GET" {
		return what, []string{command, hugeKey(i)}
	}
	if !h.stays(i) {
		i -= i % 5
	}
	return what, []string{command, hugeKey(i), hugeText(i)}
}

// run has clients send one command after the other, and tells how long these took, by what
// they call them.
func (h *huge) run(t *testing.T, d time.Duration, clients []func() (what string, args []string)) map[string][]time.Duration {
	var running sync.WaitGroup
	var mu sync.Mutex
	took := map[string][]time.Duration{}
	deadline := time.Now().Add(d)
	for _, next := range clients {
		running.Go(func() {
			c := dialRaw(t, h.m.resp)
			defer c.close()
			for time.Now().Before(deadline) {
				what, args := next()
				begun := time.Now()
				c.send(args...)
				if r := c.flush(t, 1)[0]; mayRetry(r) {
					h.busy.Add(1)
					continue
				} else if r[0] == '-' {
					t.Errorf("%s: %.100s", what, r)
					return
				}
				mu.Lock()
				took[what] = append(took[what], time.Since(begun))
				mu.Unlock()
			}
		})
	}
	if running.Wait(); t.Failed() {
		t.FailNow()
	}
	return took
}

func tellTimes(t *testing.T, doing string, d time.Duration, took map[string][]time.Duration) {
	t.Helper()
	for _, what := range slices.Sorted(maps.Keys(took)) {
		all := took[what]
		slices.Sort(all)
		at := func(share float64) time.Duration {
			return all[int(share*float64(len(all)-1))].Round(10 * time.Microsecond)
		}
		t.Logf("%s, %s: %.0f a second, p50 %v, p99 %v, longest %v", what, doing, float64(len(all))/d.Seconds(), at(0.5), at(0.99), at(1))
	}
}

// stays says which values shrink leaves.
func (h *huge) stays(i int) bool { return i%5 < 5-h.going }

func (h *huge) shrink(t *testing.T) {
	t.Helper()
	c := dialRaw(t, h.m.resp)
	defer c.close()
	const step = 835 // up to 500 go
	for at := 0; at < h.values; at += step {
		some := slices.DeleteFunc(numbers(at, min(at+step, h.values), func(i int) int { return i }), h.stays)
		if !h.insist(t, c, some, func(i int) { c.send("DEL", hugeKey(i)) }) {
			t.FailNow()
		}
	}
}

// check reads some of all values and compares them.
func (h *huge) check(t *testing.T) {
	t.Helper()
	c := dialRaw(t, h.m.resp)
	defer c.close()
	for range 20_000 {
		i := rand.IntN(h.values)
		c.send("GET", hugeKey(i))
		r := c.flush(t, 1)[0]
		want := fmt.Sprintf("$%d\r\n%s\r\n", hugeSize(i), hugeText(i))
		if !h.stays(i) {
			want = "$-1\r\n"
		}
		if string(r) != want {
			t.Fatalf("value %d is %.40q…, want %.40q…", i, r, want)
		}
	}
}

func (h *huge) tell(t *testing.T, memory *memoryWatch) {
	t.Helper()
	v := gauges(t.Context(), h.m)
	t.Logf("the table is %.1f GB, %.1f GB of it free; folder %.1f GB; %s", v["parlor_table_bytes"]/(1<<30), v["parlor_table_free_pages"]*4096/(1<<30),
		float64(folderSize(t, h.m.dataDir))/(1<<30), memory)
}
