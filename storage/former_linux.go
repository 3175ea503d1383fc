package storage

import (
	"os"
	"syscall"
)

// openRaw opens a data file beside bbolt.
func openRaw(path string) (*os.File, error) { return os.OpenFile(path, os.O_RDWR, 0) }

// hasName says whether a file can be opened by anybody else.
func hasName(f *os.File) bool {
	var s syscall.Stat_t
	return syscall.Fstat(int(f.Fd()), &s) != nil || s.Nlink > 0
}
