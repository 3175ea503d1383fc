package main

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

func TestANodeOnOneProcessorRunsTwoThreadsAtATime(t *testing.T) {
	for said, want := range map[string]float64{"": leastProcessors, "1": 1} {
		t.Run("GOMAXPROCS="+said, func(t *testing.T) {
			t.Setenv("GOMAXPROCS", said)
			runtime.LockOSThread() // for good: it ends with this test. What it starts has its processor
			var one unix.CPUSet
			if err := unix.SchedGetaffinity(0, &one); err != nil {
				t.Skip(err)
			}
			for cpu := 0; one.Count() > 1; cpu++ {
				one.Clear(cpu)
			}
			if err := unix.SchedSetaffinity(0, &one); err != nil {
				t.Skip(err)
			}
			g := startGroup(t, 1, nil)
			if v := gauges(t.Context(), g.members[0]); v["go_cpu_count"] != 1 || v["go_gomaxprocs"] != want {
				t.Errorf("of %v processors the runtime takes %v, want %v", v["go_cpu_count"], v["go_gomaxprocs"], want)
			}
		})
	}
}
