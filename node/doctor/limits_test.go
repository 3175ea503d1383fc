package doctor

import (
	"runtime"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/metric/cgroup"
)

func TestALargeTableAsksForMemory(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("known on Linux only")
	}
	l := Limits{MemoryBytes: 2 << 30}
	want(t, l.memory(64<<30), OK)
	if f := l.memory(100 << 30); f.Status != Warn || !strings.Contains(f.Advice, "give it 4 GB") {
		t.Errorf("%+v", f)
	}
}

func TestTheLimitsOfANodeAreJudged(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("known on Linux only")
	}
	const gb = 1 << 30
	wide := Limits{OpenFiles: 1 << 20, FileBytes: unlimited, AddressBytes: unlimited, MemoryBytes: 2 * gb, FittedBytes: 2 * gb, Processors: 4, Threads: 4}
	for _, c := range []struct {
		what, check, status string
		narrow              func(*Limits)
	}{
		{"few files", "open files", Warn, func(l *Limits) { l.OpenFiles = 20000 }},
		{"too few", "open files", Fail, func(l *Limits) { l.OpenFiles = 1024 }},
		{"files of 100 GB", "file size", Warn, func(l *Limits) { l.FileBytes = 100 * gb }},
		{"files that the table will soon outgrow", "file size", Fail, func(l *Limits) { l.FileBytes = 4 * gb }},
		{"ulimit -v", "address space", Warn, func(l *Limits) { l.AddressBytes = 8 * gb }},
		{"little memory", "memory", Warn, func(l *Limits) { l.MemoryBytes, l.FittedBytes = gb/2, gb/2 }},
		{"less than at the start", "memory", Warn, func(l *Limits) { l.FittedBytes = 8 * gb }},
		{"more", "memory", OK, func(l *Limits) { l.FittedBytes = gb }},
		{"a little swapped out", "memory", OK, func(l *Limits) { l.SwappedBytes = 2 << 20 }},
		{"much", "memory", Warn, func(l *Limits) { l.SwappedBytes = 200 << 20 }},
		{"one processor", "processors", Warn, func(l *Limits) { l.Processors, l.Threads = 1, 2 }},
		{"half of one", "processors", Warn, func(l *Limits) { l.Quota.Processors = 0.5 }},
		{"a quota that is met often", "processors", Warn, func(l *Limits) { l.Quota = cgroup.Quota{Processors: 2, Periods: 1000, Throttled: 50} }},
		{"one that is not", "processors", OK, func(l *Limits) { l.Quota = cgroup.Quota{Processors: 2, Periods: 1000, Throttled: 1} }},
	} {
		t.Run(c.what, func(t *testing.T) {
			l := wide
			c.narrow(&l)
			found := Patient{Limits: &l, Table: 3 * gb}.limits()
			want(t, finding(t, found, c.check), c.status)
			for _, f := range found {
				if f.Check != c.check && (f.Check != "address space" || !neverOvercommits()) {
					want(t, f, OK)
				}
			}
		})
	}
}
