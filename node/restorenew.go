package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/staging"
)

// RestoreNew forms a new group with this member alone, as Init does, whose
// state is that of a backup. The group has an id and a certificate authority
// of its own: members of the group that the backup is of cannot take it for
// theirs, should they come back. open is called twice: the backup is checked to
// its end before anything is made. If RestoreNew fails, the folder belongs to
// nobody; if it had begun by then, it AwaitsState. There is no setup token in the
// answer: the state has been set up.
func RestoreNew(ctx context.Context, opts Options, open func() (io.ReadCloser, error)) (Formed, Restored, error) {
	var restored Restored
	if err := opts.check(); err != nil {
		return Formed{}, restored, err
	}
	if err := checkTarget(opts.Dir); err != nil {
		return Formed{}, restored, err
	}
	first, err := open()
	if err != nil {
		return Formed{}, restored, fmt.Errorf("opening the backup: %w", err)
	}
	manifest, _, err := staging.CheckBackup(first)
	if err = errors.Join(err, first.Close()); err != nil {
		return Formed{}, restored, err
	}
	if err := opts.checkBackupLevel(manifest.Level); err != nil {
		return Formed{}, restored, err
	}
	formed, err := initGroup(ctx, opts, func(n *Node) error {
		r, err := open()
		if err != nil {
			return fmt.Errorf("opening the backup: %w", err)
		}
		defer r.Close()
		restored, err = n.Restore(ctx, r, RestoreOptions{Foreign: true})
		return err
	})
	if err != nil {
		return Formed{}, Restored{}, errors.Join(err, takeBack(opts.Dir))
	}
	formed.SetupToken = ""
	return formed, restored, nil
}

// checkTarget refuses a folder that something is in, beside what an
// interrupted attempt has left, and the addresses and the settings that serve is
// to use.
func checkTarget(dir string) error {
	if err := folder.CheckVacant(dir); err != nil {
		return err
	}
	if _, err := folder.ReadIdentity(dir); err == nil {
		return nil
	}
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("looking into the data folder: %w", err)
	}
	for _, e := range entries {
		if name := e.Name(); !slices.Contains([]string{folder.LockFile, folder.AddressFile, "parlor.yaml", filepath.Base(folder.Backups(dir))}, name) {
			return fault.New(fault.Exists, fmt.Sprintf("%s is not empty, there is %s: give an empty folder", dir, name))
		}
	}
	return nil
}

// takeBack removes what a failed attempt has made, but for the word that there was one.
func takeBack(dir string) error {
	id, err := folder.ReadIdentity(dir)
	if err != nil || id.State != folder.StateRestoring {
		return nil
	}
	lock, err := folder.Lock(dir)
	if err != nil {
		return err
	}
	defer lock.Close()
	id.ClusterID = ""
	return errors.Join(folder.Clear(dir), staging.Reap(dir), id.Write(dir))
}
