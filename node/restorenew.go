package node

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/staging"
)

// RestoreNew forms a new group with this member alone, as Init does, whose
// state is that of a backup. The group has an id and a certificate authority
// of its own: members of the group that the backup is of cannot take it for
// theirs, should they come back. Nothing is made for a backup that
// staging.Preview refuses. If RestoreNew fails, the folder belongs to
// nobody; if it had begun by then, it AwaitsState. There is no setup token in the
// answer: the state has been set up.
func RestoreNew(ctx context.Context, opts Options, backup io.Reader) (Formed, Restored, error) {
	var restored Restored
	if err := opts.check(); err != nil {
		return Formed{}, restored, err
	}
	if err := cmp.Or(folder.CheckOwn(opts.Dir), folder.CheckVacant(opts.Dir)); err != nil { // before the backup is read
		return Formed{}, restored, err
	}
	manifest, backup, err := staging.Preview(backup)
	if err != nil {
		return Formed{}, restored, err
	}
	if err := opts.checkBackupLevel(manifest.Level); err != nil {
		return Formed{}, restored, err
	}
	formed, err := initGroup(ctx, opts, func(n *Node) (err error) {
		restored, err = n.Restore(ctx, backup, RestoreOptions{Foreign: true})
		return err
	})
	if err != nil {
		return Formed{}, Restored{}, errors.Join(err, takeBack(opts.Dir))
	}
	formed.SetupToken = ""
	return formed, restored, nil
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
