package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage"
)

// A data folder belongs to the user that runs the member. What somebody else
// makes in it, the member could not use: only root can, and does not mean to.

// checkOwner refuses root on a data folder that belongs to another user, unless
// the file system gives that user what root makes there, as folders that a
// virtual machine shares with its host do.
func checkOwner(dir string) error {
	uid, ok := ownerOf(dir)
	if !ok || uid == 0 || os.Geteuid() != 0 {
		return nil
	}
	f, err := os.CreateTemp(dir, ".owner-*")
	if err != nil {
		return fmt.Errorf("looking whose a file in the data folder is: %w", err)
	}
	maker, _ := ownerOf(f.Name())
	if err := errors.Join(f.Close(), os.Remove(f.Name())); err != nil {
		return fmt.Errorf("looking whose a file in the data folder is: %w", err)
	}
	if maker == uid {
		return nil
	}
	return ErrNotOwner(dir, "what root made in it, the node could not use")
}

// WithOwner says what to do, if an error is that this process may not use what
// is in a data folder.
func WithOwner(dir string, err error) error {
	var denied *fs.PathError
	if !errors.As(err, &denied) || !errors.Is(denied, fs.ErrPermission) {
		return err
	}
	return ErrNotOwner(dir, err.Error())
}

// ErrNotOwner says as whom to use a data folder, or, to its owner, how it
// becomes usable.
func ErrNotOwner(dir, why string) error {
	uid, ok := ownerOf(dir)
	name := userName(uid)
	switch {
	case !ok:
		return fault.New(fault.NotOwner, fmt.Sprintf("%s cannot be used (%s): run this as the user that the folder belongs to", dir, why))
	case uid == os.Geteuid():
		return fault.New(fault.NotOwner, fmt.Sprintf("%s may not use all that is in %s (%s): if root has made it there, sudo chown -R %s %s", name, dir, why, name, dir))
	}
	return fault.New(fault.NotOwner, fmt.Sprintf("%s belongs to %s (%s): sudo -u %s parlor …", dir, name, why, name))
}

// userName names a user so that a shell and sudo understand it.
func userName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return fmt.Sprintf("'#%d'", uid)
}

// GiveToOwner gives what root has made in a data folder to whom the folder
// belongs.
func GiveToOwner(dir, path string) error {
	uid, ok := ownerOf(dir)
	if !ok || uid == 0 || os.Geteuid() != 0 {
		return nil
	}
	return os.Lchown(path, uid, -1)
}

// MakeBackups makes the Backups of a data folder, if there is none.
func MakeBackups(dir string) (string, error) {
	folder := Backups(dir)
	if _, err := os.Stat(folder); err == nil {
		return folder, nil
	}
	if err := storage.MakeDir(folder); err != nil {
		return "", fmt.Errorf("making the folder for backups: %w", err)
	}
	return folder, GiveToOwner(dir, folder)
}

// Strays gives the files in a data folder that the member needs and that do not
// belong to the folder's owner, who is named.
func Strays(dir string) (owner string, files []string) {
	uid, ok := ownerOf(dir)
	if !ok {
		return "", nil
	}
	for _, name := range append(memberFiles(), LockFile, AddressFile, BallastFile, filepath.Base(Backups(dir))) {
		root := filepath.Join(dir, name)
		if _, is := placeNamed(name); is {
			root += string(filepath.Separator) // it may be a link
		}
		_ = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil {
				return nil // it has just gone, or is not for us to see
			}
			if d.Name() == lostAndFound && d.IsDir() {
				return fs.SkipDir
			}
			if of, ok := ownerOf(path); ok && of != uid {
				files = append(files, filepath.Clean(path))
			}
			if path == Backups(dir) {
				return fs.SkipDir // what is in there is not the member's
			}
			return nil
		})
	}
	return userName(uid), files
}
