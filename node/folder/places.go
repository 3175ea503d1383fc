package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
)

// A place is the folder of the log or that of the table. An operator may have made it a link to
// another disk, or mounted one there. So it is never removed or renamed, and of what is in it only
// that is touched which has the name of a member's file.
type place struct {
	name string
	owns func(file string) bool
}

const (
	// asidePrefix and a time name the folder, in the table's place, of a table that could not be opened.
	asidePrefix = "damaged-table-"
	// lostAndFound is in the top folder of a disk, and root's alone.
	lostAndFound = "lost+found"
)

func places() []place {
	return []place{
		{Log, raftfsm.IsLogFile},
		{Table, func(file string) bool { return storage.IsTableFile(file) || strings.HasPrefix(file, asidePrefix) }},
	}
}

func placeNamed(name string) (place, bool) {
	for _, p := range places() {
		if p.name == name {
			return p, true
		}
	}
	return place{}, false
}

// filesIn gives the names in a folder for which is says true; none if there is no folder.
func filesIn(path string, is func(name string) bool) (names []string, err error) {
	entries, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if is(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// IsEmptyPlace says whether a name in a data folder is that of a place in which there is nothing.
func IsEmptyPlace(dir, name string) bool {
	if _, is := placeNamed(name); !is {
		return false
	}
	files, err := filesIn(filepath.Join(dir, name), func(file string) bool { return file != lostAndFound })
	return err == nil && len(files) == 0
}

// clear removes the member's files from it, for good: on another disk, no later sync of the data folder would see to that.
func (p place) clear(dir string) error {
	path := filepath.Join(dir, p.name)
	if info, err := os.Stat(path); err == nil && !info.IsDir() {
		return os.Remove(path)
	}
	files, err := filesIn(path, p.owns)
	for _, file := range files {
		err = errors.Join(err, os.RemoveAll(filepath.Join(path, file)))
	}
	if err != nil || len(files) == 0 {
		return err
	}
	return storage.SyncDir(path)
}

// checkLinks refuses, with the code DAMAGED, a folder whose log or table is a link that leads nowhere.
func checkLinks(dir string) error {
	for _, p := range places() {
		path := filepath.Join(dir, p.name)
		to, notLink := os.Readlink(path)
		if _, err := os.Stat(path); notLink == nil && errors.Is(err, fs.ErrNotExist) {
			return fault.New(fault.Damaged, fmt.Sprintf("%s is a link to %s, which is not there: mount its disk, or remove the link if that is lost for good", path, to))
		}
	}
	return nil
}

// CheckPlaces is for who has locked a data folder and is about to take away its log or table. It refuses
// them if their disk is missing (DAMAGED), or if a process uses them by way of another data folder (LOCKED):
// the copy of a folder has the links of its original.
func CheckPlaces(dir string) error {
	for _, p := range places() {
		path := filepath.Join(dir, p.name)
		files, _ := filesIn(path, p.owns) // what cannot be read cannot be taken away either
		if slices.ContainsFunc(files, func(file string) bool { return isLocked(filepath.Join(path, file)) }) {
			return fault.New(fault.Locked, "another process uses "+path+": stop it; if this is a link to another node's, remove the link")
		}
	}
	return checkLinks(dir)
}

// isLocked says whether somebody holds a lock on a file, as the user of a log or a table does on one of theirs.
func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	err = storage.LockFile(f)
	_ = storage.UnlockFile(f) // which closes it
	return errors.Is(err, syscall.EWOULDBLOCK)
}

// PutTableAside moves the files of a table that nobody uses into a new folder in its place, and gives that.
func PutTableAside(dir string, now time.Time) (aside string, err error) {
	table := filepath.Join(dir, Table)
	files, err := filesIn(table, storage.IsTableFile)
	if err != nil {
		return "", err
	}
	aside = filepath.Join(table, fmt.Sprint(asidePrefix, now.Unix()))
	if err := storage.MakeDir(aside); err != nil {
		return "", err
	}
	for _, file := range files {
		if err := os.Rename(filepath.Join(table, file), filepath.Join(aside, file)); err != nil {
			return "", err
		}
	}
	return aside, errors.Join(storage.SyncDir(aside), storage.SyncDir(table))
}

// Apart gives the path of the Log or the Table of a data folder if that is on another disk than the folder, else "".
func Apart(dir, name string) string {
	if path := filepath.Join(dir, name); DiskOf(path).Device != DiskOf(dir).Device {
		return path
	}
	return ""
}
