// Package memory tells how much memory there is and how much of it the process
// holds, in bytes; 0 where that is not known, which is so on systems other than
// Linux. It must not know what the memory is for.
package memory

import (
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
)

// Total is what the machine has.
func Total() uint64 { return field("/proc/meminfo", "MemTotal") }

// Available is what programs could still take without others being swapped out.
func Available() uint64 { return field("/proc/meminfo", "MemAvailable") }

// Resident is what this process holds.
func Resident() uint64 { return field("/proc/self/status", "VmRSS") }

// Limit is what this process may hold: all of the machine, or the limit of its
// control groups or GOMEMLIMIT, if they are less.
func Limit() uint64 {
	groups, _ := os.ReadFile("/proc/self/cgroup")
	return least(Total(), controlGroups("/sys/fs/cgroup", string(groups)), ofRuntime())
}

// least is the lowest of the figures that are known.
func least(figures ...uint64) (lowest uint64) {
	for _, f := range figures {
		if f > 0 && (f < lowest || lowest == 0) {
			lowest = f
		}
	}
	return lowest
}

// ofRuntime is what the operator has told Go's runtime to keep to; 0: nothing.
func ofRuntime() uint64 {
	if limit := debug.SetMemoryLimit(-1); limit < math.MaxInt64 && os.Getenv("GOMEMLIMIT") != "" {
		return uint64(limit)
	}
	return 0
}

// controlGroups is the lowest limit of the control groups, of version 1 or 2, that a process
// is in by its /proc/PID/cgroup, and of those above them; 0 if there is none. A container
// may have its own group at the root, whatever it is called.
func controlGroups(root, groups string) (limit uint64) {
	for line := range strings.Lines(groups) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, group, _ := strings.Cut(line, ":")
		name := "memory.max"
		if slices.Contains(strings.Split(controllers, ","), "memory") {
			name = "memory.limit_in_bytes"
		} else if controllers != "" {
			continue
		}
		for group = path.Join("/", group); ; group = path.Dir(group) {
			text, _ := os.ReadFile(path.Join(root, controllers, group, name))
			n, _ := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64) // "max": none
			if limit = least(limit, n); group == "/" {
				break
			}
		}
	}
	return limit
}

// field gives a figure in kB of a file of /proc, in bytes.
func field(file, name string) uint64 {
	content, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(content)) {
		words := strings.Fields(line)
		if len(words) >= 2 && words[0] == name+":" {
			kb, _ := strconv.ParseUint(words[1], 10, 64)
			return kb << 10
		}
	}
	return 0
}
