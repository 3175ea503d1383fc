package node

import (
	"errors"
	"os"
	"syscall"
)

// occupy makes a file take room on its disk.
func occupy(f *os.File, size int64) error {
	err := syscall.Fallocate(int(f.Fd()), 0, 0, size)
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		return fill(f, size)
	} else if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil && hollow(info) { // ZFS only looks whether there is room
		return fill(f, size)
	}
	return err
}
