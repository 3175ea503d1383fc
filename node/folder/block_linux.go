package folder

import "syscall"

// blockOf is the unit in which a file system counts its room. Bsize is what it likes to be written at a time: 256 times as much in some that virtual machines share.
func blockOf(st *syscall.Statfs_t) uint64 { return uint64(st.Frsize) }
