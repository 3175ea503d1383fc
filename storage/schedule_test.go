package storage

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A scheduledTable has checkpoints of scheduledRows rows, each of which takes rowTime, and beside them room for as many.
// It is for a bubble of synctest.
type scheduledTable struct {
	*DB
	index uint64
}

const (
	scheduledRows = 100
	scheduledSize = 4 << 10
	rowTime       = 50 * time.Millisecond
	scheduledWork = scheduledRows * rowTime
)

func newScheduledTable(t *testing.T) *scheduledTable {
	const budget = scheduledRows * scheduledSize
	db := openDB(t, memDir(t), Options{
		OverlayBudget: budget, OverlayHard: 2 * budget, CompactBytes: -1, GarbageBudget: 1, steps: steps{rows: 1},
		Crash: func(point string) {
			if point == "checkpoint-step" {
				time.Sleep(rowTime)
			}
		},
	})
	t.Cleanup(func() { _ = db.Close() })
	return &scheduledTable{DB: db}
}

func (s *scheduledTable) writeRow() {
	s.index++
	key := fmt.Sprintf("key %04d", s.index)
	set(s.DB, s.index, key, strings.Repeat("x", scheduledSize-rowOverhead-len(key)))
}

// checkpointBeside writes one beside a writer who would write a row every so often, but waits as a node has him.
// It gives how long it rested, and how long he waited for a row at most.
func (s *scheduledTable) checkpointBeside(t *testing.T, every time.Duration) (rested, longest time.Duration) {
	for s.OverlayBytes() < s.opt.OverlayBudget {
		if s.AheadOfSchedule() {
			t.Fatal("a writer waits, and there is no checkpoint")
		}
		s.writeRow()
	}
	c, err := s.Freeze()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Release()
	began, ended := time.Now(), make(chan struct{})
	go func() {
		defer close(ended)
		if err := c.Write(Meta{Index: c.State().Index}); err != nil {
			t.Error(err)
		}
		rested = time.Since(began) - scheduledWork
	}()
	for time.Sleep(every); !isClosed(ended); time.Sleep(every) {
		came := time.Now()
		for !isClosed(ended) && (s.AheadOfSchedule() || s.Outrun(0)) {
			time.Sleep(time.Millisecond)
		}
		longest = max(longest, time.Since(came))
		s.writeRow()
	}
	return rested, longest
}

func TestAWriterWhoStaysTooFastIsSlowedDownEvenly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const every = rowTime / 2
		table := newScheduledTable(t)
		restedFirst, longestFirst := table.checkpointBeside(t, every)
		for range 2 {
			rested, longest := table.checkpointBeside(t, every)
			if rested > restedFirst/2 || longest > longestFirst*3/4 {
				t.Errorf("the checkpoint rested for %v and he waited for up to %v; beside the first one, %v and %v", rested, longest, restedFirst, longestFirst)
			}
		}
	})
}

// Rests are no work: or each checkpoint that has had time would leave the next one none.
func TestBesideASlowWriterCheckpointsKeepTheirRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := newScheduledTable(t)
		table.checkpointBeside(t, rowTime/2)
		for range 2 {
			if rested, longest := table.checkpointBeside(t, 3*rowTime); rested < scheduledWork/2 || longest > 0 {
				t.Errorf("the checkpoint rested for %v, and he waited for up to %v", rested, longest)
			}
		}
	})
}
