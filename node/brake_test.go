package node

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// slowTable has a checkpoint that writers outrun until it ends, and room for so many bytes a second.
type slowTable struct {
	ends time.Time
	rate float64
}

const plenty = 1 << 30 // as its rate

func (slowTable) AheadOfSchedule() bool { return false }

func (s slowTable) Outrun(int64) bool { return time.Now().Before(s.ends) }

func (s slowTable) OverRation(bytes int64, within time.Duration) bool {
	return float64(bytes) > s.rate*within.Seconds()
}

func TestAnEntryWaitsForTheCheckpoint(t *testing.T) {
	for name, c := range map[string]struct {
		weight      int64
		rate        float64
		lasts, want time.Duration
	}{
		"until it has caught up":           {lightEntry, plenty, shortBrake / 2, shortBrake / 2},
		"a moment at most":                 {lightEntry, plenty, time.Minute, shortBrake},
		"longer where room is short":       {lightEntry, lightEntry, time.Minute, time.Second},
		"as does a heavy one":              {heavyEntry, heavyEntry, 0, time.Second},
		"not until its requests have gone": {lightEntry, 1, time.Minute, longBrake},
		"not if it is light":               {lightEntry - 1, plenty, time.Minute, 0},
		"to the end if it copies":          {new(batcher).weight(load{bytes: 20, commands: 1, copies: 1}), plenty, 2 * longBrake, 2 * longBrake},
		"… or the one before took much":    {(&batcher{heavy: 1}).weight(load{bytes: 20, commands: 1}), plenty, 2 * longBrake, 2 * longBrake},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := brake{table: slowTable{time.Now().Add(c.lasts), c.rate}, since: time.Now()}
			if waited := b.hold(t.Context(), c.weight, c.weight); waited != c.want {
				t.Errorf("%s: it has waited for %v, want %v", name, waited, c.want)
			}
		})
	}
}

// gloomyTable expects its checkpoint to take much longer than it does.
type gloomyTable struct{ slowTable }

func (gloomyTable) AheadOfSchedule() bool { return true }

func TestAWrongScheduleCostsAnEntryAMomentAtMost(t *testing.T) {
	for weight, want := range map[int64]time.Duration{lightEntry - 1: 0, lightEntry: shortBrake, heavyEntry: shortBrake} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), longBrake)
			defer cancel()
			b := brake{table: gloomyTable{}}
			if waited := b.hold(ctx, weight, 0); waited != want {
				t.Errorf("one of %d bytes has waited for %v, want %v", weight, waited, want)
			}
		})
	}
}

func TestNoEntryWaitsAtAFormerLeader(t *testing.T) {
	ended, end := context.WithCancel(t.Context())
	end()
	b := brake{table: slowTable{ends: time.Now().Add(time.Second)}}
	if waited := b.hold(ended, heavyEntry, 1); waited > 0 {
		t.Errorf("it has waited for %v", waited)
	}
}

func TestEntriesOfAnySizeKeepToTheRation(t *testing.T) {
	const rate, seconds = 100 << 10, 20
	for _, weight := range []int64{100, lightEntry - 1, 10 << 10, 50 << 10} {
		synctest.Test(t, func(t *testing.T) {
			table := slowTable{time.Now().Add(seconds * time.Second), rate}
			b, taken := brake{table: table}, int64(0)
			for ; table.Outrun(0); time.Sleep(time.Millisecond) {
				b.hold(t.Context(), weight, 2*weight)
				taken += 2 * weight
			}
			if percent := 100 * taken / (rate * seconds); percent < 90 || percent > 110 {
				t.Errorf("entries of %d bytes have taken %d %% of the room", weight, percent)
			}
		})
	}
}
