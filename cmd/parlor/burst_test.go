package main

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// TestBurstFigures measures how long ordinary writes take while a node with 1 GB brings to the disk what
// a burst has left in memory. PARLOR_BURSTS is how many bursts there are.
// It judges nothing: the figures go into docs/benchmarks.md. See make bursts.
func TestBurstFigures(t *testing.T) {
	bursts, err := strconv.Atoi(os.Getenv("PARLOR_BURSTS"))
	if err != nil {
		t.Skip("set PARLOR_BURSTS to how many bursts the figures are wanted for")
	}
	t.Setenv("GOMEMLIMIT", "1GiB")
	g := startGroup(t, 1, nil)
	m := g.members[0]
	client := redis.NewClient(&redis.Options{Addr: m.resp, ReadTimeout: time.Minute})
	defer func() { _ = client.Close() }()
	fillSmall(t, client)
	b := &burster{m: m}
	b.write(t, func() bool { return b.written >= 1_500_000 }) // from about here a checkpoint is slower than he

	phases := watchPhases(t, g)
	w := startWrites(t, m.resp)
	disk, clock := witness(t, syncBlock(t)), witness(t, func() {})
	for range bursts {
		phases.set("burst")
		b.outrun(t)
		ended := time.Now()
		phases.set("after it")
		checkpointed := grown(t, m, checkpointsMetric)
		phases.until(t, func(string) bool { return checkpointed() })
		t.Logf("the checkpoint ended %.1f s after the burst", time.Since(ended).Seconds())
		phases.set("")
	}
	phases.until(t, func(string) bool { return gauges(t.Context(), m)["parlor_overlay_bytes"] < 32<<20 })
	time.Sleep(20 * time.Second) // to compare with
	phases.report(t, w.stop(), disk(), clock(), "burst", "after it", "checkpoint")
}

const checkpointsMetric = "parlor_checkpoint_seconds_count"

// burster writes new small keys between the others, as fast as the node lets him.
type burster struct {
	m       *member
	written int
}

// outrun writes until he is slowed down for a checkpoint that has begun meanwhile: the worst moment to stop at.
func (b *burster) outrun(t *testing.T) {
	begun, before := time.Now(), b.written
	b.write(t, grown(t, b.m, checkpointsMetric))
	b.write(t, grown(t, b.m, "parlor_entry_brake_seconds_total"))
	t.Logf("a burst of %d writes in %.1f s", b.written-before, time.Since(begun).Seconds())
}

func (b *burster) write(t *testing.T, enough func() bool) {
	const some = 5000
	h, c := &huge{m: b.m}, dialRaw(t, b.m.resp)
	defer c.close()
	for ; !enough(); b.written += some {
		these := numbers(b.written, b.written+some, func(i int) int { return scattered(i, 1e9) })
		if !h.insist(t, c, these, func(i int) { c.send("SET", hugeKey(i), hugeKey(i)) }) {
			t.FailNow()
		}
	}
}

// grown gives a function that says whether a metric is more than it is now.
func grown(t *testing.T, m *member, metric string) func() bool {
	before := gauges(t.Context(), m)[metric]
	return func() bool { return gauges(t.Context(), m)[metric] > before }
}
