package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// What a node costs when it holds much: see make large and make huge. The tests
// here judge nothing that depends on time; the figures go into
// docs/benchmarks.md.

// TestLargeFigures fills a node with PARLOR_LARGE_KEYS keys, of which every
// fifth is a hash like a visitor's, and compares what a SET and an HGETALL cost
// with what they cost at a node with 10 000. Then it starts the node anew, floods it, and
// measures how long a flush of all keys keeps it busy.
func TestLargeFigures(t *testing.T) {
	keys, err := strconv.Atoi(os.Getenv("PARLOR_LARGE_KEYS"))
	if err != nil {
		t.Skip("set PARLOR_LARGE_KEYS to how many keys the figures are wanted for")
	}
	const few = 10_000
	if keys <= few {
		t.Fatalf("PARLOR_LARGE_KEYS must be more than %d", few)
	}
	g := startGroup(t, 1, demoSite())
	m := g.members[0]
	memory := watchMemory(t, m)

	begun := time.Now()
	fillKeys(t, m, 0, keys)
	t.Logf("%d keys written in %.0f s", keys, time.Since(begun).Seconds())
	waitCheckpoint(t, m)
	v := gauges(t.Context(), m)
	t.Logf("the table is %.0f MB, %.0f MB of it free", v["parlor_table_bytes"]/(1<<20), v["parlor_table_free_pages"]*4096/(1<<20))
	t.Logf("%s", memory)

	small := startGroup(t, 1, nil).members[0]
	fillKeys(t, small, 0, few)
	compareCosts(t, []keyChoice{{"few", small, few, few}, {"hot", m, keys, few}, {"any", m, keys, keys}})

	for _, how := range []string{"killed", "killed in the middle of writes"} {
		if how != "killed" {
			fillKeys(t, m, 0, 200_000)
		}
		if err := m.kill(); err != nil {
			t.Fatal(err)
		}
		begun = time.Now()
		g.mustStart(t, m)
		t.Logf("ready %.1f s after the start of a node that was %s", time.Since(begun).Seconds(), how)
	}
	imports := flood{keys: keys, clients: 1, pipeline: 500}
	imports.killIn(t, g)
	imports.beside(t, g, g.leader(t))
	t.Logf("%s", memory)
	flushed(t, m)
	t.Logf("%s", memory)
}

// flushed removes all keys, and measures writes until nothing is left of them.
func flushed(t *testing.T, m *member) {
	t.Helper()
	waitCheckpoint(t, m)
	t.Logf("quiet:             %s", writesFor(t, m.resp, 15*time.Second, nil))
	c := dialRaw(t, m.resp)
	c.send("FLUSHALL")
	c.flush(t, 1)
	c.close()
	begun, over := time.Now(), make(chan struct{})
	var took atomic.Int64
	go func() {
		defer close(over)
		for t.Context().Err() == nil {
			v := gauges(t.Context(), m)
			if left, ok := v["parlor_garbage_left"]; ok && left == 0 && v["parlor_garbage_rows_total"] > 0 && v["parlor_checkpoint_running"] == 0 {
				took.Store(int64(time.Since(begun)))
				break
			}
			time.Sleep(100 * time.Millisecond)
		}
		for t.Context().Err() == nil && gauges(t.Context(), m)["parlor_table_compaction_running"] > 0 {
			time.Sleep(100 * time.Millisecond)
		}
	}()
	t.Logf("while it is taken: %s", writesFor(t, m.resp, 0, over))
	v := gauges(t.Context(), m)
	t.Logf("all that was flushed is removed after %.0f s, %.0f rows; the table is %.0f MB after %.0f s, %.0f compactions", time.Duration(took.Load()).Seconds(),
		v["parlor_garbage_rows_total"], v["parlor_table_bytes"]/(1<<20), time.Since(begun).Seconds(), v["parlor_table_compactions_total"])
}

// isHash says which keys of TestLargeFigures are hashes.
func isHash(i int) bool { return i%5 == 0 }

func largeKey(i int) string {
	if isHash(i) {
		return fmt.Sprintf("person:%09d", i)
	}
	return fmt.Sprintf("key:%09d", i)
}

var largeText = strings.Repeat("x", 100)

// visitorLike are fields like those of a visitor.
func visitorLike(i int) []string {
	n := strconv.Itoa(i)
	return []string{"name", "Visitor " + n, "email", "visitor" + n + "@example.com", "locale", "de-DE", "country", "DE", "referrer",
		"https://www.example.com/search?q=" + n, "page", "https://shop.example.com/products/" + n, "agent", "Mozilla/5.0 (X11; Linux x86_64)",
		"first_seen", "1795400000000", "last_seen", "1795400000000", "visits", "3", "pages", "17", "segment", "returning"}
}

