package storage

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"go.etcd.io/bbolt"
)

func dataIn(t *testing.T, dir string) []byte {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, dataName))
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// withData gives a copy of a folder with another data file.
func withData(t *testing.T, from string, data []byte) (dir string) {
	t.Helper()
	dir = memDir(t)
	copyFolder(t, from, dir)
	if err := os.WriteFile(filepath.Join(dir, dataName), data, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// partly gives a file that was to become another one, of which only some pages have arrived.
func partly(was, next []byte, arrived func(page int) bool) []byte {
	data := make([]byte, len(next))
	copy(data, was)
	for page := range len(next) / boltPage {
		if at := page * boltPage; arrived(page) {
			copy(data[at:at+boltPage], next[at:])
		}
	}
	return data
}

// looseDrafts writes a checkpoint, and gives the folder before and after each of its first loose drafts.
func (a *airy) looseDrafts(n int) (drafts [][2]string) {
	a.t.Helper()
	var before string
	a.opt.Crash = func(point string) {
		if point != "checkpoint-step" || len(drafts) == n {
			return
		}
		after := a.crash()
		if a.file.late != nil {
			drafts = append(drafts, [2]string{before, after})
		}
		before = after
	}
	a.change("k", "two")
	if checkpoint(a.t, a.DB); len(drafts) < n {
		a.t.Fatalf("%d drafts were loose", len(drafts))
	}
	return drafts
}

func isHead(page int) bool { return page < 2 }

func TestThePowerFailsBeforeALooseDraftIsSynced(t *testing.T) {
	t.Parallel()
	a, rng := newAiry(t), rand.New(rand.NewPCG(1, 2))
	for i, d := range a.looseDrafts(6) {
		for what, arrived := range map[string]func(page int) bool{
			"its head alone":   isHead,
			"all but its head": func(page int) bool { return !isHead(page) },
			"some of it":       func(page int) bool { return isHead(page) || rng.IntN(2) == 0 },
		} {
			if a.restart(withData(t, d[1], partly(dataIn(t, d[0]), dataIn(t, d[1]), arrived))) {
				t.Errorf("draft %d, %s: all of the file was read", i, what)
			}
		}
	}
}

func TestThePowerFailsAgainWhileALooseDraftIsUndone(t *testing.T) {
	t.Parallel()
	a := newAiry(t)
	for _, d := range a.looseDrafts(2) { // one in each head
		found := partly(dataIn(t, d[0]), dataIn(t, d[1]), isHead)
		dir := withData(t, d[1], found)
		if _, err := Inspect(dir); err != nil {
			t.Fatal(err)
		}
		torn := dataIn(t, dir)
		if bytes.Equal(torn[:boltPage], found[:boltPage]) {
			torn[boltPage+pageHeader+metaLen]++
		} else {
			torn[pageHeader+metaLen]++
		}
		if a.restart(withData(t, d[1], torn)) {
			t.Error("all of the file was read")
		}
	}
}

// If two drafts were on their way to the disk, neither head would be sure to lead anywhere.
func TestNothingIsWrittenBeforeALooseDraftIsSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAiry(t)
		var fatal error
		disk, ended, steps := make(chan error), make(chan error), 0
		a.opt.sync = func(*bbolt.DB) error { return <-disk }
		a.opt.Fatal = func(err error) { fatal = err }
		a.opt.Crash = func(point string) {
			if point == "checkpoint-step" {
				steps++
			}
		}
		a.change("k", "two")
		c, err := a.Freeze()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Release()
		go func() { ended <- c.Write(Meta{Index: c.State().Index}) }()
		for i, outcome := range []error{nil, nil, syscall.EIO} {
			if synctest.Wait(); steps != 2+i { // the first is not loose
				t.Errorf("%d steps after %d syncs", steps, i)
			}
			disk <- outcome
		}
		if err := <-ended; !errors.Is(err, syscall.EIO) || fatal == nil || steps != 4 {
			t.Errorf("a sync has failed: %d steps, error %v, fatal %v", steps, err, fatal)
		}
		a.restart(a.crash())
	})
}

func TestWhatIsCommittedForGoodIsNotTakenForALooseDraft(t *testing.T) {
	t.Parallel()
	a := amongDrafts(t)
	failToCompact(a.DB)
	a.opt.CompactBytes = 1
	a.put("after", "the drafts")
	err := a.update("a checkpoint", func(tx *bbolt.Tx) error {
		err := newRowWriter(tx, a.file.cache, nil).put([]byte("after"), []byte("the drafts"))
		return errors.Join(err, putMeta(tx, a.State(), Meta{Index: a.State().Index}))
	})
	if err != nil || listed(t, a.dir) {
		t.Fatalf("a list was written, or error %v", err)
	}
	a.restart(a.crash())
}

func TestDraftsAreNotLooseWhileThereIsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAiry(t)
		a.hasty.Add(-1)
		a.opt.sync = func(*bbolt.DB) error { t.Error("one was"); return nil }
		a.change("k", "two")
		checkpoint(t, a.DB)
	})
}
