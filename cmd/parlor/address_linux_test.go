//go:build !race

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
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
	process, _ := m.process()
	maps, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(process.Pid), "maps"))
	if err != nil {
		t.Fatal(err)
	}
	var mapped uint64
	for _, line := range regexp.MustCompile(`(?m)^.*/data\.db$`).FindAllString(string(maps), -1) {
		var from, to uint64
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		mapped += to - from
	}
	if mapped != 8<<30 {
		t.Errorf("the table has %d MB of the address space", mapped>>20)
	}
}