// fillKeys writes the keys from from to to.
func fillKeys(t *testing.T, m *member, from, to int) {
	t.Helper()
	var writers sync.WaitGroup
	const parallel, some = 4, 500
	for w := range parallel {
		writers.Go(func() {
			c := dialRaw(t, m.resp)
			defer c.close()
			for at := from + w*some; at < to; at += parallel * some {
				for busy := true; busy; {
					end := min(at+some, to)
					for i := at; i < end; i++ {
						if isHash(i) {
							c.send(append([]string{"HSET", largeKey(i)}, visitorLike(i)...)...)
						} else {
							c.send("SET", largeKey(i), largeText)
						}
					}
					busy = false
					for _, r := range c.flush(t, end-at) {
						if mayRetry(r) {
							busy = true
						} else if r[0] == '-' {
							t.Errorf("filling: %.100s", r)
							return
						}
					}
				}
			}
		})
	}
	writers.Wait()
	if t.Failed() {
		t.FailNow()
	}
}

// keyChoice is some of the keys that a node has, spread evenly.
type keyChoice struct {
	name       string
	m          *member
	keys, some int
}

func (k keyChoice) pick(hash bool) string {
	i := rand.IntN(k.some) * (k.keys / k.some)
	for isHash(i) != hash {
		i = (i + 1) % k.keys
	}
	return largeKey(i)
}

// keyLoad is n times SET or HGETALL.
type keyLoad struct {
	command          string
	clients, pipe, n int
}

func (l keyLoad) run(t *testing.T, k keyChoice) {
	var clients sync.WaitGroup
	for range l.clients {
		clients.Go(func() {
			c := dialRaw(t, k.m.resp)
			defer c.close()
			for left := l.n / l.clients; left > 0; left -= l.pipe {
				for range l.pipe {
					if l.command == "SET" {
						c.send("SET", k.pick(false), largeText)
					} else {
						c.send("HGETALL", k.pick(true))
					}
				}
				for _, r := range c.flush(t, l.pipe) {
					if r[0] == '-' {
						t.Errorf("%s: %.100s", l.command, r)
						return
					}
				}
			}
		})
	}
	clients.Wait()
}

// compareCosts tells what a command costs with each choice of keys, in time that passes
// and in that of the node's processor. They take short turns: a machine's speed differs
// more from one minute to the next than they do.
func compareCosts(t *testing.T, choices []keyChoice) {
	t.Helper()
	const turns = 15
	tell := func(what string, all []time.Duration, n int) {
		line := fmt.Sprintf("%-44s", what)
		for i, d := range all {
			line += fmt.Sprintf("  %s %7.1f µs %.2f ×", choices[i].name, float64(d.Microseconds())/float64(n), float64(d)/float64(all[0]))
		}
		t.Log(line)
	}
	for _, l := range []keyLoad{
		{"HGETALL", 1, 1, 4000}, {"HGETALL", 50, 1, 10_000}, {"HGETALL", 8, 16, 25_600},
		{"SET", 1, 1, 500}, {"SET", 50, 1, 5000}, {"SET", 8, 16, 12_800},
	} {
		for _, k := range choices {
			waitCheckpoint(t, k.m)
		}
		for _, k := range choices {
			k.warm(t, l.command == "HGETALL")
		}
		took, used := make([]time.Duration, len(choices)), make([]time.Duration, len(choices))
		for range turns {
			for i, k := range choices {
				begun, before := time.Now(), processorTime(t, k.m)
				l.run(t, k)
				took[i] += time.Since(begun)
				used[i] += processorTime(t, k.m) - before
			}
		}
		what := fmt.Sprintf("%s, %d × %d", l.command, l.clients, l.pipe)
		tell(what, took, turns*l.n)
		tell(what+", processor", used, turns*l.n)
	}
	l := keyLoad{"SET", 8, 16, 102_400}
	var used []time.Duration
	for _, k := range choices {
		waitCheckpoint(t, k.m)
		before := processorTime(t, k.m)
		l.run(t, k)
		waitCheckpoint(t, k.m)
		used = append(used, processorTime(t, k.m)-before)
	}
	tell("SET, 8 × 16, processor, with the checkpoint", used, l.n)
}

// warm has the node look at a tenth of the keys, which has the system bring their pages, and
// those around them, into its memory.
func (k keyChoice) warm(t *testing.T, hashes bool) {
	c := dialRaw(t, k.m.resp)
	defer c.close()
	const some = 500
	for left := k.some / 10; left > 0; left -= some {
		for range some {
			c.send("TYPE", k.pick(hashes))
		}
		c.flush(t, some)
	}
}
