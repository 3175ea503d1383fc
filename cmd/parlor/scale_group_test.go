package main

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node"
)

// TestHugeGroup is an operator's year with PARLOR_HUGE_GROUP gigabytes, on nodes that reckon with one:
// two nodes join the first, one is reseeded, a backup is taken and restored. A client writes all the while. Nobody may
// be sent the table more often than he needs it, or take more than 1 GB of his own; how long all this takes is only told.
// For the page cache see TestHugeFigures.
func TestHugeGroup(t *testing.T) {
	gigabytes, err := strconv.ParseFloat(os.Getenv("PARLOR_HUGE_GROUP"), 64)
	if err != nil {
		t.Skip("set PARLOR_HUGE_GROUP to how many gigabytes the table is to have")
	}
	t.Setenv("GOMEMLIMIT", "768MiB") // what a node sets for itself where it has 1 GB
	g := startGroup(t, 1, nil)
	first := g.members[0]
	memories := []*memoryWatch{watchMemory(t, first)}
	h := &huge{m: first, values: int(gigabytes * (1 << 30) / hugeValue)}
	h.fill(t, 0, h.values, func(i int) int { return i })
	fillScattered(t, h)
	waitCheckpoint(t, first)
	h.tell(t, memories[0])

	step := func(what string, do func(), tables ...float64) {
		t.Helper()
		begun, stop := time.Now(), h.writeOn(t)
		defer stop()
		do()
		g.awaitAll(t)
		t.Logf("%s: %.0f s; longest without an acknowledged write %.2f s", what, time.Since(begun).Seconds(), stop().Seconds())
		g.agree(t)
		for i, m := range g.members {
			if got := gauges(t.Context(), m)["parlor_snapshots_received_total"]; got != tables[i] {
				t.Errorf("%s has received %v tables by now, want %v", m.name, got, tables[i])
			}
		}
	}
	step("two nodes join", func() {
		for _, name := range []string{"second", "third"} {
			m := g.newMember(t, name)
			g.members = append(g.members, m)
			g.letJoin(t, first, m)
			memories = append(memories, watchMemory(t, m))
		}
	}, 0, 1, 1)
	step("one is reseeded", func() { g.mustParlor(t, g.members[2], "cluster", "reseed") }, 0, 1, 1)
	file := filepath.Join(g.dir, "huge.parlor")
	step("a backup at full speed", func() { g.mustParlor(t, g.members[1], "backup", file, "--rate", "0") }, 0, 1, 1)
	h.restoring.Store(true)
	step("it is restored", func() { g.mustParlor(t, first, "restore", file, "--yes", "--without-backup") }, 1, 2, 2)

	for i, m := range g.members {
		h.m = m
		h.check(t)
		if t.Logf("%s: %s", m.name, memories[i]); memories[i].most() > 1<<30 {
			t.Errorf("%s took more than 1 GB of memory of its own", m.name)
		}
	}
}

// fillScattered adds as many small keys as there are values, whose pages come to lie anywhere.
func fillScattered(t *testing.T, h *huge) {
	c := dialRaw(t, h.m.resp)
	defer c.close()
	const some = 1000
	for at := 0; at < h.values; at += some {
		keys := numbers(at, min(at+some, h.values), func(i int) int { return scattered(i, h.values) })
		if !h.insist(t, c, keys, func(i int) { c.send("SET", smallKey(i), hugeKey(i), "EX", "86400") }) {
			t.FailNow()
		}
	}
}

// writeOn has a client write values at random, up to 200 a second, until he is stopped. Then he tells for how long
// at most he had none acknowledged.
func (h *huge) writeOn(t *testing.T) (stop func() (longest time.Duration)) {
	ctx, cancel := context.WithCancel(t.Context())
	told := make(chan time.Duration, 1)
	go func() {
		c, every := dialRaw(t, h.m.resp), time.NewTicker(5*time.Millisecond)
		defer c.close()
		defer every.Stop()
		var longest time.Duration
		for last := time.Now(); ctx.Err() == nil; last = time.Now() {
			<-every.C
			if !h.insist(t, c, []int{rand.IntN(h.values)}, func(i int) { c.send("SET", hugeKey(i), hugeText(i)) }) {
				break
			}
			longest = max(longest, time.Since(last))
		}
		told <- longest
	}()
	return sync.OnceValue(func() time.Duration {
		cancel()
		return <-told
	})
}

// awaitAll waits, for an hour at most, until all nodes vote and have what the first one has now.
func (g *localGroup) awaitAll(t *testing.T) {
	t.Helper()
	var target uint64
	for deadline := time.Now().Add(time.Hour); ; time.Sleep(200 * time.Millisecond) {
		s, err := node.NewAdmin(g.members[0].dataDir).Status(t.Context())
		if target == 0 {
			target = s.Applied
		}
		done := err == nil && s.Voters == len(g.members)
		for _, m := range s.Members {
			done = done && m.Applied >= target
		}
		if done {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not all have caught up: %+v, %v", s, err)
		}
	}
}
