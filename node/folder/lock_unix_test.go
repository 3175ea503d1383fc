//go:build unix && !solaris && !aix

package folder

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/parlorchat/parlor/node/fault"
)

// A program that was started while a member had its folder may still have the
// file of the lock when the member gives the folder back.
func TestAFolderIsFreeAlthoughAChildHasTheLock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lock, err := Lock(dir)
	must(t, err)
	for _, f := range []*os.File{lock.(folderLock).file, lock.(folderLock).folder} {
		childs, err := syscall.Dup(int(f.Fd()))
		must(t, err)
		defer func() { must(t, syscall.Close(childs)) }()
	}
	_, err = Lock(dir)
	if e := (*fault.Error)(nil); !errors.As(err, &e) || e.Code != fault.Locked {
		t.Fatalf("the folder of a running member could be locked: %v", err)
	}
	must(t, lock.Close())
	again, err := Lock(dir)
	must(t, err)
	must(t, again.Close())
}

func TestAFolderStaysLockedWhenSomebodyDeletesTheLock(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lock, err := Lock(dir)
	must(t, err)
	must(t, os.Remove(filepath.Join(dir, LockFile)))
	_, err = Lock(dir)
	if e := (*fault.Error)(nil); !errors.As(err, &e) || e.Code != fault.Locked {
		t.Fatalf("the folder of a running member could be locked: %v", err)
	}
	must(t, lock.Close())
	again, err := Lock(dir)
	must(t, err)
	must(t, again.Close())
}
