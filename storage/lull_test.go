package storage

import (
	"math"
	"strings"
	"testing"
	"time"
)

// In each span the checkpoint does a hundredth of its work, and the writers take some hundredths of their room.
func TestALullIsWhenWritersWillNotHaveToWait(t *testing.T) {
	var l lull
	now := race{at: time.Unix(1, 0), room: 1 << 30, work: 1 << 30}
	for i, span := range []struct {
		writers float64
		waited  bool
		lull    bool
		rests   float64
	}{
		{writers: 0},   // there is nothing to compare with
		{writers: 0.4}, // short steps might be too slow
		{writers: 0.125, lull: true, rests: 1},
		{writers: 0.125, lull: true, rests: 3},
		{writers: 0.4, lull: true, rests: 1.5},
		{writers: 0.6},
		{writers: 0, lull: true, rests: 1},
		{writers: 0, lull: true, rests: 3},
		{writers: 0, lull: true, rests: 7},
		{writers: 0, lull: true, rests: restFactor},
		{writers: 0, waited: true}, // they take nothing because they may not
		{writers: 0.4},
		{writers: 100}, // all of it
		{writers: 0},
	} {
		if span.waited {
			l.end()
		}
		now.at = now.at.Add(lullSpan)
		now.done += now.work / 100
		now.taken += int64(span.writers * float64(now.room) / 100)
		l.note(now)
		if on, rests := l.state(); on != span.lull || math.Abs(rests-span.rests) > 0.1 {
			t.Errorf("span %d, %+v: a lull is %v, with rests of %.2f", i, span, on, rests)
		}
	}
}

// However fast writers are, rests cost them little of their room.
func TestRestsLeaveACheckpointAhead(t *testing.T) {
	const work, room = 100_000, 1 << 30
	for _, lead := range []float64{1.1, 3, 5, 17, 100, 1000} {
		var l lull
		now, rested := race{at: time.Unix(1, 0), room: room, work: work}, false
		for now.done < work {
			l.note(now)
			_, rests := l.state()
			rested = rested || rests > 0
			now.at, now.done = now.at.Add(lullSpan), now.done+int(work/100/(1+rests))
			now.taken += int64(room / 100 / lead)
		}
		if float64(now.taken) > 1.1*room/min(lead, lullLead) || lead > lullLead != rested {
			t.Errorf("%.1f times as fast as the writers: they took %d %% of their room; it rested: %v", lead, 100*now.taken/room, rested)
		}
	}
}

// After a burst steps become short, and long again at once when a writer has to wait.
func TestStepsAreShortInALull(t *testing.T) {
	t.Parallel()
	const large, rows = 16 << 10, 6 * hasteFactor
	var db *DB
	lengths, before, waited := "", 0, false
	db = openDB(t, memDir(t), Options{
		OverlayBudget: rows * large, OverlayHard: 4 * rows * large, CompactBytes: -1, steps: steps{bytes: large},
		Crash: func(point string) {
			if point != "checkpoint-step" {
				return
			}
			done, _ := db.pace.progress()
			short := done-before == fileWork
			lengths, before = lengths+map[bool]string{true: "s", false: "L"}[short], done
			db.lull.before.at = db.lull.before.at.Add(-lullSpan) // as if each took so long
			if short && !waited {
				waited = db.Outrun(-3 * rows * large)
			}
		},
	})
	t.Cleanup(func() { _ = db.Close() })
	c := freezeBetween(t, db, rows, rows/2+1, large)
	defer c.Release()
	if err := c.Write(Meta{Index: rows}); err != nil {
		t.Fatal(err)
	}
	if want := "LLsLL"; !strings.HasPrefix(lengths, want) || strings.Trim(lengths[len(want):], "s") != "" {
		t.Errorf("the steps were %s, want %s and short ones", lengths, want)
	}
}
