package storage

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sort"
	"time"

	"go.etcd.io/bbolt"
)

// rowCopy is a data file in the making: the rows of another one, in order,
// step by step, without most of its garbage. Nothing of it counts before seal.
type rowCopy struct {
	path     string
	bolt     *bbolt.DB
	file     *os.File // the same file, to have it written to the disk
	cache    *pageCache
	next     []byte   // the first key not yet copied; nil: none was
	done     bool     // every row was
	garbage  [][]byte // see garbagePrefixes; those that the copy has not passed yet
	rows     int64
	size     int64 // of these rows
	unsynced int64 // bytes written since the system was asked to bring them to the disk
	memory   []byte

	writtenBefore int64     // to the other file, when the copy began
	due           time.Time // when a checkpoint may make the next step in a rest
}

// newCopy makes a data file like the one of b, without its rows.
func newCopy(path string, b *base) (*rowCopy, error) {
	if err := removeIfThere(path); err != nil {
		return nil, fmt.Errorf("making the copy: %w", err)
	}
	opt := boltOptions(0)
	opt.NoSync = true // until seal
	bolt, err := bbolt.Open(path, 0o600, opt)
	if err != nil {
		return nil, fmt.Errorf("making the copy: %w", err)
	}
	err = bolt.Update(func(tx *bbolt.Tx) error { return initFile(tx, b.cluster()) })
	if err != nil {
		return nil, fmt.Errorf("making the copy: %w", errors.Join(err, bolt.Close()))
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("making the copy: %w", errors.Join(err, bolt.Close()))
	}
	return &rowCopy{path: path, bolt: bolt, file: f, cache: newPageCache(systemPager(), b.file.cache.waits)}, nil
}

// step copies the next rows of b, in one transaction.
func (c *rowCopy) step(b *base, most steps) (size int64, err error) {
	if c.done {
		return 0, nil
	}
	var next []byte
	rows, leaps := 0, 0
	err = c.update(func(into *rowWriter) (err error) {
		if c.next == nil {
			if c.garbage, err = garbagePrefixes(b.rows.bucket, b.file.cache); err != nil {
				return err
			}
		}
		from := b.rows.Cursor(patience{})
		for k, v := from.Seek(c.next); k != nil; {
			if rows+leaps >= most.rows || size >= most.bytes {
				next = bytes.Clone(k)
				return nil
			}
			if end := c.endOfGarbage(k); end != nil {
				k, v = from.Seek(end)
				leaps++
				continue
			}
			if err := into.put(k, v); err != nil {
				return err
			}
			rows++
			size += int64(len(k) + len(v))
			k, v = from.Next()
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	c.next, c.done = next, next == nil
	c.rows, c.size = c.rows+int64(rows), c.size+size
	return size, c.written(size)
}

// endOfGarbage gives the key up to which all rows are garbage, from this one on; nil if it is not known to be any.
// It is asked for keys in order.
func (c *rowCopy) endOfGarbage(key []byte) []byte {
	for ; len(c.garbage) > 0 && bytes.Compare(c.garbage[0], key) <= 0; c.garbage = c.garbage[1:] {
		if bytes.HasPrefix(key, c.garbage[0]) {
			return EndOf(c.garbage[0])
		}
	}
	return nil
}

// mirror brings rows that are written to the copied file into the part of the
// copy that is done. The rest will be copied as it is then.
func (c *rowCopy) mirror(rows []row, most steps) error {
	if !c.done { // rows come in order
		rows = rows[:sort.Search(len(rows), func(i int) bool { return bytes.Compare(rows[i].key, c.next) >= 0 })]
	}
	for len(rows) > 0 {
		n, pages := 0, int64(0)
		err := c.update(func(into *rowWriter) (err error) {
			n, err = into.putSome(rows, most.ofAnyPages())
			pages = into.nodes()
			return err
		})
		if err != nil {
			return err
		}
		size := pages * int64(c.bolt.Info().PageSize) // a short row takes a page, if it lies apart
		for _, r := range rows[:n] {
			size += int64(len(r.key) + len(r.value))
		}
		if err := c.written(size); err != nil {
			return err
		}
		rows = rows[n:]
	}
	return nil
}

func (c *rowCopy) update(fn func(into *rowWriter) error) (err error) {
	defer turnFault(&err)()
	err = c.bolt.Update(func(tx *bbolt.Tx) error {
		into := newRowWriter(tx, c.cache, c.memory[:0])
		err := fn(into)
		c.memory = into.memory
		return err
	})
	if err != nil {
		return fmt.Errorf("copying rows: %w", err)
	}
	return nil
}

func (c *rowCopy) written(size int64) error {
	if c.unsynced += size; c.unsynced < steadyBytes {
		return nil
	}
	c.unsynced = 0
	return flushRange(c.file, 0, 0)
}

// seal says what the copy holds, brings it to disk and closes it.
func (c *rowCopy) seal(s State, m Meta) error {
	err := c.bolt.Update(func(tx *bbolt.Tx) error { return putMeta(tx, s, m) })
	if err == nil {
		err = c.bolt.Sync()
	}
	if err = errors.Join(err, c.close()); err != nil {
		return fmt.Errorf("finishing the copy: %w", err)
	}
	return nil
}

func (c *rowCopy) close() error { return errors.Join(c.bolt.Close(), c.file.Close()) }

// discard removes the copy.
func (c *rowCopy) discard() error { return errors.Join(c.close(), removeIfThere(c.path)) }
