package storage

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/bbolt"
)

// garbagePrefix begins the rows that name deleted objects: the prefix, then
// the object's id of objectIDLen bytes; the value lists, a byte each, the
// prefixes p of the object's rows, which are those that begin with p and the
// id. The typed layer writes such a row when it deletes an object that has
// rows of its own, and from then on reads none of them.
const (
	garbagePrefix = 'g'
	objectIDLen   = 8
)

// leftPrefix begins the rows that name rooms which were left: the prefix, then
// the room's number. The value lists the prefixes p of the room's rows, which
// are those that begin with p and the number. The values of the first of these
// kinds say which objects are garbage too: nothing, or what a garbage row has
// as its value and the object's id.
const leftPrefix = 'r'

// filing is the rows of an overlay that go into the data file. Those of objects that it
// names as deleted do not: they would be written only to be removed again, which is
// most of the work where clients make temporary keys.
type filing struct {
	of      *overlay
	deleted map[[runPrefix]byte]bool // by kind and object
	rows    int
	bytes   int64 // as overlay counts them
}

func newFiling(o *overlay) *filing {
	f := &filing{of: o, rows: o.rows, bytes: o.bytes, deleted: deletedIn(o)}
	if len(f.deleted) > 0 {
		f.rows, f.bytes = 0, 0
		f.each(func(r row) bool {
			f.rows++
			f.bytes += r.size()
			return true
		})
	}
	return f
}

// deletedIn gives how the rows begin of the objects that an overlay names as deleted.
func deletedIn(o *overlay) map[[runPrefix]byte]bool {
	s := o.shelves[garbagePrefix]
	if s == nil {
		return nil
	}
	deleted := map[[runPrefix]byte]bool{}
	s.sorted().each(func(r row) bool {
		if len(r.key) == runPrefix {
			prefix := [runPrefix]byte(r.key)
			for _, kind := range r.value {
				prefix[0] = kind
				deleted[prefix] = true
			}
		}
		return true
	})
	return deleted
}

// each calls fn for the rows in order until it returns false.
func (f *filing) each(fn func(r row) bool) {
	var object [runPrefix]byte // of the row before
	gone := f.deleted[object]
	f.of.each(func(r row) bool {
		if len(f.deleted) == 0 || len(r.key) < runPrefix {
			return fn(r)
		}
		if prefix := [runPrefix]byte(r.key); prefix != object {
			object, gone = prefix, f.deleted[prefix]
		}
		return gone || fn(r)
	})
}

// garbage finds rows that may be removed: each node does this at its own pace,
// as such rows are in no state hash and no command sees them. A row that names
// others comes after all of them, so that what is left is still named.
type garbage struct {
	rows *bbolt.Bucket
	tree tree
	most steps // rows, and their bytes in leaves
	// all is given how rows begin that are all garbage and name none; false: no more are wanted.
	all  func(prefix []byte) bool
	keys [][]byte // found
	size int64    // of these rows
	err  error
}

// findGarbage gives the keys of some rows, and says whether there are more.
func findGarbage(rows *bbolt.Bucket, cache *pageCache, most steps) (keys [][]byte, more bool, err error) {
	g := &garbage{rows: rows, tree: treeOf(rows, cache), most: most}
	g.all = func(prefix []byte) bool { return g.each(prefix, g.take) }
	more = !g.find()
	return g.keys, more, g.err
}

// mostNaming bounds the rows that name others which garbagePrefixes reads.
const mostNaming = 1 << 14

// garbagePrefixes gives, in order, how rows begin that are garbage and name none: perhaps not all
// such rows. They stay garbage, since neither objects nor rooms are used twice. The file may hold
// part of a checkpoint: the rows that tell of a room's objects sort before the one that names it.
func garbagePrefixes(rows *bbolt.Bucket, cache *pageCache) (prefixes [][]byte, err error) {
	g := &garbage{rows: rows, tree: treeOf(rows, cache), most: steps{rows: mostNaming, leaves: noLimit}}
	g.all = func(prefix []byte) bool {
		prefixes = append(prefixes, prefix)
		return true
	}
	g.find()
	slices.SortFunc(prefixes, bytes.Compare)
	return prefixes, g.err
}

