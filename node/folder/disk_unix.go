//go:build linux || darwin || freebsd

package folder

import (
	"errors"
	"path/filepath"
	"syscall"
)

// DiskOf gives the size of the file system that a folder is on, or will be; zero
// if it cannot be told.
func DiskOf(dir string) Disk {
	var st syscall.Statfs_t
	err := syscall.Statfs(dir, &st)
	for errors.Is(err, syscall.EINTR) { // by a signal of the runtime's, where the file system is FUSE or on a network
		err = syscall.Statfs(dir, &st)
	}
	if above := filepath.Dir(dir); errors.Is(err, syscall.ENOENT) && above != dir {
		return DiskOf(above)
	}
	if err != nil {
		return Disk{}
	}
	var file syscall.Stat_t
	if err := syscall.Stat(dir, &file); err != nil {
		return Disk{}
	}
	block := blockOf(&st)
	return Disk{Total: st.Blocks * block, Free: uint64(st.Bavail) * block, Files: st.Files, FreeFiles: uint64(st.Ffree), Device: uint64(file.Dev)}
}
