// Package cgroup reads what Linux's control groups, of version 1 or 2, allow this process: those that it is
// in, and those above them. Elsewhere there are none. It must not know what is done about a limit.
package cgroup

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
)

// Memory is the least that one of them lets its processes hold, in bytes; 0: any. Beyond memory.high (systemd's
// MemoryHigh) nobody is killed, but slowed down until he all but stands still, so that counts too.
func Memory() uint64 { return memoryIn(os.DirFS("/")) }

func memoryIn(root fs.FS) (limit uint64) {
	for _, g := range groups(root, "memory") {
		for _, name := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
			if n := g.number(name, 0); n > 0 && (n < limit || limit == 0) {
				limit = n
			}
		}
	}
	return limit
}

// Quota is a limit of processor time. Who has used it up stands still for the rest of a period, as a rule of 100 ms.
type Quota struct {
	Processors float64 `json:"processors"` // as much time as so many have; 0: no limit
	Periods    uint64  `json:"periods"`    // in which the group's processes have run, since it was made
	Throttled  uint64  `json:"throttled"`  // … and were stopped
}

// Processors is the lowest quota.
func Processors() Quota { return processorsIn(os.DirFS("/")) }

func processorsIn(root fs.FS) (lowest Quota) {
	for _, g := range groups(root, "cpu") {
		quota, period := g.number("cpu.max", 0), g.number("cpu.max", 1)
		if period == 0 {
			quota, period = g.number("cpu.cfs_quota_us", 0), g.number("cpu.cfs_period_us", 0)
		}
		if quota == 0 || period == 0 {
			continue
		}
		if share := float64(quota) / float64(period); share < lowest.Processors || lowest.Processors == 0 {
			lowest = Quota{Processors: share, Periods: g.named("cpu.stat", "nr_periods"), Throttled: g.named("cpu.stat", "nr_throttled")}
		}
	}
	return lowest
}

// group is the folder of one, which need not be there.
type group struct {
	root fs.FS
	dir  string
}

// groups gives those that may have a controller. A container may have its own at the root, whatever it is called.
func groups(root fs.FS, controller string) (all []group) {
	own, _ := fs.ReadFile(root, "proc/self/cgroup")
	for line := range strings.Lines(string(own)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), ":")
		controllers, name, _ := strings.Cut(line, ":")
		if controllers != "" && !slices.Contains(strings.Split(controllers, ","), controller) {
			continue
		}
		for name = path.Join("/", name); ; name = path.Dir(name) {
			all = append(all, group{root, path.Join("sys/fs/cgroup", controllers, name)})
			if name == "/" {
				break
			}
		}
	}
	return all
}

func (g group) words(file string) []string {
	text, _ := fs.ReadFile(g.root, path.Join(g.dir, file))
	return strings.Fields(string(text))
}

// number is the word at a place of a file; 0 for what is not there, and for "max" and -1.
func (g group) number(file string, at int) uint64 { return numberAt(g.words(file), at) }

// named is the number behind a name in a file; 0 if it is not there.
func (g group) named(file, name string) uint64 {
	words := g.words(file)
	if at := slices.Index(words, name); at >= 0 {
		return numberAt(words, at+1)
	}
	return 0
}

func numberAt(words []string, at int) (n uint64) {
	if at < len(words) {
		n, _ = strconv.ParseUint(words[at], 10, 64)
	}
	return n
}
