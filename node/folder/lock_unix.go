//go:build unix && !solaris && !aix

package folder

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage"
)

// Lock takes a data folder for this process, until the result is
// closed or the process ends, however it ends.
func Lock(dir string) (io.Closer, error) {
	if err := storage.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("making the data folder: %w", err)
	}
	if err := checkOwner(dir); err != nil && !errors.Is(err, syscall.EROFS) { // that is said below
		return nil, err
	}
	return lockFolder(dir, os.O_RDWR|os.O_CREATE)
}

// LockToLook is Lock for who changes nothing: the folder may be on a disk that takes no writes.
func LockToLook(dir string) (io.Closer, error) {
	l, err := Lock(dir)
	if e, ok := errors.AsType[*fault.Error](err); ok && e.Code == fault.ReadOnly {
		return lockFolder(dir, os.O_RDONLY)
	}
	return l, err
}

func lockFolder(dir string, flags int) (io.Closer, error) {
	var l folderLock
	var err error
	if l.file, err = lock(filepath.Join(dir, LockFile), flags); err == nil {
		// Who is told LOCKED may delete the file; he cannot delete the folder. Not every file system locks one.
		if l.folder, err = lock(dir, os.O_RDONLY); !errors.Is(err, syscall.EWOULDBLOCK) {
			return l, nil
		}
		_ = l.Close()
	}
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, fault.New(fault.Locked, "another process uses the data folder "+dir+": stop it, or give another folder")
	}
	if errors.Is(err, syscall.EROFS) {
		return nil, fault.New(fault.ReadOnly, dir+" is read-only: if it was not mounted so, dmesg says why, and under systemd it has to be in ReadWritePaths=. To go on with it, copy it to another disk (cp -aL --sparse=always)")
	}
	return nil, WithOwner(dir, fmt.Errorf("locking the data folder: %w", err))
}

func lock(path string, flags int) (*os.File, error) {
	f, err := os.OpenFile(path, flags, 0o600)
	if err != nil {
		return nil, err
	}
	if err := storage.LockFile(f); err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// folderLock is the lock of a data folder. folder may be nil.
type folderLock struct{ file, folder *os.File }

// Close gives it back.
func (l folderLock) Close() (err error) {
	if l.folder != nil {
		err = storage.UnlockFile(l.folder)
	}
	return errors.Join(err, storage.UnlockFile(l.file))
}

// ownerOf is the user that a file or folder belongs to.
func ownerOf(path string) (uid int, ok bool) {
	var st syscall.Stat_t
	err := syscall.Stat(path, &st)
	return int(st.Uid), err == nil
}
