package storage

import (
	"errors"
	"strconv"

	bolterrors "go.etcd.io/bbolt/errors"
)

// The data file is mapped once, with room to grow: see boltOptions.
const (
	minMapSize     = 64 << 20
	defaultMapSize = 256 << 30
)

var (
	// ErrOutgrown is in the error that Options.Fatal is called with when the data file
	// has come to the end of its map. The next Open maps at least twice the file.
	ErrOutgrown = bolterrors.ErrMaxSizeReached
	// ErrUnmapped is in the error of who opens a data file for which the process has no address space left.
	ErrUnmapped = errors.New("twice its size cannot be mapped")
)

// mapSizeOr is the map size asked for, or the default for this process.
func mapSizeOr(want int64) int64 {
	if want > 0 {
		return want
	}
	size := int64(defaultMapSize)
	if strconv.IntSize == 32 {
		size = 1 << 30
	}
	// A map that takes what it can get leaves the heap nothing to grow by. There are two
	// while the file is replaced, and the other half of a limit is for all else.
	for limit := addressLimit(); uint64(size) > limit/4; {
		size /= 2
	}
	return size
}