// find says whether it has come to the end.
func (g *garbage) find() bool { return g.named(garbagePrefix, g.object) && g.named(leftPrefix, g.room) }

// take notes a row; false: no more are wanted.
func (g *garbage) take(key, stored []byte) bool {
	if len(g.keys) >= g.most.rows || g.size >= g.most.leaves {
		return false
	}
	g.keys = append(g.keys, bytes.Clone(key))
	g.size += int64(len(key) + len(stored))
	return true
}

// each calls fn with the rows that have a prefix, until it returns false, and
// says whether it did not. stored has a sum.
func (g *garbage) each(prefix []byte, fn func(key, stored []byte) bool) bool {
	c := newRowCursor(g.rows, &g.tree, func(err error) { panic(err) }) // for turnFault
	l := lookout{tree: &g.tree}
	l.begin(upward, prefix)
	for k, v := c.Seek(prefix); bytes.HasPrefix(k, prefix); k, v = c.Next() {
		l.arrive(k, v)
		if !fn(k, v) {
			return false
		}
		l.leave(k)
	}
	return true
}

// value takes the sum off a stored value. If it is wrong, no more is found.
func (g *garbage) value(key, stored []byte) (value []byte, ok bool) {
	value, err := unsealed(key, stored)
	if err != nil {
		g.err = fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	return value, err == nil
}

// named finds what the rows of a kind name, and these.
func (g *garbage) named(prefix byte, find func(id, prefixes []byte) bool) bool {
	return g.each([]byte{prefix}, func(k, stored []byte) bool {
		prefixes, ok := g.value(k, stored)
		return ok && find(k[1:], prefixes) && g.take(k, stored)
	})
}

// object finds the rows of an object.
func (g *garbage) object(id, prefixes []byte) bool {
	if len(id) != objectIDLen {
		return true // not ours: the row itself goes
	}
	return g.kinds(id, prefixes)
}

// kinds finds the rows that begin with one of the prefixes and id.
func (g *garbage) kinds(id, prefixes []byte) bool {
	for _, p := range prefixes {
		if !g.all(append([]byte{p}, id...)) {
			return false
		}
	}
	return true
}

// room finds the rows of a room that was left, and of the objects in it.
func (g *garbage) room(number, prefixes []byte) bool {
	if len(prefixes) == 0 {
		return true
	}
	return g.kinds(number, prefixes[1:]) && g.each(append([]byte{prefixes[0]}, number...), func(k, stored []byte) bool {
		if len(stored) > sumSize {
			v, ok := g.value(k, stored)
			n := len(v) - objectIDLen
			if !ok || n > 0 && !g.object(v[n:], v[:n]) {
				return false
			}
		}
		return g.take(k, stored)
	})
}

// garbageStep is how many rows of garbage go in one transaction: many, as
// they are neighbours and leave whole pages free.
const garbageStep = 4096

// garbageMost is how many rows of garbage the next transaction removes at most: none while
// there is no memory for more free pages.
func (db *DB) garbageMost() int {
	if db.tooManyFree() {
		return 0
	}
	return min(db.unhurried(garbageStep), db.opt.steps.rows)
}

// removeGarbage removes at most limit rows of garbage in a transaction of
// their own, and tells how many. The file must hold a whole checkpoint, or all rows of
// one: a row that names others is in the same as they are, and some of these are written
// after it. The caller holds disk.
func (db *DB) removeGarbage(limit int) (removed int, err error) {
	keys, more, err := db.findGarbage(limit)
	for err == nil && len(keys) > 0 {
		var fit int
		if fit, err = db.removeAll(keys, more); !errors.Is(err, errTooMuch) {
			break
		}
		// Fewer then, and those that were found first: a row that names others goes after them.
		keys, more, err = keys[:fit], true, nil
	}
	if err != nil {
		return 0, err
	}
	db.garbage.Add(uint64(len(keys)))
	db.garbageLeft.Store(more)
	return len(keys), nil
}

// removeAll removes rows in one transaction, which may be a draft if more are to follow. With
// errTooMuch it has removed none, and tells how many would have fit.
func (db *DB) removeAll(keys [][]byte, more bool) (fit int, err error) {
	gone, most, transact := tombstones(keys), db.opt.steps.ofAnyPages(), db.update
	if more {
		transact = db.draft
	}
	err = transact("removing garbage", func(tx *bbolt.Tx) error {
		from := newRowWriter(tx, db.file.cache, nil)
		from.bucket.FillPercent = bbolt.DefaultFillPercent // fewer leaves are joined
		if fit, err = from.putSome(gone, most); err == nil && fit < len(gone) {
			return errTooMuch
		}
		return err
	})
	if err == nil {
		db.mirror(gone)
		db.remember(gone)
	}
	return fit, err
}

func (db *DB) findGarbage(limit int) (keys [][]byte, more bool, err error) {
	defer turnFault(&err)()
	most := steps{rows: limit, leaves: db.opt.steps.leaves}
	err = db.file.bolt.View(func(tx *bbolt.Tx) (err error) {
		keys, more, err = findGarbage(tx.Bucket(bucketRows), db.file.cache, most)
		return err
	})
	return keys, more, err
}

// tombstones gives rows that remove those with the keys, in order.
func tombstones(keys [][]byte) []row {
	rows := make([]row, len(keys))
	for i, k := range keys {
		rows[i].key = k
	}
	slices.SortFunc(rows, func(a, b row) int { return bytes.Compare(a.key, b.key) })
	return rows
}

// garbageWait is between two looks whether garbage may be removed again.
const garbageWait = 100 * time.Millisecond

// considerGarbage has a goroutine remove garbage until there is none, with
// breaks: what is removed by checkpoints alone is as much as was written, and
// a large key that was deleted would wait for a long time. The caller holds
// disk.
func (db *DB) considerGarbage() {
	if db.opt.GarbageBudget > 0 || db.collecting || db.closing {
		return
	}
	db.collecting = true
	db.work.Go(func() {
		for {
			worked, more := db.collect()
			if !more {
				return
			}
			if db.tooManyFree() {
				rest(db.ctx, garbageWait)
			}
			db.pause(worked)
		}
	})
}

// collect removes some garbage, and says whether to go on.
func (db *DB) collect() (worked time.Duration, more bool) {
	db.disk.Lock()
	defer db.disk.Unlock()
	defer func() { db.collecting = more }()
	if db.closing || db.partial || db.usable() != nil {
		return 0, false // the next checkpoint comes back to it
	}
	started := time.Now()
	removed, err := db.removeGarbage(db.garbageMost())
	db.crash("garbage-step")
	if err == nil && removed > 0 {
		err = db.refresh()
	}
	if err != nil {
		_ = db.fatal(fmt.Errorf("removing rows of deleted objects from %s: %w", db.file.path, err))
		return 0, false
	}
	if more = db.garbageLeft.Load(); !more || removed == 0 {
		db.considerCompaction()
	}
	return time.Since(started), more
}

// refresh has readers look at the data file as it is now: as long as they look
// at an earlier state of it, its pages are not used again. The caller holds
// disk.
func (db *DB) refresh() error {
	fresh, err := db.file.begin()
	if err != nil {
		return err
	}
	db.mu.Lock()
	old := db.base
	db.base = fresh
	if fresh.writing != 0 {
		db.unsettle()
	}
	db.unlock()
	old.release()
	return nil
}
