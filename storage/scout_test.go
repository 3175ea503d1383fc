package storage

import (
	"encoding/binary"
	"slices"
	"testing"
)

// everything is a page cache that has all pages but every so-manieth, which never come.
type everything struct{ but int64 }

func (e everything) has(mapped []byte, s span) bool {
	_ = mapped[s.from:s.to]
	return e.but == 0 || s.from%e.but != 0
}
func (everything) ask([]byte, span)   {}
func (everything) await([]byte, span) {}

// A scout comes to an end, and stays in the file, whatever is in it. So do searches that
// go together.
func FuzzScout(f *testing.F) {
	const pageSize = 64
	page := func(flags uint16, elements ...uint32) []byte {
		b := make([]byte, pageSize)
		binary.NativeEndian.PutUint16(b[8:], flags)
		binary.NativeEndian.PutUint16(b[10:], uint16(len(elements)/4))
		for i, u := range elements {
			binary.NativeEndian.PutUint32(b[pageHeader+4*i:], u)
		}
		return b
	}
	leaf := page(leafFlag, 0, 16, 3, 5)
	f.Add(slices.Concat(page(branchFlag, 32, 1, 3, 0, 17, 1, 4, 0), leaf, leaf), []byte("k"), uint8(0))
	f.Add(page(branchFlag, 32, 1, 2, 0, 17, 1, 2, 0), []byte("k"), uint8(0)) // it points at itself
	f.Add(page(leafFlag, 0, 1<<31, 1<<31, 1<<31), []byte{}, uint8(3))
	f.Fuzz(func(t *testing.T, pages, key []byte, but uint8) {
		mapped := slices.Clip(append(make([]byte, 2*pageSize), pages...))
		for at := 0; at+pageSize <= len(mapped); at += pageSize {
			binary.NativeEndian.PutUint64(mapped[at:], uint64(at/pageSize)) // each has its number
		}
		tr := tree{mapped, pageSize, 2, newPageCache(everything{int64(but)}, new(diskWaits)), new(knownRows)}
		rows := fileRows{tree: tr, damaged: func(error) {}}
		tr.cache.warmth.Store(warmAfter)
		rows.expect([][]byte{key, behind(key), {}})
		rows.follow(key)
		for kind := toRow; kind <= downward; kind++ {
			e := errand{kind: kind, keys: [][]byte{key, behind(key)}, rows: []row{{key: key}, {key: behind(key)}}, most: mostLoaded, key: key, ahead: mostAhead}
			if _, done := tr.bring(e, patience{}); !done {
				t.Error("who waits has given up")
			}
		}
	})
}
