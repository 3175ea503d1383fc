package storage

import (
	"testing"
	"time"
)

// simulatedDisk takes so long for the syncs of a transaction, and for each of its pages.
type simulatedDisk struct{ syncs, page time.Duration }

func (d simulatedDisk) takes(pages int) time.Duration { return d.syncs + time.Duration(pages)*d.page }

// run writes transactions, and gives the pages of the last and the time of the longest.
func (d simulatedDisk) run(s *stride, transactions int, pressed bool) (pages int, longest time.Duration) {
	for range transactions {
		pages = s.shorten(stepPages, pressed)
		s.note(int64(pages), d.takes(pages))
		longest = max(longest, d.takes(pages))
	}
	return pages, longest
}

func TestStepsFitTheDisk(t *testing.T) {
	const ms = time.Millisecond
	fast, volume, throttled := simulatedDisk{ms, 20 * time.Microsecond}, simulatedDisk{4 * ms, 2 * ms}, simulatedDisk{20 * ms, 10 * ms}
	for _, tc := range []struct {
		name        string
		disk        simulatedDisk
		pressed     bool
		least, most int           // pages in the end
		longest     time.Duration // the first ones included
	}{
		{"a fast disk", fast, false, stepPages, stepPages, briefHold},
		{"500 requests a second", volume, false, leastPages, leastPages, 110 * ms},
		{"… while writers wait", volume, true, 110, 125, 510 * ms},
		{"100 requests a second", throttled, true, leastPages, leastPages, 2600 * ms},
	} {
		pages, longest := tc.disk.run(&stride{firstPageTime}, 200, tc.pressed)
		if pages < tc.least || pages > tc.most || longest > tc.longest {
			t.Errorf("%s: steps of %d pages, and the longest took %v", tc.name, pages, longest)
		}
	}

	s := &stride{firstPageTime}
	volume.run(s, 10, true)
	fast.run(s, 3, true) // these pages lie together
	if _, longest := volume.run(s, 1, true); longest > 2*pressedHold {
		t.Errorf("after a few quick steps one takes %v", longest)
	}
	s.note(2, time.Second)
	if pages, _ := fast.run(s, 60, false); pages != stepPages {
		t.Errorf("a disk that has become fast gets steps of %d pages", pages)
	}
}

func TestACheckpointLearnsHowFastTheDiskIs(t *testing.T) {
	t.Parallel()
	db := tempDB(t, Options{light: true})
	for index := range uint64(2) { // the second one changes pages that are there
		for i := range 1000 {
			set(db, index+1, string([]byte{'k', byte(i >> 8), byte(i)}), string(make([]byte, 1000)))
		}
		db.disk.Lock()
		db.stride.pageTime = time.Hour
		if pages := db.steps().pages; pages != leastPages {
			t.Errorf("a slow disk gets steps of %d pages", pages)
		}
		db.disk.Unlock()
		checkpoint(t, db)
	}
	db.disk.Lock()
	defer db.disk.Unlock()
	if db.stride.pageTime >= time.Hour {
		t.Error("it has learnt nothing")
	}
}

func TestStepsAreShortWhileThereIsTime(t *testing.T) {
	t.Parallel()
	const budget = 1 << 20
	db := tempDB(t, Options{light: true, OverlayBudget: budget})
	want := func(when string, least, most int) {
		t.Helper()
		db.disk.Lock()
		defer db.disk.Unlock()
		db.stride.pageTime = time.Microsecond
		if pages := db.steps().pages; pages < least || pages > most {
			t.Errorf("%s: steps of %d pages, want %d to %d", when, pages, least, most)
		}
	}
	want("nothing is written", stepPages/leisureShare, stepPages/leisureShare)
	done := db.Hurry()
	want("somebody waits", stepPages, stepPages)
	done()
	set(db, 1, "a", string(make([]byte, budget/4)))
	want("writers are halfway to pressing", stepPages/2, stepPages*3/4)
	set(db, 2, "b", string(make([]byte, budget/2)))
	want("writers press", stepPages, stepPages)
}
