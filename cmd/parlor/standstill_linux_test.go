package main

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// TestStandstillFigures measures what it costs a client when nodes do nothing
// for a moment, as in a virtual machine that is moved or on one that has too
// much to do, and how often the group elects for it. PARLOR_FAILOVER is how many
// times each. It judges nothing. See make failover.
func TestStandstillFigures(t *testing.T) {
	rounds, err := strconv.Atoi(os.Getenv("PARLOR_FAILOVER"))
	if err != nil {
		t.Skip("set PARLOR_FAILOVER to how many standstills the figures are wanted for")
	}
	g := startGroup(t, 3, nil)
	w := newWriter(t, g)
	for _, who := range []string{"leader", "followers"} {
		for _, lasts := range []time.Duration{400 * time.Millisecond, 700 * time.Millisecond, 1500 * time.Millisecond} {
			elections := 0
			gaps := measured(rounds, func() time.Duration {
				leader := g.leader(t)
				term := termOf(t, leader)
				var stopped []*os.Process
				for _, m := range g.members {
					if (m == leader) == (who == "leader") {
						p, _ := m.process()
						stopped = append(stopped, p)
					}
				}
				gap := w.around(func() { standStill(lasts, stopped...) })
				g.settle(t)
				if termOf(t, g.leader(t)) != term {
					elections++
				}
				return gap
			})
			w.report(fmt.Sprintf("%s %v, %d elections", who, lasts, elections), gaps)
		}
	}
	w.stop()
}

// standStill lets processes not run for a while. That one has ended is for the caller to notice.
func standStill(lasts time.Duration, processes ...*os.Process) {
	for _, p := range processes {
		_ = p.Signal(syscall.SIGSTOP)
	}
	time.Sleep(lasts)
	for _, p := range processes {
		_ = p.Signal(syscall.SIGCONT)
	}
}
