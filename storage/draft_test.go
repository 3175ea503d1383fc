package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
)

// airy is a table with far more free pages than a transaction of it writes.
type airy struct {
	*DB
	t *testing.T
}

const airyRows, airyFree = 200, 512

func airyOptions() Options {
	return Options{
		ClusterID: "g", CompactBytes: -1, GarbageBudget: 1, steps: steps{pages: 4, rows: 4},
		light: true, Logger: slog.New(slog.DiscardHandler),
	}
}

func newAiry(t *testing.T) *airy {
	a := &airy{openDB(t, memDir(t), airyOptions()), t}
	t.Cleanup(func() { _ = a.Close() })
	a.hasty.Add(1)
	a.put("spare", strings.Repeat("v", airyFree*boltPage))
	a.change("k", "one")
	checkpoint(t, a.DB)
	a.put("spare", "is free now")
	checkpoint(t, a.DB)
	return a
}

func (a *airy) put(rows ...string) { set(a.DB, a.State().Index+1, rows...) }

// change sets rows of which few fit on a page.
func (a *airy) change(prefix, value string) {
	var rows []string
	for i := range airyRows {
		rows = append(rows, fmt.Sprintf("%s%03d", prefix, i), strings.Repeat(value, 300))
	}
	a.put(rows...)
}

// leaveGarbage writes the rows of an object to the data file, and then that it is deleted.
func (a *airy) leaveGarbage() {
	a.change("h"+objectID(1), "old")
	checkpoint(a.t, a.DB)
	a.put("g"+objectID(1), "h")
	checkpoint(a.t, a.DB)
}

// amongDrafts gives one whose last transactions were drafts that have removed garbage, of which more is left.
func amongDrafts(t *testing.T) *airy {
	t.Helper()
	a := newAiry(t)
	a.leaveGarbage()
	for n := 0; n < 3 || listed(t, a.dir); n++ {
		if _, more := a.collect(); !more {
			t.Fatal("no draft has removed garbage")
		}
	}
	return a
}

// crash gives the folder that a kill would leave.
func (a *airy) crash() string {
	dir := memDir(a.t)
	copyFolder(a.t, a.dir, dir)
	return dir
}

// restart fails unless a folder has the table's rows and is whole afterwards, and says whether all of it had to be read.
func (a *airy) restart(dir string) (readAll bool) {
	a.t.Helper()
	opt := airyOptions()
	opt.Reading = func(_, _ int64) error { readAll = true; return nil }
	db := openDB(a.t, dir, opt)
	db.hasty.Add(1)
	<-db.whole()
	if got, want := commands(dbContents(a.t, db)), commands(dbContents(a.t, a.DB)); !maps.Equal(got, want) || db.State() != a.State() {
		a.t.Errorf("%d rows at %d are not the %d at %d", len(got), db.State().Index, len(want), a.State().Index)
	}
	if err := db.Close(); err != nil {
		a.t.Error(err)
	}
	if r, err := Check(dir, CheckOptions{}); err != nil || len(r.Damage) > 0 {
		a.t.Errorf("checked: %v, %+v", err, r)
	}
	return readAll
}

// Whenever the process ends among drafts, the next start has all rows, and need not read the file for that.
func TestAStartGoesBackToTheAnchor(t *testing.T) {
	t.Parallel()
	for what, work := range map[string]func(a *airy, arm func()){
		"a checkpoint": func(a *airy, arm func()) {
			a.change("k", "two")
			arm()
			checkpoint(t, a.DB)
		},
		"garbage": func(a *airy, arm func()) { // readers go on after each step: the anchor alone keeps its pages
			a.leaveGarbage()
			arm()
			for more := true; more; {
				_, more = a.collect()
			}
		},
	} {
		a := newAiry(t)
		c, passed := &crashes{t: t, dir: a.dir}, 0
		a.opt.Crash = func(point string) {
			if !strings.HasSuffix(point, "-step") {
				return
			}
			if passed++; passed%3 == 0 {
				c.hit(point)
			}
		}
		work(a, func() { c.armed = true })
		if !listed(t, a.dir) || a.Stats().Readers != 1 {
			t.Errorf("%s has ended with a draft, or keeps its anchor", what)
		}
		drafts := 0
		for _, found := range c.found {
			if !listed(t, found.dir) {
				drafts++
			}
			if a.restart(found.dir) {
				t.Errorf("%s: all of the file was read", what)
			}
		}
		if drafts < len(c.found)*2/3 || drafts == 0 {
			t.Errorf("%s: %d of %d steps were drafts", what, drafts, len(c.found))
		}
	}
}

