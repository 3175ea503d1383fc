package storage

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"runtime"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"
	"go.etcd.io/bbolt"
)

// sumSize is the length of the sum that follows each value in the data file.
// bbolt keeps no sums of its pages: a byte that the disk has changed would
// otherwise be served as data, and spread by snapshots.
const sumSize = 4

// rowSum covers key and value, so that a row cannot pass for another one.
func rowSum(key, value []byte) uint32 {
	h := xxh3.HashSeed(value, xxh3.Hash(key))
	return uint32(h) ^ uint32(h>>32)
}

// fileRows are the rows of a data file as one transaction for reading sees
// them. Any number of goroutines may read.
//
// It proves what it answers: a row by its sum; that there is no row by the
// sums and the order of the rows on both sides of the gap, and by the way to them (walker.go).
// Long rows are not read as a whole for that each time (long.go).
type fileRows struct {
	bucket  *bbolt.Bucket
	tree    tree        // of the bucket
	damaged func(error) // is told of damage, and does not return
	cursors sync.Pool   // of rowCursor: one costs four allocations
	leads   leads
}

func (r *fileRows) cursor() rowCursor {
	if c, ok := r.cursors.Get().(rowCursor); ok {
		return c
	}
	return newRowCursor(r.bucket, &r.tree, r.damaged)
}

// Get gives the value of a row, nil if there is none. It is not done if the reader
// would have to wait and will not.
func (r *fileRows) Get(key []byte, p patience) (value []byte, done bool) {
	value, _, done = r.GetPart(key, wholeValue(), p)
	return value, done
}

// GetPart is Get for who needs only an extent of the value, see Partial.
func (r *fileRows) GetPart(key []byte, e extent, p patience) (part []byte, length int, done bool) {
	scouted := r.tree.doubts(key)
	if !scouted || r.leads.seen(key, r.tree.cache) != 0 {
		if value, shown := r.follow(key); shown {
			if scouted {
				r.tree.cache.found(true)
			}
			return value, len(value), true
		}
	}
	if scouted {
		if _, done = r.tree.bring(errand{kind: toRow, key: key}, p); !done {
			return nil, 0, false
		}
	}
	c := r.cursor()
	defer r.cursors.Put(c)
	k, v := c.Seek(key)
	if !bytes.Equal(k, key) {
		return nil, 0, r.absent(c, key, k, v, p)
	}
	part, done = r.prove(k, v, e, p)
	return part, len(v) - sumSize, done
}

// absent checks that key belongs between the row at k, where c stands, and
// the row before.
func (r *fileRows) absent(c rowCursor, key, k, v []byte, p patience) (done bool) {
	var before, value []byte
	if k == nil {
		before, value = c.Last()
	} else {
		if bytes.Compare(k, key) < 0 {
			r.damaged(fmt.Errorf("row %q was found where row %q belongs", k, key))
		}
		if !r.proveKey(k, v, p) {
			return false
		}
		before, value = c.Prev()
	}
	if before == nil {
		return true
	}
	if bytes.Compare(before, key) >= 0 {
		r.damaged(fmt.Errorf("row %q was found before where row %q belongs", before, key))
	}
	return r.proveKey(before, value, p)
}

// open takes the sum off a stored value.
func (r *fileRows) open(key, stored []byte) []byte {
	value, err := unsealed(key, stored)
	if err != nil {
		r.damaged(err)
	}
	return value
}

// unsealed takes the sum off a stored value, which must agree with it.
func unsealed(key, stored []byte) ([]byte, error) {
	if !sumAgrees(key, stored) {
		return nil, fmt.Errorf("row %.80q does not agree with its sum", key)
	}
	n := len(stored) - sumSize
	return stored[:n:n], nil
}

// sumAgrees says whether a stored value agrees with its sum.
func sumAgrees(key, stored []byte) bool {
	n := len(stored) - sumSize
	return n >= 0 && binary.BigEndian.Uint32(stored[n:]) == rowSum(key, stored[:n])
}

// rowWriter puts rows into the rows of a transaction that writes.
type rowWriter struct {
	bucket *bbolt.Bucket
	tree   tree     // of the bucket
	leaf   leafKeys // of the row before
	memory []byte   // the last piece for values with their sums; all are used until the end of the transaction
	// compares: a row that is there as it is to be is left alone, and with it its page.
	compares bool
	shares   bool // see DB.ShareProcessor
}

// newRowWriter gives a writer of the rows, with memory to use for their values.
func newRowWriter(tx *bbolt.Tx, cache *pageCache, memory []byte) *rowWriter {
	rows := tx.Bucket(bucketRows)
	rows.FillPercent = fillPercent
	return &rowWriter{bucket: rows, tree: treeOf(rows, cache), memory: memory}
}

// putSome puts the first of rows, which are in order, until the transaction changes about
// most.pages, or most.leaves, and tells how many: one at least.
func (w *rowWriter) putSome(rows []row, most steps) (n int, err error) {
	const some = 16 // rows between two looks at the pages
	for leaves := int64(0); n < len(rows) && leaves < most.leaves; {
		expected, size, err := w.expect(rows[n:], most.leaves-leaves)
		if err != nil {
			return n, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		leaves += size
		for _, r := range rows[n : n+expected] {
			if err := w.put(r.key, r.value); err != nil {
				return n, err
			}
			if n++; w.shares && n%(2*some) == 0 {
				runtime.Gosched()
			}
			if n%some == 0 && w.nodes() >= int64(most.pages) {
				return n, nil
			}
		}
	}
	return n, nil
}

// nodes is how many of them the transaction changes.
func (w *rowWriter) nodes() int64 {
	stats := w.bucket.Tx().Stats()
	return stats.GetNodeCount()
}

// expect brings the leaves into memory that are written anew for the first n of rows, and
// says how large they are: about most bytes, or less. In a warm table one stands for all that
// are small. The error is damage to a node that bbolt may join one of them with.
func (w *rowWriter) expect(rows []row, most int64) (n int, size int64, damage error) {
	if w.tree.cache == nil {
		return len(rows), 0, nil
	}
	if !w.tree.cold() {
		w.tree.bring(errand{kind: toLeaves, rows: rows[:1], most: most}, patience{})
	}
	r, _ := w.tree.bring(errand{kind: toLeaves, rows: rows, most: most, trusts: !w.tree.cold()}, patience{})
	n, _ = slices.BinarySearchFunc(rows, r.edge, func(r row, key []byte) int { return bytes.Compare(r.key, key) })
	return n + 1, r.passed, r.damage
}

// put writes a row, or removes it if the value is nil.
func (w *rowWriter) put(key, value []byte) (err error) {
	if !w.leaf.has(key) {
		if w.leaf, err = w.tree.soundLeaf(key); err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
	}
	if value == nil {
		return w.bucket.Delete(key)
	}
	// The transaction refers to all that was put: memory that grew by copying would be
	// held five times over.
	if need := len(value) + sumSize; need > cap(w.memory)-len(w.memory) {
		w.memory = make([]byte, 0, max(need, min(2*cap(w.memory), 2*stepBytes)))
	}
	at := len(w.memory)
	w.memory = append(w.memory, value...)
	w.memory = binary.BigEndian.AppendUint32(w.memory, rowSum(key, value))
	stored := w.memory[at:len(w.memory):len(w.memory)]
	if w.compares && bytes.Equal(w.bucket.Get(key), stored) {
		return nil
	}
	return w.bucket.Put(key, stored)
}
