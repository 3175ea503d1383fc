package storage

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// noCopyOnWrite is FS_NOCOW_FL, which chattr calls C.
const noCopyOnWrite = 0x00800000

// WriteInPlace has the files that are made in a folder from now on overwritten where they lie. That is so anyway but on
// btrfs, which writes each change to another place and keeps an extent, of up to 128 MB, for as long as one page of it
// is left: a table that is changed here and there comes to take more than twice its length.
// btrfs has no checksums of such files; rows and entries have their own. Where it fails, all works as before.
func WriteInPlace(dir string) {
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close()
	if flags, copied := copiedOnWrite(f); copied {
		_ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(flags|noCopyOnWrite))
	}
}

// CopiedOnWrite says whether there is a data file in a folder that lacks what WriteInPlace gives to new ones:
// it is older, or was copied there. Compact makes a new one.
func CopiedOnWrite(dir string) bool {
	f, err := os.Open(filepath.Join(dir, dataName))
	if err != nil {
		return false
	}
	defer f.Close()
	_, copied := copiedOnWrite(f)
	return copied
}

func copiedOnWrite(f *os.File) (flags uint32, copied bool) {
	if !onBtrfs(f) {
		return 0, false
	}
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	return flags, err == nil && flags&noCopyOnWrite == 0
}

func onBtrfs(f *os.File) bool { return fileSystemOf(f) == unix.BTRFS_SUPER_MAGIC }

// fileSystemOf gives the type as statfs(2) names it; 0 if that is not known.
func fileSystemOf(f *os.File) uint32 {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil {
		return 0
	}
	return uint32(fs.Type)
}
