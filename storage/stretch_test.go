package storage

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// Layers that have long stretches to themselves, and meet now and then, read as a map does, wherever a walk begins and ends.
func TestStretchesEndWhereAnotherLayerHasARow(t *testing.T) {
	t.Parallel()
	const keys = 2000
	name := func(i int) string { return fmt.Sprintf("key%04d", i) }
	for seed := range long.Rounds[uint64](20) {
		rng, model := rand.New(rand.NewPCG(seed, 1)), map[string]string{}
		db := openDB(t, memDir(t), Options{light: true})
		db.hasty.Add(1)
		write := func(layer uint64, spans int) {
			b := db.Begin()
			for range spans {
				from, removes := rng.IntN(keys), rng.IntN(4) == 0
				for i := range 1 << rng.IntN(9) {
					key := name(from + i)
					if delete(model, key); removes {
						b.Delete([]byte(key))
					} else {
						model[key] = fmt.Sprint(layer)
						b.Set([]byte(key), []byte(model[key]))
					}
				}
			}
			b.Commit(State{Index: layer, Term: 1})
		}
		write(1, 80)
		checkpoint(t, db)
		write(2, 12)
		frozen, err := db.Freeze()
		if err != nil {
			t.Fatal(err)
		}
		write(3, 12)

		all, b := slices.Sorted(maps.Keys(model)), db.Begin()
		var kept [][]byte
		for i := range 200 {
			from, to, most := name(rng.IntN(keys/2)), name(rng.IntN(keys+300)), 1+rng.IntN(keys)
			want, walk := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return key < from || key >= to }), b.Ascend
			if i%2 == 1 {
				slices.Reverse(want)
				walk = b.Descend
			}
			var got []string
			walk([]byte(from), []byte(to), func(key, value []byte) bool {
				if got = append(got, string(key)); i < 10 {
					kept = append(kept, key)
				}
				return string(value) == model[string(key)] && len(got) < most
			})
			if want = want[:min(most, len(want))]; !slices.Equal(got, want) {
				t.Errorf("seed %d, walk %d from %s to %s: %d rows instead of %d", seed, i, from, to, len(got), len(want))
				break
			}
		}
		b.Abort()
		frozen.Release()
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
		if i := slices.IndexFunc(kept, func(key []byte) bool { return model[string(key)] == "" }); i >= 0 { // or a fault: the file's map is gone
			t.Errorf("seed %d: what a writer was given has become %q", seed, kept[i])
		}
	}
}

// In a stretch nobody is given a row that is damaged, out of order, or out of his range.
func TestStretchesProveTheirRows(t *testing.T) {
	t.Parallel()
	_, tree, good := threeLevels(t, 300)
	leaf, _ := tree.soundNode(tree.root)
	for !leaf.leaf {
		leaf, _ = tree.soundChild(&leaf, 1)
	}
	last, dir := leaf.count-1, memDir(t)
	rowOf := func(file []byte, i int) []byte { return file[leaf.place(i, true).from:leaf.place(i, true).to] }
	for name, c := range map[string]struct {
		spoil func(file []byte)
		sound int // rows of the leaf that may be given
	}{
		"a value":             {func(file []byte) { rowOf(file, 3)[len(leaf.key(3))]++ }, 3},
		"a row twice":         {func(file []byte) { copy(rowOf(file, 3), rowOf(file, 2)) }, 3},
		"a last key, too low": {func(file []byte) { rowOf(file, last)[0]-- }, last - 2},
	} {
		bad := bytes.Clone(good)
		c.spoil(bad)
		given := 0
		_, damaged := usedDamaged(t, dir, bad, func(db *DB) []string {
			return found(db, func(r Reader, _ func(_, _ []byte) bool) {
				r.Ascend([]byte("key"), leaf.key(last-2), func(key, _ []byte) bool {
					if bytes.Compare(key, leaf.key(0)) >= 0 {
						given++
					}
					return true
				})
			})
		})
		if given != c.sound || damaged != (c.sound < last-2) {
			t.Errorf("%s: %d rows of the leaf were given instead of %d; damage was told: %v", name, given, c.sound, damaged)
		}
	}
}
