package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// MakeDir makes a folder, and those above it that are missing, and puts their names
// on disk: what is synced inside of a folder is lost with its name. It does so for
// one that is there already, too: a process that was killed may have left it with a
// name that nobody has brought to disk.
func MakeDir(dir string) error { return makeDir(dir, SyncDir) }

func makeDir(dir string, sync func(dir string) error) error {
	dir = filepath.Clean(dir)
	above := filepath.Dir(dir)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) && above != dir {
		if err := makeDir(above, sync); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	err := sync(above)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EINVAL) {
		return nil // a folder that we may not read, or of the system's own: somebody else has made dir
	}
	return err
}

// WriteFile replaces a file so that a crash leaves the old or the new one,
// whole and on disk.
func WriteFile(path string, b []byte, mode fs.FileMode) (err error) {
	defer func() {
		if failed := (*fs.PathError)(nil); errors.As(err, &failed) {
			err = failed.Err // of a file that is gone, and has another name each time
		}
		if err != nil {
			err = fmt.Errorf("writing %s: %w", path, err)
		}
	}()
	f, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
	if err != nil {
		return err
	}
	tmp := f.Name()
	defer os.Remove(tmp)
	_, err = f.Write(b)
	if err == nil {
		err = f.Chmod(mode)
	}
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = os.Rename(tmp, path)
	}
	if err == nil {
		err = SyncDir(filepath.Dir(path))
	}
	return err
}
