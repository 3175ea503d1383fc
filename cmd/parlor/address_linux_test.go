//go:build !race

package main

import (
	"fmt"
	"testing"
)

// TestATableLeavesItsNodeAddressSpace: under ulimit -v of 36 GB a map of 32 would
// fit, and the heap, or the next file of the table, would not. The race detector cannot run under such a limit.
func TestATableLeavesItsNodeAddressSpace(t *testing.T) {
	t.Parallel()
	g := layOutGroup(t, 1, demoSite())
	ulimit(t, g.members[0], fmt.Sprintf("-v %d", 36<<20))
	if mapped := mappedAtStart(t, g); mapped != 8<<30 {
		t.Errorf("the table has %d MB of the address space", mapped>>20)
	}
}

// TestATableCanFillALargeDisk: it comes to the alarm for the disk, not to the end of its map.
func TestATableCanFillALargeDisk(t *testing.T) {
	t.Parallel()
	g := layOutGroup(t, 1, demoSite())
	m := g.members[0]
	giveDisk(t, m, m.dataDir, "size=1000g")
	if mapped := mappedAtStart(t, g); mapped != 2<<40 {
		t.Errorf("the table has %d GB of the address space", mapped>>30)
	}
}

func mappedAtStart(t *testing.T, g *localGroup) (bytes int64) {
	t.Helper()
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, part := range g.members[0].tableMaps(t) {
		bytes += int64(part.Len)
	}
	return bytes
}
