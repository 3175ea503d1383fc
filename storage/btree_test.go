package storage

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/parlorchat/parlor/testdata/long"
)

// keyShapes give the n-th key of some kind. Each is hard on another part of how nodes tell keys apart.
func keyShapes() map[string]func(n int) string {
	return map[string]func(n int) string{
		"numbers":   func(n int) string { return fmt.Sprintf("k%07d", n) },
		"scattered": func(n int) string { return fmt.Sprintf("k%x", uint64(n)*0x9e3779b97f4a7c15) },
		"feeds, alike for more than a head": func(n int) string {
			return fmt.Sprintf("x%03d 000000000000 %06d", n%200, n)
		},
		"alike for more than a prefix": func(n int) string {
			return strings.Repeat("long ", 10+n%9) + fmt.Sprint(n)
		},
		"told apart by zeros at the end": func(n int) string {
			return fmt.Sprint("k", n/12) + strings.Repeat("\x00", n%12)
		},
		"few letters, any length": func(n int) string {
			return strings.NewReplacer("0", "\x00", "1", "\xff").Replace(fmt.Sprintf("%b", n+1))
		},
	}
}

// mirrored is a tree with a map of what it must have.
type mirrored struct {
	btree
	want map[string][]byte
}

func (m *mirrored) set(key string, value []byte) {
	m.btree.set(row{[]byte(key), value})
	m.want[key] = value
}

func (m *mirrored) delete(key string) {
	m.btree.delete([]byte(key))
	delete(m.want, key)
}

// check compares all rows, in both directions, and where cursors stand that are put at some keys.
func (m *mirrored) check(t *testing.T, probes []string) {
	t.Helper()
	keys := slices.Sorted(maps.Keys(m.want))
	if m.rows != len(keys) {
		t.Fatalf("%d rows are counted, want %d", m.rows, len(keys))
	}
	var c btreeCursor
	standsAt := func(ok bool, i int) {
		if ok != (i >= 0 && i < len(keys)) {
			t.Fatalf("a cursor at place %d of %d says %v", i, len(keys), ok)
		}
		if !ok {
			return
		}
		r, want := c.row(), m.want[keys[i]]
		if string(r.key) != keys[i] || !bytes.Equal(r.value, want) || (r.value == nil) != (want == nil) {
			t.Fatalf("a cursor stands at %q: %q, want %q: %q", r.key, r.value, keys[i], want)
		}
	}
	standsAt(c.seek(&m.btree, nil), 0)
	for i := range keys {
		standsAt(c.next(), i+1)
	}
	standsAt(c.seekBefore(&m.btree, nil), len(keys)-1)
	for i := range slices.Backward(keys) {
		standsAt(c.prev(), i-1)
	}
	for _, probe := range probes {
		for _, key := range []string{probe, probe + "\x00", probe[:(len(probe)+1)/2], probe + "\xff"} {
			i, there := slices.BinarySearch(keys, key)
			standsAt(c.seek(&m.btree, []byte(key)), i)
			standsAt(c.seekBefore(&m.btree, []byte(key)), i-1)
			if value, ok := m.get([]byte(key)); ok != there || !bytes.Equal(value, m.want[key]) {
				t.Fatalf("%q is %q (%v), want %q (%v)", key, value, ok, m.want[key], there)
			}
		}
	}
}

// A tree grows to three levels and is emptied again, in stretches and at random, and so are its copies, each in its own way.
func TestATreeHasWhatAMapHas(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const keys, rounds = 12_000, 24
	for name, key := range keyShapes() {
		t.Run(name, func(t *testing.T) {
			seed := rand.Uint64()
			t.Log("seed", seed)
			rnd := rand.New(rand.NewPCG(seed, 0))
			trees := []*mirrored{{want: map[string][]byte{}}}
			for round := range rounds {
				m := trees[rnd.IntN(len(trees))]
				sets := []int{95, 50, 0}[3*round/rounds] // of a hundred changes
				from, stride := rnd.IntN(keys), []int{1, keys - 1, 7919}[rnd.IntN(3)]
				for i := range rnd.IntN(keys) {
					if k := key((from + i*stride) % keys); rnd.IntN(100) < sets {
						m.set(k, [][]byte{nil, noBytes, fmt.Append(nil, round)}[rnd.IntN(3)])
					} else {
						m.delete(k)
					}
				}
				var probes []string
				for range 100 {
					probes = append(probes, key(rnd.IntN(keys)))
				}
				m.check(t, probes)
				if round%8 == 4 {
					trees = append(trees, &mirrored{m.copy(), maps.Clone(m.want)})
				}
			}
			for _, m := range trees {
				m.check(t, nil)
				for k := range m.want {
					m.delete(k)
				}
				m.check(t, []string{key(0)})
			}
		})
	}
}

// Whatever is left over for the last leaf and the last branch, a loaded tree is one like any other.
func TestALoadedTreeCanBeChanged(t *testing.T) {
	t.Parallel()
	key := keyShapes()["numbers"]
	for _, rows := range []int{0, 1, nodeLoad, nodeLoad + 1, nodeLoad * nodeLoad, nodeLoad*nodeLoad + 1, nodeLoad*(nodeLoad+1) + 1} {
		l, m := new(btreeLoader), mirrored{want: map[string][]byte{}}
		for i := range rows {
			l.add(row{[]byte(key(2 * i)), noBytes})
			m.want[key(2*i)] = noBytes
		}
		m.btree = l.done()
		probes := []string{key(0), key(rows), key(2 * rows)}
		m.check(t, probes)
		for i := range rows {
			m.delete(key(2 * (rows - 1 - i)))
			if i%3 == 2 {
				m.set(key(2*i+1), nil)
			}
			if i < 3 {
				m.check(t, probes)
			}
		}
		m.check(t, probes)
	}
}

// The account of an overlay's memory reckons with so much for each row, in whatever order they come, and however many have gone.
func TestATreeTakesRoomForTheRowsThatItHas(t *testing.T) {
	t.Parallel()
	const rows, nodeSize = 50_000, 2048
	if size := unsafe.Sizeof(btreeNode{}) + 8; size > nodeSize || size < nodeSize-8 { // the allocator adds a header
		t.Errorf("a node takes %d bytes, want %d", size, nodeSize)
	}
	var count func(n *btreeNode) int
	count = func(n *btreeNode) int {
		nodes := 1
		for _, kid := range n.kids {
			nodes += count(kid)
		}
		return nodes
	}
	for _, c := range []struct {
		name         string
		stride, left int // every left-th row stays
		most         int // bytes a row
	}{
		{"ascending", 1, 1, runRowOverhead},
		{"descending", rows - 1, 1, treeRowOverhead},
		{"scattered", 7919, 1, treeRowOverhead},
		{"a queue leaves one of fifty", 1, 50, 2 * treeRowOverhead},
		{"one of fifty survives", 7919, 50, 2 * treeRowOverhead},
	} {
		var tree btree
		for i := range rows {
			tree.set(row{key: queueKey(i * c.stride % rows)})
		}
		for i := range rows {
			if n := i * c.stride % rows; n%c.left != 0 {
				tree.delete(queueKey(n))
			}
		}
		if each := count(tree.root) * nodeSize / tree.rows; each > c.most {
			t.Errorf("%s: %d bytes a row, want %d at most", c.name, each, c.most)
		}
	}
}
