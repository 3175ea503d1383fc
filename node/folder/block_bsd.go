//go:build darwin || freebsd

package folder

import "syscall"

// blockOf is the unit in which a file system counts its room.
func blockOf(st *syscall.Statfs_t) uint64 { return uint64(st.Bsize) }
