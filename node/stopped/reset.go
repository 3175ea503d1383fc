package stopped

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/uuid"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/staging"
)

// Reset removes a member's identity, log, table and certificate, so that the
// folder belongs to nobody and can join a group as a new member. The addresses
// it served at, and backups in it, stay. It gives who the member was, as far
// as that can be read. If it is interrupted, the folder belongs to nobody
// already, and Reset can be called again. The error has the code NOTFORMED if
// there is nothing to remove, EXISTS if it may be somebody else's, LOCKED if the member runs, DAMAGED if one of its disks is missing.
func Reset(dir string) (folder.Identity, error) {
	found := false
	for _, name := range []string{folder.IdentityFile, folder.Log, folder.Table, folder.Certificates} {
		_, err := os.Lstat(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return folder.Identity{}, fmt.Errorf("looking into the data folder: %w", err)
		}
		found = found || err == nil && !folder.IsEmptyPlace(dir, name)
	}
	if !found {
		return folder.Identity{}, fault.New(fault.NotFormed, dir+" belongs to no member: there is nothing to reset")
	}
	if err := folder.CheckOwn(dir); err != nil {
		return folder.Identity{}, err
	}
	lock, err := folder.Lock(dir)
	if err != nil {
		return folder.Identity{}, err
	}
	defer lock.Close()
	if err := folder.CheckPlaces(dir); err != nil {
		return folder.Identity{}, err
	}
	id, err := folder.ReadIdentity(dir)
	left := id
	if err != nil {
		left = folder.Identity{Format: 1, NodeID: uuid.NewString()}
	}
	// First, so that nobody starts a member on half of its data, which would have
	// forgotten what it has promised, or takes that half for somebody else's.
	left.State = folder.StateForming
	if err := left.Write(dir); err != nil {
		return id, err
	}
	return id, errors.Join(folder.Clear(dir), staging.Reap(dir), removeSocket(dir))
}

func removeSocket(dir string) error {
	err := os.Remove(folder.Socket(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
