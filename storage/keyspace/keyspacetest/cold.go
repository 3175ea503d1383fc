package keyspacetest

import (
	"sort"

	"github.com/parlorchat/parlor/storage"
)

// ColdRows are Rows of which nothing is in memory at first. They count what is asked of the disk.
type ColdRows struct {
	*Rows
	Waits int
	Read  map[int]bool // leaves, by their number

	lasts []string // the last key of each
}

var _ storage.Loader = (*ColdRows)(nil)

// OnDisk lays the rows that there are now into leaves of so many.
func (r *Rows) OnDisk(inALeaf int) *ColdRows {
	c := &ColdRows{Rows: r, Read: map[int]bool{}}
	for i := inALeaf - 1; i < r.Len(); i += inALeaf {
		key, _, _ := r.tree.GetAt(i)
		c.lasts = append(c.lasts, key)
	}
	return c
}

// Cold implements storage.Loader.
func (c *ColdRows) Cold() bool { return true }

// Load is one wait, if any leaf is lacking.
func (c *ColdRows) Load(keys [][]byte) {
	before := len(c.Read)
	for _, key := range keys {
		c.read(key)
	}
	if len(c.Read) > before {
		c.Waits++
	}
}

func (c *ColdRows) read(key []byte) { c.Read[sort.SearchStrings(c.lasts, string(key))] = true }

// Get waits for the leaf of the row.
func (c *ColdRows) Get(key []byte) ([]byte, bool) {
	c.Load([][]byte{key})
	return c.Rows.Get(key)
}

// GetPart does likewise.
func (c *ColdRows) GetPart(key []byte, at, n int) (part []byte, length int, done bool) {
	c.Load([][]byte{key})
	return c.Rows.GetPart(key, at, n)
}

// Ascend waits for the first leaf; a table reads the others ahead.
func (c *ColdRows) Ascend(from, to []byte, fn func(key, value []byte) bool) {
	c.Load([][]byte{from})
	c.Rows.Ascend(from, to, func(key, value []byte) bool {
		c.read(key)
		return fn(key, value)
	})
}

// Look is Ascend.
func (c *ColdRows) Look(from, to []byte, fn func(key, value []byte) bool) { c.Ascend(from, to, fn) }

// LookBack is Descend.
func (c *ColdRows) LookBack(from, to []byte, fn func(key, value []byte) bool) {
	c.Descend(from, to, fn)
}
