package storage

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
)

// halfPager has the first step of a file, and counts what it is asked for.
type halfPager struct{ asked, awaited atomic.Int64 }

func (p *halfPager) has(_ []byte, s span) bool { return s.from == 0 }
func (p *halfPager) ask(_ []byte, s span)      { p.asked.Add(s.to - s.from) }
func (p *halfPager) await(_ []byte, s span)    { p.awaited.Add(s.to - s.from) }

func TestAFileThatFitsIntoMemoryIsReadAtTheStart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	db := openDB(t, dir, Options{light: true})
	for i := range 7 * warmStep / 2 >> 16 {
		set(db, 1, fmt.Sprint("k", i), strings.Repeat("v", 60<<10))
	}
	done := db.Hurry()
	checkpoint(t, db)
	done()
	size := db.Stats().FileBytes
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	for fits, want := range map[int64]int64{size: size - warmStep, size - 1: 0} {
		p := new(halfPager)
		db := openDB(t, dir, Options{light: true, pager: p, GarbageBudget: 1, WarmBytes: fits})
		db.work.Wait()
		if asked, awaited := p.asked.Load(), p.awaited.Load(); asked != want || awaited > asked/32 {
			t.Errorf("where %d of %d bytes fit, %d are read, and %d become the process's", fits, size, asked, awaited)
		}
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
