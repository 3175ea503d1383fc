package storage

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// A rehearsal has the table's rows with its own changes, but none of a try that was ended or given up. It
// touches no page that is on the disk only, and the table stays as it was.
func TestARehearsalIsATableOfItsOwn(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	c := newColdTable(t, mixedRows(r))
	for i := range 6 {
		c.forget()
		play := func(table Rehearser) {
			playRehearsal(t, r, c, table)
			c.remember()
			all := coldRead{rows: 2 * len(c.rows)}
			if found, _ := all.of(patient{table.(Reader)}); !slices.Equal(found, c.expected(all)) || table.(Reader).Room(0) != (Room{}) {
				t.Fatal("the table has changed")
			}
		}
		if i%2 == 0 {
			c.batch(func(b *Batch) { play(b) })
		} else {
			c.walk(t, func(s *Snapshot) { play(s) })
		}
	}
}

func playRehearsal(t *testing.T, r *rand.Rand, c *coldTable, table Rehearser) {
	rehearsal, rows, kept, stalled := table.Rehearsal(), c.rows, int64(0), 0
	for i := range 120 {
		model := coldTable{rows: maps.Clone(rows)}
		read, waits, done := c.drawRead(r), table.Waits(), false
		if read.rows > 0 && i%2 == 0 {
			from := r.IntN(3000)
			read.from, read.to = []byte(numbered(from)), []byte(numbered(from+r.IntN(40)))
		}
		rehearsal.Try(func() bool {
			changeAtRandom(r, rehearsal, model.rows)
			model.keys = slices.Sorted(maps.Keys(model.rows))
			if found, _ := read.of(patient{rehearsal}); !slices.Equal(found, model.expected(read)) {
				t.Fatalf("%.20q to %.20q, %d rows: found %.12q, want %.12q", read.from, read.to, read.rows, found, model.expected(read))
			}
			done = true
			return i%5 > 0
		})
		if done && i%5 > 0 {
			rows, kept = model.rows, kept+1
		}
		if table.Waits() != waits || rehearsal.Room(0).Keys != kept {
			t.Fatalf("a try has waited %d times; %d have stayed, not %d", table.Waits()-waits, rehearsal.Room(0).Keys, kept)
		}
		if !done {
			stalled++
			read.of(patient{table.(Reader)})
		}
	}
	if stalled == 0 || kept == 0 {
		t.Errorf("%d tries have met the disk, and %d have stayed", stalled, kept)
	}
}

// changeAtRandom does the same to w and to rows, and counts that in the first room.
func changeAtRandom(r *rand.Rand, w Writer, rows map[string]string) {
	w.SetRoom(0, Room{Keys: w.Room(0).Keys + 1})
	for range 10 {
		comes, goes := numbered(r.IntN(3100)), numbered(r.IntN(3100))
		w.Set([]byte(comes), []byte(goes))
		w.Change([]Row{{Key: []byte(goes)}})
		rows[comes] = goes
		delete(rows, goes)
	}
}

func TestARehearsalReadsSomeMegabytesAtMost(t *testing.T) {
	const n, size = 60, 300 << 10
	c := newColdTable(t, evenRows(n, size))
	_, bytes := c.costs(func() {
		c.batch(func(b *Batch) {
			b.Get([]byte(numbered(0))) // the root
			for r, more := b.Rehearsal(), true; more; more = r.Await() {
				for _, key := range c.keys {
					r.Try(func() bool { _, ok := r.Get([]byte(key)); return ok })
				}
			}
		})
	})
	if bytes < mostRehearsed/2 || bytes > mostRehearsed+2*size {
		t.Errorf("%d bytes of %d were read", bytes, n*size)
	}
}
