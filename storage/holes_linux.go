package storage

import (
	"errors"
	"os"
	"syscall"
)

// Flags of fallocate(2) and lseek(2).
const (
	keepSize  = 1
	punchHole = 2
	seekData  = 3
)

// errNoHoles: the file system cannot take pages out of a file.
var errNoHoles = errors.New("the file system knows no holes in files")

// holesHelp says whether holes in a file, which may be nil, are worth a try. btrfs frees an extent when nothing is
// left of it; until then a page that is given back and written again takes its room twice.
func holesHelp(f *os.File) bool { return f != nil && !onBtrfs(f) }

// zfsMagic is what statfs(2) calls OpenZFS.
const zfsMagic = 0x2fc12fc1

func onZFS(f *os.File) bool { return fileSystemOf(f) == zfsMagic }

// makeHole takes a part out of a file: it reads as zeros, and takes no room.
func makeHole(f *os.File, s span) error {
	err := syscall.Fallocate(int(f.Fd()), punchHole|keepSize, s.from, s.to-s.from)
	if errors.Is(err, syscall.EOPNOTSUPP) || errors.Is(err, syscall.ENOSYS) {
		return errNoHoles
	}
	return err
}

// isHole says whether a part of a file takes no room already.
func isHole(f *os.File, s span) bool {
	data, err := f.Seek(s.from, seekData)
	return errors.Is(err, syscall.ENXIO) || err == nil && data >= s.to
}
