package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// values is what one client writes for the table's story, and what was acknowledged. He
// fills all slots, some 110 MB, empties a third and writes the others anew, then
// empties nearly all and writes the rest anew: so a table grows, has free pages here and
// there, and is compacted.
type values struct {
	rng      *rand.Rand
	versions [slots]int // acknowledged; 0: empty
	plan     []edit     // the first of them may have been made
	planned  int
	rest     []int       // the slots that stay when nearly all are emptied, once for each time that he may still write them anew
	lingers  atomic.Bool // he does: writes that press put a compaction off for some checkpoints
	holds    atomic.Bool // he writes filled slots anew instead of going on: the table stays as large as it is
	acked    atomic.Int64
	bytes    atomic.Int64
}

const (
	slots    = 11_000
	together = 8 // edits in a pipeline
)

// edit gives a slot a version.
type edit struct{ slot, version int }

func (e edit) key() string { return fmt.Sprintf("value:%05d", e.slot) }

func (e edit) text() string {
	if e.version == 0 {
		return ""
	}
	return strings.Repeat(fmt.Sprintf("%05d.%09d ", e.slot, e.version), 256+e.version*7919%768)
}

func newValues(seed uint64) *values { return &values{rng: rand.New(rand.NewPCG(seed, 3))} }

// next gives the edits to be made now.
func (v *values) next() []edit {
	if len(v.plan) == 0 && len(v.rest) > 0 && v.lingers.Load() {
		v.add(v.rest[:together], true)
		v.rest = v.rest[together:]
	}
	if len(v.plan) == 0 {
		order := v.rng.Perm(slots)
		v.add(order, true)
		v.add(order[:slots/3], false)
		v.add(order[slots/2:], true)
		v.add(order[slots/3:slots*9/10], false)
		v.add(slices.Repeat(order[slots*9/10:], 3), true)
		v.rest = slices.Repeat(order[slots*9/10:], 2*together)
	}
	return v.plan[:min(together, len(v.plan))]
}

func (v *values) add(some []int, filled bool) {
	for _, slot := range some {
		e := edit{slot: slot}
		if v.planned++; filled {
			e.version = v.planned
		}
		v.plan = append(v.plan, e)
	}
}

// write has the client write at a machine until he is stopped, after its node has ended.
// Each pipeline is sent until all of it is acknowledged.
func (v *values) write(m *machine) (stop func()) {
	var ending atomic.Bool
	var client sync.WaitGroup
	client.Go(func() {
		for ; !ending.Load(); time.Sleep(20 * time.Millisecond) {
			if c, err := dial(m.resp); err == nil {
				for v.send(c, v.next()) {
				}
				_ = c.Close()
			}
		}
	})
	return func() { ending.Store(true); client.Wait() }
}

// send says whether all edits were acknowledged.
func (v *values) send(c *conn, edits []edit) bool {
	for _, e := range edits {
		if e.version == 0 {
			c.send("DEL", e.key())
		} else {
			c.send("SET", e.key(), e.text())
		}
	}
	if c.flush() != nil {
		return false
	}
	for _, e := range edits {
		if reply, err := c.receive(); err != nil || strings.HasPrefix(reply, "-") {
			return false
		}
		v.versions[e.slot] = e.version
	}
	for _, e := range edits {
		v.bytes.Add(int64(len(e.text())))
	}
	v.acked.Add(int64(len(edits)))
	if !v.holds.Load() {
		v.plan = v.plan[len(edits):]
		return true
	}
	for i := range edits { // they are the first of the plan
		slot := v.rng.IntN(slots)
		for v.versions[slot] == 0 {
			slot = (slot + 1) % slots
		}
		v.planned++
		edits[i] = edit{slot, v.planned}
	}
	return true
}

// check reads all slots at every node: each answers from its own table.
func (v *values) check(g *group) error {
	for i, m := range g.machines {
		if err := v.checkAt(m); err != nil {
			return fmt.Errorf("node %d: %w", i, err)
		}
	}
	return nil
}

func (v *values) checkAt(m *machine) error {
	c, err := dial(m.resp)
	if err != nil {
		return err
	}
	defer c.Close()
	for slot, version := range v.versions {
		want := edit{slot, version}
		c.send("GET", want.key())
		if err := c.flush(); err != nil {
			return err
		}
		got, err := c.receive()
		if err != nil {
			return err
		}
		if got != want.text() && !slices.ContainsFunc(v.next(), func(e edit) bool { return e.slot == slot && got == e.text() }) {
			return fmt.Errorf("LOST: %s was acknowledged as %.16q and is %.80q", want.key(), want.text(), got)
		}
	}
	return nil
}
