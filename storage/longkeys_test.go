package storage

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// A member of a set is a key here, and may have 16 KB. Whoever keeps so many keys has to
// count their bytes as well.

func longKey(prefix string, i int) []byte {
	return fmt.Appendf(nil, "%s%06d%s", prefix, i, strings.Repeat("m", 16<<10))
}

// heapGrowth gives a function that tells how many bytes more are in use than now. It is for
// tests that do not run beside others.
func heapGrowth() func() int64 {
	inUse := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := inUse()
	return func() int64 { return inUse() - before }
}

func TestLongKeysOfGarbageAreFoundFewAtATime(t *testing.T) {
	t.Parallel()
	const rows, most = 200, 512 << 10
	db := openDB(t, memDir(t), Options{light: true, GarbageBudget: 1, steps: steps{leaves: most}})
	defer db.Close()
	defer db.Hurry()()
	entry(db, func(b *Batch) {
		for i := range rows {
			b.Set(longKey("h"+objectID(1), i), []byte("v"))
		}
	})
	checkpoint(t, db)
	set(db, 2, "g"+objectID(1), "h")
	checkpoint(t, db)
	keys, more, err := db.findGarbage(rows)
	if size := len(bytes.Join(keys, nil)); err != nil || !more || size < most/2 || size > 2*most {
		t.Errorf("%d KB of keys are found, more: %v, %v", size>>10, more, err)
	}
}

func TestGapsBetweenLongKeysAreFew(t *testing.T) {
	t.Parallel()
	for how, change := range map[string]func(g *gaps, i int){
		"they are added": func(g *gaps, i int) { g.add(longKey("q", 2*i), longKey("q", 2*i+1)) },
		"one is cut": func(g *gaps, i int) {
			if i == 0 {
				g.add([]byte("q"), []byte("qz"))
			}
			g.cut(longKey("q", i))
		},
	} {
		const n = 1000
		g := new(gaps)
		for i := range n {
			change(g, i)
		}
		size := 0
		for _, x := range g.lists['q'] {
			size += len(x.from) + len(x.to)
		}
		if size < gapBytes/2 || size > 2*gapBytes {
			t.Errorf("%s: gaps take %d KB", how, size>>10)
		}
		if last := g.lists['q'][len(g.lists['q'])-1]; bytes.Compare(last.from, longKey("q", n-1)) < 0 {
			t.Errorf("%s: the latest is not among them", how)
		}
	}
}

func TestCountingGivesUpBesideManyLongKeys(t *testing.T) {
	t.Parallel()
	key := longKey("z", 1)
	for writes, known := range map[int]bool{mostNoted / len(key) / 2: true, mostNoted / len(key) * 2: false} {
		c := new(counts)
		c.want([]byte("z"))
		b := c.begin()
		for range writes {
			c.note(key, 1)
		}
		if kept := len(b.noted) * len(key); kept > mostNoted {
			t.Errorf("%d MB of keys are kept", kept>>20)
		}
		c.end(b, count([]byte("z"), func(_, _ []byte, _ func(_, _ []byte) bool) {}))
		if r := c.find([]byte("z")); (r != nil) != known || known && r.rows != int64(writes) {
			t.Errorf("after %d writes the range is %v", writes, r)
		}
	}
}

func TestATableOfLongKeysIsCheckedInLittleMemory(t *testing.T) {
	long.Test(t)
	const rows, most = 1500, 256 << 10
	db := openDB(t, memDir(t), Options{light: true})
	defer db.Close()
	defer db.Hurry()()
	entry(db, func(b *Batch) {
		for i := range rows {
			b.Set(longKey("h", i), []byte("v"))
		}
	})
	checkpoint(t, db)
	file := sendAll(t, db)

	seen, highest, grown := 0, int64(0), heapGrowth()
	r := &fileReader{file: bytes.NewReader(file), most: sweep{sweepPages, most}}
	r.found = func(err error) bool { t.Error(err); return false }
	r.row = func(_, _ []byte) bool {
		if seen++; seen%100 == 0 {
			highest = max(highest, grown())
		}
		return true
	}
	if err := r.all(int64(len(file))-trailerSize, boltPage); err != nil || seen != rows {
		t.Fatalf("%d rows of %d: %v", seen, rows, err)
	}
	if highest > 8*most {
		t.Errorf("%d KB were taken", highest>>10)
	}
}
