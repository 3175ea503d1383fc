package storage

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"unsafe"
)

// An index finds what a map finds, while keys come, change and go, in tables
// that fill up, grow and empty.
func TestIndexFindsWhatAMapFinds(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 0))
		x, model := newIndex(int(seed)*100), map[string]string{}
		keys := 1 + random.IntN(5000)
		for step := range 30_000 {
			n := random.IntN(keys)
			key := fmt.Appendf(nil, "%0*d", 5+n%60, n) // some are too long to be in the index
			before, there := model[string(key)]
			var found []byte
			var ok bool
			switch growing := step/5000%2 == 0; {
			case random.IntN(3) == 0:
				found, ok = x.get(key)
			case growing == (random.IntN(4) > 0):
				value := fmt.Sprint(step)
				_, found, ok = x.set(row{key: key, value: []byte(value)})
				model[string(key)] = value
			default:
				found, ok = x.get(key)
				x.forget(key)
				delete(model, string(key))
			}
			if ok != there || string(found) != before {
				t.Fatalf("seed %d, step %d, %s: the index has %q (%v), the map %q (%v)", seed, step, key, found, ok, before, there)
			}
		}
		for key, value := range model {
			if found, ok := x.get([]byte(key)); !ok || string(found) != value {
				t.Fatalf("seed %d: %s is %q (%v) in the end, not %q", seed, key, found, ok, value)
			}
		}
		if x.n-len(x.free) != len(model) {
			t.Fatalf("seed %d: %d rows are kept for %d keys", seed, x.n-len(x.free), len(model))
		}
	}
}

// An overlay's rows do not keep an earlier write of theirs in memory.
func TestIndexKeepsTheKeyItIsGivenLast(t *testing.T) {
	for _, length := range []int{3, len(indexed{}.short), len(indexed{}.short) + 1} {
		x := newIndex(0)
		first, second := bytes.Repeat([]byte("k"), length), bytes.Repeat([]byte("k"), length)
		x.set(row{key: first, value: []byte("a")})
		x.set(row{key: second, value: []byte("b")})
		if kept := x.rows[0][0].long; kept != nil && kept != &second[0] {
			t.Fatal("the key of the first write is kept")
		}
		x.forget(second)
		if r := x.rows[0][0]; r != (indexed{}) {
			t.Fatalf("a row that was taken out is kept: %+v", r)
		}
	}
}

// What an index needs to find a short key is in one line of the cache.
func TestAnIndexedRowIsALine(t *testing.T) {
	if size := unsafe.Sizeof(indexed{}); size != 64 {
		t.Errorf("it has %d bytes", size)
	}
}

func BenchmarkIndex(b *testing.B) {
	const keys = 200_000
	names := make([][]byte, keys)
	for i, n := range rand.New(rand.NewPCG(1, 1)).Perm(keys) {
		names[i] = fmt.Appendf(nil, "s:key:%d", n)
	}
	x := newIndex(0)
	b.Run("a new key, asked for and set", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			if i%keys == 0 {
				b.StopTimer()
				x = newIndex(0)
				b.StartTimer()
			}
			x.get(names[i%keys])
			x.set(row{names[i%keys], names[0]})
		}
	})
	b.Run("a key of many, asked for and set", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			x.get(names[i*7919%keys])
			x.set(row{names[i*7919%keys], names[0]})
		}
	})
}

// Telling of rows changes nothing of them, whether they are there, have a value, or
// are a tombstone, in a table that is being written and above one that is frozen.
func TestExpectingRowsChangesNothing(t *testing.T) {
	db := tempDB(t, Options{})
	key := func(i int) []byte { return fmt.Appendf(nil, "%0*d", 3+i%60, i) }
	var expected [][]byte
	for i := range 3000 {
		expected = append(expected, key(i))
	}
	index := uint64(0)
	write := func(from, n int) {
		b := db.Begin()
		b.Expect(slices.Clone(expected))
		for i := from; i < from+n; i++ {
			switch i % 3 {
			case 0:
				b.Set(key(i), fmt.Append(nil, "value ", i))
			case 1:
				b.Set(key(i), nil)
			default:
				b.Delete(key(i))
			}
		}
		b.Expect(slices.Clone(expected))
		for i := range expected {
			value, ok := b.Get(key(i))
			want := ""
			if i%3 == 0 && i < from+n {
				want = fmt.Sprint("value ", i)
			}
			if string(value) != want || ok != (i%3 < 2 && i < from+n) {
				t.Fatalf("row %d is %q, %v", i, value, ok)
			}
		}
		index++
		b.Commit(State{Index: index})
	}
	write(0, 1000)
	frozen, err := db.Freeze()
	if err != nil {
		t.Fatal(err)
	}
	write(1000, 1000)
	frozen.Release()
	write(2000, 900)
}
