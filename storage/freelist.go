package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"go.etcd.io/bbolt"
)

// Each transaction but a draft (draft.go) writes the list of the data file's free pages, so that a start need
// not look for them. A long one makes the file grow until it is compacted ("Free pages"
// in DESIGN.md). So where that cannot be done, transactions leave the file
// unlisted. The list is then written for who needs it: a stream, holes, the next start.

// spareList says whether the next transaction is to write no list. The caller holds disk.
func (db *DB) spareList() bool {
	used, free := db.fileUse()
	if free < db.manyFree() || !db.file.notCompacted && db.spareAtBest(db.copyTakes(used)) == nil {
		return false
	}
	if !db.file.wasUnlisted {
		db.file.wasUnlisted = true
		db.opt.Logger.Warn("the data file has many free pages and cannot be compacted: until it is, a start after a crash reads all of it",
			"used_bytes", used, "free_bytes", free)
	}
	return true
}

// writeList brings the list into the data file, if it lacks there or has changed. With ErrNoRoom
// nothing has happened; other errors are fatal. The caller holds disk.
func (db *DB) writeList() error {
	if !db.file.needsList() {
		return nil
	}
	size := int64(db.file.bolt.Stats().FreelistInuse)
	if d := db.opt.Disk(); d.Total > 0 && d.Free < 2*size { // others write too
		return fmt.Errorf("%w: not even for the list of its free pages, %d bytes: remove other files from it, or make it larger", ErrNoRoom, size)
	}
	if err := db.commitForGood("writing the list of free pages", true, func(*bbolt.Tx) error { return nil }); err != nil {
		return db.fatal(fmt.Errorf("writing the list of the free pages of %s: %w", db.file.path, err))
	}
	db.crash("list-written")
	return nil
}

// unlisted says whether the last transaction wrote no list. It is for who writes the file.
func (f *file) unlisted() bool { return f.bolt.NoFreelistSync }

// needsList says whether there is none on disk that could be believed.
func (f *file) needsList() bool { return f.unlisted() || listHasChanged(f.path) }

// relist gives a data file that nobody has open its list, if a crash has left it
// without or the disk has changed it. Drafts are undone. Otherwise that reads all of it, and ErrDamaged says what was wrong with its pages;
// a damaged row is left to who reads it. bbolt would do it too, but waits for the disk
// once for each page, keeps all their numbers in a map, and ends the process at damage.
func relist(path string, opt Options) (err error) {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	m, ok := findBoltMeta(f) // bbolt tells what is wrong with a head that is not understood
	changed := listHasChanged(path)
	if err := f.Close(); err != nil || !ok || m.freelist != noList && !changed {
		return err
	}
	if f, err = os.OpenFile(path, os.O_RDWR, 0); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if changed {
		opt.Logger.Warn("the disk has changed the list of the data file's free pages: it is made anew")
	} else if undone, err := undoDrafts(f, m, opt.Logger); undone {
		return err
	}
	started := time.Now()
	opt.Logger.Info("reading all of the data file, to find its free pages", "bytes", m.size())
	free, err := findFree(f, m, opt.Reading)
	if err != nil {
		return err
	}
	list := m.listPages(free)
	if err := writeSynced(f, list, m.size()); err != nil {
		return err
	}
	opt.crash("list-appended")
	if err := follow(f, m, boltMeta{root: m.root, freelist: m.pages, pages: m.pages + uint64(int64(len(list))/m.pageSize)}, m.tx+1); err != nil {
		return err
	}
	opt.Logger.Info("found the free pages of the data file", "pages", len(free), "took", time.Since(started))
	return nil
}

// undoDrafts leads a data file that nobody has open back to its anchor, if it has one.
func undoDrafts(f *os.File, last boltMeta, log *slog.Logger) (has bool, err error) {
	// The new head may be torn, so it takes the place of the one that has not told of the anchor.
	tx := last.tx + 2
	anchor, loose := findLooseAnchor(f, last)
	if !loose {
		if anchor, has = findAnchor(f, last, metaAnchor); !has {
			return false, nil
		}
		tx = last.tx + 1
	}
	log.Info("undoing the last steps in the data file, which are done again", "steps", last.tx-anchor.tx, "loose", loose)
	return true, follow(f, last, anchor, tx)
}

// follow makes state that of a transaction after last in a data file that nobody has open. Its pages and its list must be on disk.
func follow(f *os.File, last, state boltMeta, tx uint64) error {
	head, at, err := last.next(f, state, tx)
	if err != nil {
		return err
	}
	if err := writeSynced(f, head, at); err != nil {
		return err
	}
	noteList(f.Name())
	return nil
}

// findFree gives the numbers of the pages that no tree of an unlisted file has, in order.
// reading is Options.Reading.
func findFree(f *os.File, m boltMeta, reading func(read, size int64) error) (free []uint64, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	var damage error
	file := &followedFile{file: f, size: m.size(), tell: reading}
	r := &fileReader{
		file: file, last: m, most: sweep{sweepPages, sweepBytes},
		found: func(err error) bool { damage = err; return false },
	}
	if err = r.begin(info.Size()); err == nil {
		r.tree(subtree{page: m.root}, r.bucket)
	}
	if file.ended != nil {
		return nil, file.ended
	}
	if err := cmp.Or(err, damage); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
	}
	for id := range m.pages {
		if !r.isUsed(id) {
			free = append(free, id)
		}
	}
	return free, nil
}

// followedFile tells how much of it was read, and fails from when that is refused.
type followedFile struct {
	file       io.ReaderAt
	read, size int64
	tell       func(read, size int64) error // may be nil
	ended      error
}

// ReadAt implements io.ReaderAt, for one goroutine.
func (f *followedFile) ReadAt(p []byte, at int64) (int, error) {
	if f.ended != nil {
		return 0, f.ended
	}
	n, err := f.file.ReadAt(p, at)
	f.read = min(f.read+int64(n), f.size) // some of it is read twice
	if f.tell != nil {
		f.ended = f.tell(f.read, f.size)
	}
	return n, err
}

func writeSynced(f *os.File, p []byte, at int64) error {
	if _, err := f.WriteAt(p, at); err != nil {
		return err
	}
	return f.Sync()
}
