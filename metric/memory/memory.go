// Package memory tells how much memory there is and how much of it the process
// holds, in bytes; 0 where that is not known, which is so on systems other than
// Linux. It must not know what the memory is for.
package memory

import (
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/parlorchat/parlor/metric/cgroup"
)

// Total is what the machine has.
func Total() uint64 { return field("/proc/meminfo", "MemTotal") }

// Available is what programs could still take without others being swapped out.
func Available() uint64 { return field("/proc/meminfo", "MemAvailable") }

// Resident is what this process holds.
func Resident() uint64 { return field("/proc/self/status", "VmRSS") }

// Swapped is what the system has moved of this process's memory to its swap space.
func Swapped() uint64 { return field("/proc/self/status", "VmSwap") }

// Limit is what this process may hold: all of the machine, or the limit of its
// control groups or GOMEMLIMIT, if they are less.
func Limit() uint64 { return least(Total(), cgroup.Memory(), ofRuntime()) }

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
