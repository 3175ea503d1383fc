package storage

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// noise gives bytes of which no piece is like another.
func noise(seed byte, n int) string {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(b)
	return string(b)
}

// Readers get what was written, whole or in part, whatever is known of a long row or was of the one that it has replaced.
func TestLongRowsAreWhatWasWritten(t *testing.T) {
	t.Parallel()
	db, index, rows := tempDB(t, Options{light: true}), uint64(0), map[string]string{}
	keyOf := rapid.SampledFrom([]string{"a", "b", "c", "d", "e"})
	lengthOf := rapid.SampledFrom([]int{0, 9, longRow - sumSize, longRow - sumSize + 1, longRow, longRow + 1, 20 * pieceBytes, 100_000})
	offsetOf := rapid.OneOf(lengthOf, rapid.IntRange(0, 110_000), rapid.IntRange(pieceBytes-2, pieceBytes+2))
	read := func(t *rapid.T, fn func(r Reader)) {
		how := rapid.SampledFrom([]func(func(Reader, State) error) error{db.View, db.Walk}).Draw(t, "reader")
		if err := how(func(r Reader, _ State) error { fn(r); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	rapid.Check(t, func(rt *rapid.T) {
		rt.Repeat(map[string]func(*rapid.T){
			"write": func(rt *rapid.T) {
				key, b := keyOf.Draw(rt, "key"), db.Begin()
				if delete(rows, key); rapid.IntRange(0, 3).Draw(rt, "stays") == 0 {
					b.Delete([]byte(key))
				} else {
					rows[key] = noise(rapid.Byte().Draw(rt, "seed"), lengthOf.Draw(rt, "length"))
					b.Set([]byte(key), []byte(rows[key]))
				}
				index++
				b.Commit(State{Index: index, Term: 1})
				if rapid.Bool().Draw(rt, "checkpoint") {
					checkpoint(t, db)
				}
			},
			"part": func(rt *rapid.T) {
				key, at, n := keyOf.Draw(rt, "key"), offsetOf.Draw(rt, "at"), offsetOf.Draw(rt, "n")
				want, there := rows[key]
				read(rt, func(r Reader) {
					part, length, done := r.(Partial).GetPart([]byte(key), at, n)
					if done && (there != (part != nil) || length != len(want) || string(part) != want && string(part) != want[min(at, length):min(at+n, length)]) {
						rt.Fatalf("%d bytes of %d, of a value of %d", len(part), length, len(want))
					}
				})
			},
			"walk": func(rt *rapid.T) {
				from, to, found := keyOf.Draw(rt, "from"), keyOf.Draw(rt, "to")+"x", map[string]string{}
				read(rt, func(r Reader) {
					way := rapid.SampledFrom([]func(from, to []byte, fn func(k, v []byte) bool){r.Ascend, r.Descend}).Draw(rt, "way")
					way([]byte(from), []byte(to), func(k, v []byte) bool { found[string(k)] = string(v); return true })
				})
				want := maps.Clone(rows)
				if maps.DeleteFunc(want, func(k, _ string) bool { return k < from || k >= to }); !maps.Equal(found, want) {
					rt.Fatalf("found %q, or other values", slices.Sorted(maps.Keys(found)))
				}
			},
		})
	})
}

// longTable has one long row in its file, between short ones.
type longTable struct {
	*DB
	key, value []byte
}

func newLongTable(t *testing.T, length int) longTable {
	t.Parallel()
	l := longTable{openDB(t, t.TempDir(), Options{light: true, Fatal: func(error) {}}), []byte("m the long one"), []byte(noise(1, length))}
	t.Cleanup(func() { _ = l.Close() })
	set(l.DB, 1, "a", "first", string(l.key), string(l.value), "z", "last")
	checkpoint(t, l.DB)
	return l
}

// turnOver changes a bit in the data file, so many bytes behind the beginning of the long value.
func (l longTable) turnOver(t *testing.T, at int) {
	all, err := os.ReadFile(l.Path())
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(l.Path(), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	at += bytes.Index(all, l.value[:64])
	if _, err := f.WriteAt([]byte{all[at] ^ 1}, int64(at)); errors.Join(err, f.Close()) != nil {
		t.Fatal(err)
	}
}

// meetsDamage says whether a reader does.
func (l longTable) meetsDamage(t *testing.T, read func(s *Snapshot)) (met bool) {
	s, err := l.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	defer func() {
		if p := recover(); p != nil {
			if err, _ := p.(error); !errors.Is(err, ErrDamaged) {
				panic(p)
			}
			met = true
		}
	}()
	read(s)
	return false
}

// Damage shows who reads what: of a row that has once agreed with its sum, all that he relies on and no more.
func TestOfALongRowOnlyWhatIsNeededIsRead(t *testing.T) {
	const length, early, middle = 40 * pieceBytes, 100, 20*pieceBytes + 5
	key, all := []byte("m the long one"), func(_, _ []byte) bool { return true }
	for name, tc := range map[string]struct {
		read  func(s *Snapshot)
		needs []int // of the places below
	}{
		"a key before it":    {func(s *Snapshot) { s.Get([]byte("b")) }, nil},
		"a key behind it":    {func(s *Snapshot) { s.Get([]byte("n")) }, nil},
		"a walk up to it":    {func(s *Snapshot) { s.Ascend(nil, []byte("b"), all) }, nil},
		"a walk down to it":  {func(s *Snapshot) { s.Descend([]byte("n"), nil, all) }, nil},
		"a walk down before": {func(s *Snapshot) { s.Descend(nil, []byte("b"), all) }, nil},
		"its beginning":      {func(s *Snapshot) { s.GetPart(key, 0, 30) }, []int{early}},
		"a byte":             {func(s *Snapshot) { s.GetPart(key, middle, 1) }, []int{middle}},
		"all of it":          {func(s *Snapshot) { s.Get(key) }, []int{early, middle}},
		"a walk over it":     {func(s *Snapshot) { s.Ascend(nil, nil, all) }, []int{early, middle}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLongTable(t, length)
			if l.meetsDamage(t, tc.read) {
				t.Fatal("damage in a sound file")
			}
			for _, at := range []int{early, middle, -1, length} { // the last two are in its key and its sum
				l.turnOver(t, at)
				if want := at < 0 || at == length || slices.Contains(tc.needs, at); l.meetsDamage(t, tc.read) != want {
					t.Errorf("damage at %d is met: %v", at, !want)
				}
				l.turnOver(t, at)
			}
		})
	}
}

func TestALongRowIsComparedAsAWholeBeforeAnythingIsBelieved(t *testing.T) {
	l := newLongTable(t, 40*pieceBytes)
	l.turnOver(t, 30*pieceBytes)
	for range 2 {
		if !l.meetsDamage(t, func(s *Snapshot) { s.Get([]byte("b")) }) || !l.meetsDamage(t, func(s *Snapshot) { s.GetPart(l.key, 0, 1) }) {
			t.Error("damage is not met")
		}
	}
}

func TestALongRowThatWasDeletedIsPassed(t *testing.T) {
	l := newLongTable(t, 40*pieceBytes)
	dbContents(t, l.DB)
	b := l.Begin()
	b.Delete(l.key)
	b.Commit(State{Index: 2, Term: 1})
	l.turnOver(t, 30*pieceBytes)
	if l.meetsDamage(t, func(s *Snapshot) { contents(s) }) {
		t.Error("it was read")
	}
}

// Sums of 32 bits are equal by chance, or because a client has tried.
func TestAnotherValueWithTheSameSumIsNoDamage(t *testing.T) {
	l := newLongTable(t, 40*pieceBytes)
	l.meetsDamage(t, func(s *Snapshot) { s.Get(l.key) })
	for name := range l.file.long.pieces {
		l.file.long.pieces[name] = pieceSums([]byte(noise(2, len(l.value))))
	}
	for _, want := range []int{len(l.value), 3} {
		if l.meetsDamage(t, func(s *Snapshot) {
			if part, _, _ := s.GetPart(l.key, 9000, 3); len(part) != want {
				t.Errorf("%d bytes were read, want %d", len(part), want)
			}
		}) {
			t.Error("it is taken for damage")
		}
	}
}

func TestWhoIsInAHurryComparesNoMegabytes(t *testing.T) {
	l := newLongTable(t, hurriedBytes+1)
	all := func(_, _ []byte) bool { return true }
	done := func() (beside, upTo, part, whole, over bool) {
		_ = l.View(func(r Reader, _ State) error {
			h := r.(Hurried)
			_, _, beside = h.GetSoon([]byte("b"))
			_, _, part = r.(Partial).GetPart(l.key, 500_000, 1)
			_, _, whole = h.GetSoon(l.key)
			upTo, over = h.AscendSoon(nil, []byte("b"), all), h.AscendSoon(nil, nil, all) || h.DescendSoon(nil, nil, all)
			return nil
		})
		return
	}
	if beside, upTo, part, whole, over := done(); beside || upTo || part || whole || over {
		t.Errorf("at first he is done: %v %v %v %v %v", beside, upTo, part, whole, over)
	}
	l.meetsDamage(t, func(s *Snapshot) { s.GetPart(l.key, 900_000, 1) })
	if beside, upTo, part, whole, over := done(); !beside || !upTo || !part || whole || over {
		t.Errorf("after a long reader he is done: %v %v %v %v %v", beside, upTo, part, whole, over)
	}
}

func TestWhatIsKnownOfLongRowsHasALimit(t *testing.T) {
	var known knownRows
	pieces := make([]uint32, 4096)
	for i := range 1000 {
		known.note(longName{length: i}, pieces)
	}
	if n := len(known.pieces); n*sumSize*len(pieces) > mostKnown || known.get(longName{length: 999}) == nil {
		t.Errorf("%d rows are known, or not the last", n)
	}
}
