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
	m := g.members[0]
	ulimit(t, m, fmt.Sprintf("-v %d", 36<<20))
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	var mapped int64
	for _, part := range m.tableMaps(t) {
		mapped += int64(part.Len)
	}
	if mapped != 8<<30 {
		t.Errorf("the table has %d MB of the address space", mapped>>20)
	}
}
