package storage

import (
	"errors"
	"io/fs"
	"os"
	"sync"
)

// Mishap says what somebody else has done to an open file since was, its state when it was opened:
// "was removed or moved", "was replaced by another file", "was cut short"; "" if nothing
// of the kind, or if that cannot be told. Such a file takes writes and syncs as before, and
// what was written is gone with the process.
func Mishap(path string, was fs.FileInfo) string {
	switch now, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return "was removed or moved"
	case err != nil:
		return ""
	case !os.SameFile(was, now):
		return "was replaced by another file"
	case now.Size() < was.Size():
		return "was cut short"
	}
	return ""
}

// named is the file that the table has put at its path.
type named struct {
	mu  sync.Mutex // held while the name is given to another file
	was fs.FileInfo
}

// replace is replaceFile, which is no mishap.
func (n *named) replace(tmp, path string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	was, err := os.Stat(tmp)
	if err != nil {
		return err
	}
	n.was = was
	return replaceFile(tmp, path)
}

// Mishap is that of the data file, with its path before it.
func (db *DB) Mishap() string {
	db.named.mu.Lock()
	defer db.named.mu.Unlock()
	if what := Mishap(db.Path(), db.named.was); what != "" {
		return db.Path() + " " + what
	}
	return ""
}
