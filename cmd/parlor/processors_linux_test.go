package main

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// confine leaves so many processors to what the test starts.
func confine(t *testing.T, processors int) {
	t.Helper()
	runtime.LockOSThread() // for good: it ends with the test. What it starts has its processors
	var some unix.CPUSet
	if err := unix.SchedGetaffinity(0, &some); err != nil || some.Count() < processors {
		t.Skipf("%d processors are not to be had: %v", processors, err)
	}
	for cpu := 0; some.Count() > processors; cpu++ {
		some.Clear(cpu)
	}
	if err := unix.SchedSetaffinity(0, &some); err != nil {
		t.Skip(err)
	}
}

func TestANodeOnOneProcessorRunsTwoThreadsAtATime(t *testing.T) {
	for said, want := range map[string]float64{"": leastProcessors, "1": 1} {
		t.Run("GOMAXPROCS="+said, func(t *testing.T) {
			t.Setenv("GOMAXPROCS", said)
			confine(t, 1)
			g := startGroup(t, 1, nil)
			if v := gauges(t.Context(), g.members[0]); v["go_cpu_count"] != 1 || v["go_gomaxprocs"] != want {
				t.Errorf("of %v processors the runtime takes %v, want %v", v["go_cpu_count"], v["go_gomaxprocs"], want)
			}
		})
	}
}

func TestANodeOnTwoProcessorsRunsMoreThreadsWhilePipelinesCome(t *testing.T) {
	t.Setenv("GOMAXPROCS", "")
	confine(t, smallMachine)
	m := startGroup(t, 1, nil).members[0]
	threads := func() float64 { return gauges(t.Context(), m)["go_gomaxprocs"] }
	if n := threads(); n != smallMachine {
		t.Fatalf("it begins with %v", n)
	}
	importer := dialRaw(t, m.resp)
	defer importer.close()
	eventually(t, "more threads", func() bool {
		const many = 5000
		for range many {
			importer.send("INCR", "imported")
		}
		importer.flush(t, many)
		return threads() == pipeliningProcessors
	})
	eventually(t, "as many as before", func() bool { return threads() == smallMachine })
}

func TestWhoSaysHowManyThreadsRunHasTheLastWord(t *testing.T) {
	t.Setenv("GOMAXPROCS", "2")
	if spareProcessors() != nil {
		t.Error("pipelines would change their number")
	}
}
