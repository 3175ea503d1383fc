package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// Rows have sums; what leads to them has none. Whatever bit of that turns over, nobody is told that a row is not
// there, by Get or by a walk in either direction, and no checkpoint makes it true.
func TestNobodyIsLedPastARow(t *testing.T) {
	t.Parallel()
	keys, tree, good := threeLevels(t, 300)
	dir := memDir(t)
	for _, at := range leadingBytes(t, tree) {
		for _, bit := range []byte{1, 2} {
			bad := bytes.Clone(good)
			bad[at] ^= bit
			for name, use := range map[string]func(*DB) []string{"Get": getsOf(keys), "up": ascending, "down": descending, "write": writtenBeside(keys), "garbage": afterGarbage} {
				if got, damaged := usedDamaged(t, dir, bad, use); !damaged && !slices.Equal(got, keys) {
					t.Errorf("bit %d of byte %d of page %d: %s has %d rows of %d", bit, at%boltPage, at/boltPage, name, len(got), len(keys))
				}
			}
		}
	}
}

// bbolt joins a node of which little is left with the one beside it, which it writes anew with as many elements as that says it has.
func TestNoNeighbourLosesRowsByBeingJoined(t *testing.T) {
	t.Parallel()
	keys, tree, good := threeLevels(t, 1200)
	child := func(n node, i int) node {
		n, _ = nodeAt(tree.mapped, int64(n.child(i))*boltPage, boltPage)
		return n
	}
	root, _ := nodeAt(tree.mapped, int64(tree.root)*boltPage, boltPage)
	branch, dir := child(root, 1), memDir(t) // the search for garbage passes the first and the last
	for what, c := range map[string]struct {
		damaged  node
		from, to []byte // rows that are removed, but for the first
	}{
		"the leaf before":             {child(branch, 1), branch.key(2), branch.key(3)},
		"the leaf behind the first":   {child(branch, 1), branch.key(0), branch.key(1)},
		"the branch before":           {branch, root.key(2), root.key(3)},
		"the branch behind the first": {branch, root.key(0), root.key(1)},
	} {
		gone := func(key string) bool { return key > string(c.from) && key < string(c.to) }
		bad := bytes.Clone(good)
		bad[c.damaged.from+10]--
		got, damaged := usedDamaged(t, dir, bad, func(db *DB) []string {
			return afterWriting(db, func(b *Batch) {
				for _, key := range keys {
					if gone(key) {
						b.Delete([]byte(key))
					}
				}
			})
		})
		if want := slices.DeleteFunc(slices.Clone(keys), gone); !damaged {
			t.Errorf("%s counts one less, and nobody has noticed: %d rows of %d are left", what, len(got), len(want))
		}
	}
}

// threeLevels gives the keys of a table whose tree has so many, that tree, and its file.
func threeLevels(t *testing.T, rows int) (keys []string, tree *tree, file []byte) {
	if systemPager() == nil {
		t.Skip("pages are not looked at on this system")
	}
	db := tempDB(t, Options{light: true})
	b := db.Begin()
	for i := range rows {
		keys = append(keys, fmt.Sprintf("key%s%04d", strings.Repeat("-", 200), 2*i))
		b.Set([]byte(keys[i]), []byte("old"))
	}
	b.Commit(State{Index: 1, Term: 1})
	checkpoint(t, db)
	file, err := os.ReadFile(db.Path())
	if err != nil {
		t.Fatal(err)
	}
	return keys, &db.base.rows.tree, file
}

// leadingBytes are the places of a file that say what and how much is in the root, in a branch and in a leaf, and where some of their children are.
func leadingBytes(t *testing.T, tree *tree) (places []int64) {
	depth := 0
	for page := tree.root; ; depth++ {
		n, _ := nodeAt(tree.mapped, int64(page)*boltPage, boltPage)
		places = append(places, n.from, n.from+8, n.from+10, n.from+12)
		if n.leaf {
			break
		}
		for _, i := range []int{0, 1, n.count - 1} {
			places = append(places, n.from+int64(pageHeader+i*elementSize+8), n.place(i, false).to-2)
		}
		page = n.child(1)
	}
	if depth < 2 || binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		t.Fatalf("the tree has %d levels of branches, or its numbers are the other way round", depth)
	}
	return places
}

