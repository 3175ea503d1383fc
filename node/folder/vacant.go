package folder

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/parlorchat/parlor/node/fault"
)

// CheckVacant refuses a folder that belongs to a member, or might.
func CheckVacant(dir string) error {
	id, err := ReadIdentity(dir)
	if err == nil {
		if id.State == StateMember {
			return fault.New(fault.Formed, fmt.Sprintf("%s already belongs to member %s of group %s", dir, id.NodeID, id.ClusterID))
		}
		return nil // an Init that was interrupted
	}
	if e := (*fault.Error)(nil); errors.As(err, &e) && e.Code == fault.NotFormed {
		return nil
	}
	return err
}

// Claim takes a folder that belongs to nobody, as Lock does, and clears it of what an
// interrupted init, join or reset has left. Errors are those of CheckOwn, Lock, CheckVacant and CheckPlaces.
func Claim(dir string) (io.Closer, error) {
	if err := CheckOwn(dir); err != nil { // first: Lock would leave its file there
		return nil, err
	}
	lock, err := Lock(dir)
	if err != nil {
		return nil, err
	}
	if err = cmp.Or(CheckVacant(dir), CheckPlaces(dir)); err == nil {
		err = Clear(dir)
	}
	if err != nil {
		_ = lock.Close()
		return nil, err
	}
	return lock, nil
}

// CheckOwn refuses, with the code EXISTS, a folder of which Clear would remove what is somebody else's:
// a member's files have everyday names, which /var, /etc and the folder of any application have too.
// They count as a member's beside an identity, which is written before them and removed after them, or beside its data.
// Folders for log and table do not hinder if they are empty, or have been a member's.
func CheckOwn(dir string) error {
	has := func(name string) bool { _, err := os.Lstat(filepath.Join(dir, name)); return err == nil }
	wasReset := has(LockFile) && has(AddressFile)
	var there []string
	for _, name := range memberFiles() {
		if _, isPlace := placeNamed(name); has(name) && !IsEmptyPlace(dir, name) && !(isPlace && wasReset) {
			there = append(there, name)
		}
	}
	if len(there) == 0 || holdsData(dir) {
		return nil
	}
	_, err := ReadIdentity(dir)
	if e := (*fault.Error)(nil); errors.As(err, &e) && (e.Code == fault.NotFormed || e.Code == fault.Damaged) {
		return fault.New(fault.Exists, fmt.Sprintf("%s does not look like a node's folder, and has what a node would remove: %s; nothing was changed: give a folder of its own with --data-dir, or move that away", dir, strings.Join(there, ", ")))
	}
	return err
}

// holdsData says whether a folder has, or may have, a log or a table: by a file of each that it is never without.
func holdsData(dir string) bool {
	return slices.ContainsFunc([]string{filepath.Join(Log, "wal-meta.db"), filepath.Join(Table, "data.db")}, func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, syscall.ENOTDIR)
	})
}

// Clear removes the member of a folder that CheckOwn and CheckPlaces have passed. The folders of its log and its table stay.
func Clear(dir string) error {
	for _, name := range memberFiles() {
		var err error
		if p, is := placeNamed(name); is {
			err = p.clear(dir)
		} else {
			err = os.RemoveAll(filepath.Join(dir, name))
		}
		if err != nil {
			return fmt.Errorf("clearing what an interrupted init or reset has left: %w", err)
		}
	}
	return nil
}
