package storage

import (
	"errors"
	"strconv"

	bolterrors "go.etcd.io/bbolt/errors"
)

// The data file is mapped once, with room to grow: see boltOptions.
const (
	minMapSize   = 64 << 20
	usualMapSize = 256 << 30
	maxMapSize   = 16 << 40 // of 128 TB that a process has: former files are mapped for a while, too
)

var (
	// ErrOutgrown is in the error that Options.Fatal is called with when the data file
	// has come to the end of its map. The next Open maps at least twice the file.
	ErrOutgrown = bolterrors.ErrMaxSizeReached
	// ErrUnmapped is in the error of who opens a data file for which the process has no address space left.
	ErrUnmapped = errors.New("twice its size cannot be mapped")
)

// mapSizeFor is the map of a table on a disk, in a process that may map limit bytes in all. It is at
// least twice the disk: so that is full first, which has an alarm, even if it is made larger meanwhile.
func mapSizeFor(d Disk, limit uint64) int64 {
	size := int64(usualMapSize)
	for size/2 < d.Total && size < maxMapSize {
		size *= 2
	}
	if strconv.IntSize == 32 {
		size = 1 << 30
	}
	// A map that takes what it can get leaves the heap nothing to grow by. There are two
	// while the file is replaced, and the other half of a limit is for all else.
	for uint64(size) > limit/4 {
		size /= 2
	}
	return size
}

// mindMap warns, once for each file, when it has grown to four fifths of its map. The caller holds disk.
func (db *DB) mindMap(size int64) {
	if f := db.file; size > f.size/5*4 && !f.nearlyOutgrown {
		f.nearlyOutgrown = true
		db.opt.Logger.Warn("the data file will soon have filled its address space, which ends this node: restart it before, one node at a time", "bytes", size, "most", f.size)
	}
}