// usedDamaged gives the keys that a use of a table finds, or that it has met damage. The folder is emptied first.
func usedDamaged(t *testing.T, dir string, file []byte, use func(*DB) []string) (keys []string, damaged bool) {
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, dataName), file, 0o600)); err != nil {
		t.Fatal(err)
	}
	failed := make(chan error, 100)
	db, err := Open(dir, Options{light: true, MapSize: 1 << 26, Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { failed <- err }})
	if err != nil {
		return nil, errors.Is(err, ErrDamaged)
	}
	db.hasty.Add(1)
	defer func() {
		_ = recover()
		_ = db.Close()
		damaged = len(failed) > 0 && errors.Is(<-failed, ErrDamaged)
	}()
	return use(db), false
}

func found(db *DB, look func(r Reader, add func(key, _ []byte) bool)) (keys []string) {
	s, err := db.Snapshot()
	if err != nil {
		panic(err)
	}
	defer s.Close()
	look(s, func(key, _ []byte) bool { keys = append(keys, string(key)); return true })
	return keys
}

func getsOf(keys []string) func(*DB) []string {
	return func(db *DB) []string {
		return found(db, func(r Reader, add func(_, _ []byte) bool) {
			for _, key := range keys {
				if _, ok := r.Get([]byte(key)); ok {
					add([]byte(key), nil)
				}
			}
		})
	}
}

func ascending(db *DB) []string {
	return found(db, func(r Reader, add func(_, _ []byte) bool) { r.Ascend([]byte("key"), []byte("kez"), add) })
}

func descending(db *DB) []string {
	keys := found(db, func(r Reader, add func(_, _ []byte) bool) { r.Descend([]byte("key"), nil, add) })
	slices.Reverse(keys)
	return keys
}

// afterGarbage lets the search for garbage, which begins with the start, be the first to meet the pages.
func afterGarbage(db *DB) []string {
	db.collect()
	return ascending(db)
}

// writtenBeside has each leaf written anew without reading it, and gives what is there then.
func writtenBeside(keys []string) func(*DB) []string {
	return func(db *DB) []string {
		return afterWriting(db, func(b *Batch) {
			for i := 0; i < len(keys); i += 4 {
				b.Set([]byte(keys[i]), []byte("new"))
			}
		})
	}
}

// afterWriting gives what is there after a checkpoint of some changes.
func afterWriting(db *DB, change func(*Batch)) []string {
	b := db.Begin()
	change(b)
	b.Commit(State{Index: 2, Term: 1})
	c, err := db.Freeze()
	if err != nil {
		panic(err)
	}
	defer c.Release()
	if err := c.Write(Meta{Index: 2, Term: 1}); err != nil {
		panic(err)
	}
	return ascending(db)
}

// What a walker asks of pages bbolt does not promise, and a member that takes a sound table for damaged ends. So trees
// of all shapes are grown and cut down: each must pass, and read as it was written.
func TestWhatBoltWritesIsSound(t *testing.T) {
	t.Parallel()
	rounds := long.Rounds(30)
	if thorough() {
		rounds = 1500
	}
	for _, longest := range []int{0, 300, MaxKey - 10} {
		rng := rand.New(rand.NewPCG(1, uint64(longest)))
		db := openDB(t, memDir(t), Options{light: true, CompactBytes: -1, Logger: slog.New(slog.DiscardHandler)})
		db.hasty.Add(1)
		there := map[string]bool{}
		for round := range rounds {
			b, from, each, removes := db.Begin(), rng.IntN(1000), 1+rng.IntN(3), rng.IntN(2) == 0
			for i := max(from-300, 0); i < from+rng.IntN(600); i += each {
				key := fmt.Sprintf("key%04d%s", i, strings.Repeat("-", i*i%(longest+1)))
				if delete(there, key); removes {
					b.Delete([]byte(key))
				} else {
					b.Set([]byte(key), make([]byte, rng.IntN(1<<rng.IntN(14))))
					there[key] = true
				}
			}
			b.Commit(State{Index: uint64(round + 1), Term: 1})
			checkpoint(t, db)
			if want := slices.Sorted(maps.Keys(there)); !slices.Equal(ascending(db), want) || !slices.Equal(descending(db), want) {
				t.Fatalf("keys of up to %d bytes, round %d: other rows are read than were written", longest, round)
			}
		}
		if err := errors.Join(CheckPages(db.Path()), db.Close()); err != nil {
			t.Error(err)
		}
	}
}
