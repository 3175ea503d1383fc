package storage

import (
	"math"
	"syscall"
)

// addressLimit is how many bytes this process may map in all: ulimit -v.
func addressLimit() uint64 {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_AS, &limit); err != nil {
		return math.MaxUint64
	}
	return limit.Cur
}