func TestAnAnchorKeepsFewPages(t *testing.T) {
	t.Parallel()
	a := newAiry(t)
	a.change("k", strings.Repeat("long", 3))
	checkpoint(t, a.DB)
	size := a.Stats().FileBytes
	a.opt.Crash = func(string) {
		if s := a.Stats(); s.PendingPages > (s.FreePages+s.PendingPages)/3 {
			t.Errorf("%d pages are kept, %d are free", s.PendingPages, s.FreePages)
		}
	}
	a.change("k", strings.Repeat("LONG", 3))
	if checkpoint(t, a.DB); a.Stats().FileBytes != size {
		t.Errorf("the file has grown from %d to %d bytes", size, a.Stats().FileBytes)
	}
}

func TestWhoMeetsDrafts(t *testing.T) {
	t.Parallel()
	for who, meet := range map[string]func(a *airy) error{
		"a stream": func(a *airy) error {
			_, err := receive(memDB(t), sendAll(t, a.DB), nil)
			return err
		},
		"holes": func(a *airy) error {
			if !a.file.holesHelp {
				_ = sendAll(t, a.DB)
				return nil
			}
			given, err := a.GiveBack(noLimit)
			if err == nil && given == 0 {
				err = errors.New("none were made")
			}
			return err
		},
		"a compaction": func(a *airy) error {
			_, err := a.Compact(t.Context())
			return err
		},
		"a snapshot": func(a *airy) error {
			install(t, a.DB, sendAll(t, newAiry(t).DB), nil)
			return nil
		},
	} {
		a := amongDrafts(t)
		if a.Stats().Unlisted {
			t.Error("operators are told that a start would read all of the file")
		}
		if err := meet(a); err != nil || !listed(t, a.dir) {
			t.Errorf("%s: no list, or error %v", who, err)
		}
		a.restart(a.crash())
		if err := a.Close(); err != nil { // it would wait for an anchor of the former file
			t.Errorf("closing after %s: %v", who, err)
		}
	}
}

// Each draft takes away the list that was just written for the stream: it must not ask again and again.
func TestAStreamBeginsAmongDrafts(t *testing.T) {
	t.Parallel()
	a := amongDrafts(t)
	lists, written := 0, make(chan struct{})
	a.opt.Crash = func(point string) {
		if point != "list-written" {
			return
		}
		if lists++; lists == 1 {
			close(written)
		}
	}
	a.work.Go(func() {
		<-written
		for more := true; more; {
			_, more = a.collect()
		}
	})
	if _, err := receive(memDB(t), sendAll(t, a.DB), nil); err != nil || lists != 1 {
		t.Errorf("%d lists were written, error %v", lists, err)
	}
}

// A wrong anchor would have pages that were written over since, or a list that gives away rows.
func TestAnAnchorThatCannotBeBelieved(t *testing.T) {
	t.Parallel()
	a := amongDrafts(t)
	a.hasty.Add(-1)
	for range 2 { // so that neither head warns of a loose draft
		a.collect()
	}
	if listed(t, a.dir) {
		t.Fatal("the drafts have ended")
	}
	anchor := summedMeta(a.file.listSum)
	turnBit := func(path string, at func(data []byte) int) error {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		data[at(data)] ^= 1
		return os.WriteFile(path, data, 0o600)
	}
	for why, spoil := range map[string]func(path string) error{
		"the disk has changed its list": func(path string) error {
			return turnBit(path, func([]byte) int { return int(anchor.freelist)*boltPage + pageHeader })
		},
		"the disk has changed its root in the mark": func(path string) error {
			mark := anchorMark(uint64(a.base.tx.ID()), a.file.listSum)
			return turnBit(path, func(data []byte) int { return bytes.Index(data, mark) + 3*8 - 1 })
		},
		"a program has gone on that knows no drafts": func(path string) error {
			b, err := bbolt.Open(path, 0o600, &bbolt.Options{NoFreelistSync: true})
			if err != nil {
				return err
			}
			return errors.Join(b.Update(func(*bbolt.Tx) error { return nil }), b.Close())
		},
	} {
		dir := a.crash()
		if err := spoil(filepath.Join(dir, dataName)); err != nil {
			t.Fatal(err)
		}
		if !a.restart(dir) {
			t.Errorf("it was gone back to, though %s", why)
		}
	}

	failToCompact(a.DB)
	a.opt.CompactBytes = 1
	a.put("after", "the drafts")
	if checkpoint(t, a.DB); !a.Stats().Unlisted || !a.restart(a.crash()) {
		t.Error("it was gone back to, though a checkpoint without a list has followed")
	}
}

// bbolt looks for the free pages when it takes such a transaction back, and would end the process where nobody can tell why.
func TestDamageThatADraftMeetsIsTold(t *testing.T) {
	t.Parallel()
	a := amongDrafts(t)
	f, err := os.OpenFile(a.Path(), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt(binary.NativeEndian.AppendUint64(nil, 1), int64(a.base.rows.bucket.RootPage())*boltPage)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	err = a.draft("a test", func(tx *bbolt.Tx) error { return tx.Bucket(bucketRows).Put([]byte("k"), nil) })
	if !errors.Is(err, ErrDamaged) {
		t.Errorf("error %v", err)
	}
}
