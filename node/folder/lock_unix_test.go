//go:build unix && !solaris && !aix

package folder

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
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

// root has run something on the disk that the table is linked to.
func TestStraysAreFoundBehindALink(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can be several users")
	}
	const service = 12345
	dir, disk := t.TempDir(), t.TempDir()
	must(t, os.Symlink(disk, filepath.Join(dir, Table)))
	must(t, os.WriteFile(filepath.Join(disk, "journal"), nil, 0o600))
	must(t, errors.Join(os.Chown(dir, service, service), os.Chown(disk, service, service)))
	if _, files := Strays(dir); !slices.Equal(files, []string{filepath.Join(dir, Table, "journal")}) {
		t.Errorf("not the service's are %v", files)
	}
}
