package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Where servers and clients share few processors, a system writes as much as all of them together leave it.
// What each needs for a write tells more of machines that they have to themselves.

// cost is microseconds of a processor for a write, in the program and in the kernel on its behalf.
type cost struct{ busiest, otherServers, clients float64 }

// usage is how long this process and all that descend from it have had a processor, by process id.
// It is empty where there is no /proc as Linux has it.
type usage map[int]time.Duration

// clockTick is the unit of times in /proc, on all machines that Linux runs on today.
const clockTick = 10 * time.Millisecond

func usageNow() usage {
	all, parents := usage{}, map[int]int{}
	paths, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is well-formed
	for _, path := range paths {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // it has ended
		}
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		field := func(number int) int { // as proc(5) numbers them
			n, _ := strconv.Atoi(fields[number-3])
			return n
		}
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		all[pid], parents[pid] = time.Duration(field(14)+field(15))*clockTick, field(4)
	}
	for pid := range all {
		ancestor := pid
		for ancestor != 0 && ancestor != os.Getpid() {
			ancestor = parents[ancestor]
		}
		if ancestor == 0 {
			delete(all, pid)
		}
	}
	return all
}

// since shares what was used since before among so many writes.
func (u usage) since(before usage, writes int) (c cost) {
	for pid, now := range u {
		each := float64((now - before[pid]).Microseconds()) / float64(writes)
		if pid == os.Getpid() {
			c.clients = each
		} else {
			c.busiest, c.otherServers = max(c.busiest, each), c.otherServers+min(c.busiest, each)
		}
	}
	return c
}

// String gives three cells of a table.
func (c cost) String() string {
	return fmt.Sprintf("%.0f | %.0f | %.0f", c.busiest, c.otherServers, c.clients)
}
