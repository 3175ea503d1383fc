package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// warmRows is how many keys there are: the even ones have rows.
const warmRows = 20_000

// warmKey is long, so that the tree has four levels.
func warmKey(n int) []byte { return fmt.Appendf(nil, "k%0150d", n) }

// warmTable has its rows in the data file, which is all in memory, and says what they are.
type warmTable struct {
	*DB
	want map[string]string
}

func newWarmTable(t *testing.T) warmTable {
	t.Parallel()
	w := warmTable{tempDB(t, Options{pager: everything{}, light: true}), map[string]string{}}
	w.write(t, 1, 2)
	w.file.cache.warmth.Store(warmAfter)
	return w
}

// write gives every so-manieth key a value of a version; some are larger than a page, or
// than what is read without a scout.
func (w warmTable) write(t *testing.T, version uint64, every int) {
	var pairs []string
	for n := 0; n < warmRows; n += every {
		value := fmt.Sprint(version, " of ", n)
		if n%1000 == 0 {
			value += string(make([]byte, n*5))
		}
		w.want[string(warmKey(n))] = value
		pairs = append(pairs, string(warmKey(n)), value)
	}
	set(w.DB, version, pairs...)
	defer w.Hurry()()
	checkpoint(t, w.DB)
}

func (w warmTable) check(t *testing.T, r Reader, key []byte) {
	t.Helper()
	got, ok := r.Get(key)
	if want, there := w.want[string(key)]; ok != there || string(got) != want {
		t.Fatalf("row …%s is %.20q %v, want %.20q %v", key[len(key)-5:], got, ok, want, there)
	}
}

func TestRowsThatAreExpectedAreFoundTogether(t *testing.T) {
	w, r := newWarmTable(t), rand.New(rand.NewPCG(1, 1))
	for version := uint64(2); version < 5; version++ {
		b, shown := w.Begin(), 0
		const rounds = 100
		for range rounds {
			keys := make([][]byte, fetchStep)
			for i := range keys {
				keys[i] = warmKey(r.IntN(warmRows+20) - 10) // some are before all, or behind
			}
			b.Expect(slices.Clone(keys))
			for _, key := range keys {
				w.check(t, b, key)
				if _, ok := w.base.rows.follow(key); ok {
					shown++
				}
			}
		}
		b.Abort()
		if all := rounds * fetchStep; shown < all*8/10 {
			t.Errorf("leads have shown %d of %d rows", shown, all)
		}
		w.write(t, version, 3) // what the leads named lies on free pages then
	}
}

func TestALeadToAnotherRowIsNotBelieved(t *testing.T) {
	w := newWarmTable(t)
	b, rows := w.Begin(), w.base.rows
	defer b.Abort()
	for n := 100; n < 200; n++ {
		b.Expect([][]byte{warmKey(n), warmKey(n), warmKey(n)})
		page, element, ok := rows.leads.of(warmKey(n))
		for other := n - 4; other <= n+4 && ok; other++ {
			for _, key := range [][]byte{warmKey(other), behind(warmKey(other)), warmKey(other)[:150]} {
				rows.leads.leave(key, page, element)
				w.check(t, b, key)
			}
		}
	}
}

// A row is proved by its sum, and that there is none by those on both sides, whichever
// way it is found.
func TestDamageIsFoundAtTheEndOfALead(t *testing.T) {
	w := newWarmTable(t)
	found := 0
	rows := fileRows{tree: w.base.rows.tree, damaged: func(error) { found++ }}
	rows.tree.mapped = bytes.Clone(rows.tree.mapped)
	for n := 102; n < 200; n += 4 {
		rows.tree.mapped[bytes.Index(rows.tree.mapped, fmt.Appendf(warmKey(n), "1 of %d", n))+len(warmKey(n))] ^= 2
	}
	tried := 0
	for n := 101; n < 200; n++ {
		rows.expect([][]byte{warmKey(n), warmKey(n), warmKey(n)})
		found = 0
		if _, shown := rows.follow(warmKey(n)); shown {
			if tried++; (found > 0) != (n%4 != 0) {
				t.Errorf("at row %d damage was found %d times", n, found)
			}
		}
	}
	if tried < 80 {
		t.Errorf("only %d rows had a lead", tried)
	}
}
