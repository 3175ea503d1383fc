package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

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

// holdsData says whether a folder has, or may have, a log or a table.
func holdsData(dir string) bool {
	return slices.ContainsFunc([]string{Log, Table}, func(name string) bool {
		_, err := os.Stat(filepath.Join(dir, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}

// Clear removes what an interrupted Init has left.
func Clear(dir string) error {
	for _, name := range memberFiles() {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("clearing what an interrupted init or reset has left: %w", err)
		}
	}
	return nil
}
