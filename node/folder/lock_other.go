//go:build !unix || solaris || aix

package folder

import (
	"fmt"
	"io"

	"github.com/parlorchat/parlor/storage"
)

// Lock relies on the table's own lock where the system has no flock.
func Lock(dir string) (io.Closer, error) {
	if err := storage.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("making the data folder: %w", err)
	}
	return io.NopCloser(nil), nil
}

// LockToLook is Lock.
func LockToLook(dir string) (io.Closer, error) { return Lock(dir) }

// ownerOf does not know.
func ownerOf(string) (uid int, ok bool) { return 0, false }
