package folder

import (
	"cmp"
	"syscall"
)

// blockOf is the unit in which a file system counts its room, as df has it. Bsize is what it likes to be written at a time, which may be far more.
func blockOf(st *syscall.Statfs_t) uint64 { return uint64(cmp.Or(st.Frsize, st.Bsize)) }
