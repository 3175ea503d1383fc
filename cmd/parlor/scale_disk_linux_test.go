package main

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/disktest"
)

// TestCrowdedDisk fills more than half of a disk (PARLOR_FS, or ext4) with PARLOR_CROWDED gigabytes of values,
// so that the table can never be compacted, removes one in five, and writes the others
// at random for ten minutes. The file must not grow with that. Then the node is
// killed, and has to find its free pages.
func TestCrowdedDisk(t *testing.T) {
	gigabytes, err := strconv.ParseFloat(os.Getenv("PARLOR_CROWDED"), 64)
	if err != nil {
		t.Skip("set PARLOR_CROWDED to how many gigabytes of values the disk is to have")
	}
	g := layOutGroup(t, 1, nil)
	m := g.members[0]
	kind, size := cmp.Or(os.Getenv("PARLOR_FS"), "ext4"), 1.7*gigabytes+1.4
	if kind == "btrfs" {
		size += 0.5 // which it sets aside for its own trees
	}
	disktest.Mount(t, kind, int64(size*(1<<30)), m.dataDir)
	defer m.kill()
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	memory := watchMemory(t, m)
	h := &huge{m: m, values: int(gigabytes * (1 << 30) / hugeValue), going: 1}
	h.fill(t, 0, h.values, func(i int) int { return i })
	h.shrink(t)
	waitCheckpoint(t, m)
	h.tell(t, memory)

	var lengths []float64
	for range 10 {
		h.use(t, time.Minute)
		v := gauges(t.Context(), m)
		lengths = append(lengths, v["parlor_table_bytes"]/(1<<20))
		if v["parlor_table_compactions_total"] > 0 {
			t.Fatal("the table was compacted: this test tells nothing")
		}
	}
	t.Logf("megabytes of the table, minute by minute: %.0f", lengths)
	if first, last := lengths[1], lengths[len(lengths)-1]; last > first*1.01 {
		t.Errorf("the file has grown from %.0f to %.0f MB", first, last)
	}
	h.tell(t, memory)

	if err := m.kill(); err != nil {
		t.Fatal(err)
	}
	m.forgetTable(t)
	begun := time.Now()
	g.mustStart(t, m)
	t.Logf("ready %.1f s after the start of a node that was killed", time.Since(begun).Seconds())
	h.use(t, 30*time.Second)
	g.mustParlor(t, m, "backup", filepath.Join(g.dir, "crowded.parlor"), "--rate", "0")
	h.check(t)
	if err := m.kill(); err != nil {
		t.Fatal(err)
	}
	g.mustParlor(t, m, "storage", "check")
}
