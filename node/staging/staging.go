package staging

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/backup"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Pattern matches the names of staging folders, and none that an operator gives to his backups.
const Pattern = "restore-*.staging"

// Table is a backup on its way to become the group's state.
type Table struct {
	dir      string
	DB       *storage.DB
	Manifest backup.Manifest
}

// Open makes an empty table of a group in a new folder below parent. For a member that is its table's, whose disk is meant for as much.
func Open(parent, clusterID string) (*Table, error) {
	dir, err := os.MkdirTemp(parent, Pattern)
	if err != nil {
		return nil, err
	}
	s := &Table{dir: dir}
	// A failure here is no failure of the member: it is only told.
	s.DB, err = storage.Open(dir, storage.Options{ClusterID: clusterID, Fatal: func(error) {}, Disk: folder.TableDisk(folder.DiskOf, dir)})
	if err != nil {
		s.Remove()
		return nil, err
	}
	return s, nil
}

// Receive puts the backup's snapshot in the place of the empty table. It gives
// the file's checksum, in hex.
func (s *Table) Receive(b *backup.Reader) (sum string, err error) {
	in, err := s.DB.Receive()
	if err != nil {
		return "", fmt.Errorf("storing the backup: %w", err)
	}
	in.Adopt()
	if sum, err = b.Copy(in); err != nil {
		return "", errors.Join(BackupError(err), in.Discard())
	}
	if err := in.Finish(nil); errors.Is(err, storage.ErrNewer) {
		return "", errors.Join(fault.New(fault.Newer, err.Error()+": use a newer program"), in.Discard())
	} else if err != nil {
		return "", errors.Join(fault.New(fault.Damaged, "the backup is damaged: "+err.Error()), in.Discard())
	}
	if err := s.DB.Install(in); err != nil {
		return "", errors.Join(err, in.Discard())
	}
	return sum, nil
}

// Check says whether the rows are those that the backup speaks of.
func (s *Table) Check() error {
	st := s.DB.State()
	if st.Index != s.Manifest.Index || st.Term != s.Manifest.Term || st.Hash.String() != s.Manifest.StateHash {
		return fault.New(fault.Damaged, "the backup is damaged: its table is not the one that its manifest speaks of")
	}
	level := 0
	err := s.DB.View(func(rows storage.Reader, st storage.State) (err error) {
		if err = raftfsm.Verify(rows, st); err == nil {
			level, err = command.LevelOf(keyspace.NewReader(rows, st.Clock))
		}
		return err
	})
	if err == nil && level > max(s.Manifest.Level, command.FirstLevel) {
		err = fmt.Errorf("its state is of feature level %d, its manifest says %d", level, s.Manifest.Level)
	}
	if err != nil {
		return fault.New(fault.Damaged, "the backup is damaged: "+err.Error())
	}
	return nil
}

// CopyTo gives a member's table a copy of the backup, checked and not installed. The caller must
// install or discard it.
func (s *Table) CopyTo(db *storage.DB) (*storage.Incoming, error) {
	stream, err := s.DB.OpenStream()
	if err != nil {
		return nil, err
	}
	defer stream.Close()
	return db.ReceiveAll(stream)
}

// Edit changes rows of a copy as one log entry would. What was done to earlier copies is
// done to it too, and fn sees that.
func (s *Table) Edit(copied *storage.Incoming, clock int64, fn func(tx *keyspace.Tx) error) error {
	st := s.DB.State()
	st.Index++
	st.Clock = max(st.Clock, clock)
	batch := s.DB.Begin()
	if err := fn(keyspace.NewWriter(batch, st.Clock, st.Index, &st.Hash)); err != nil {
		batch.Abort()
		return err
	}
	batch.Commit(st)
	changes, err := s.DB.Freeze() // never written: all copies are of the same file
	if err != nil {
		return err
	}
	defer changes.Release()
	return copied.Amend(changes)
}

// Remove takes the staging folder away.
func (s *Table) Remove() {
	if s.DB != nil {
		_ = s.DB.Close()
	}
	if s.dir != "" {
		_ = os.RemoveAll(s.dir) // if it stays, the next start removes it
	}
}

// Reap removes what an interrupted restore has left in a data folder, and in that of its table.
func Reap(dir string) error {
	return errors.Join(reap(dir), reap(filepath.Join(dir, folder.Table)))
}

func reap(dir string) error {
	left, err := fs.Glob(os.DirFS(dir), Pattern) // dir is no pattern
	if err != nil {
		return err
	}
	for _, name := range left {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("clearing the remains of an interrupted restore: %w", err)
		}
	}
	return nil
}

// CheckBackup reads a whole backup and says what is wrong with it: the error
// has the code NOTBACKUP, NEWER or DAMAGED. It gives what is in it and the
// file's checksum, in hex.
func CheckBackup(r io.Reader) (backup.Manifest, string, error) { return CopyBackup(io.Discard, r) }

// Preview says what a backup holds, for who has to decide before he uses it, and gives
// all of it to read. A file is checked to its end, with the errors of CheckBackup. Of a
// pipe, which can be read only once, just the manifest is: damage shows when it is staged.
func Preview(r io.Reader) (m backup.Manifest, whole io.Reader, err error) {
	if file, ok := r.(io.Seeker); ok {
		if start, err := file.Seek(0, io.SeekCurrent); err == nil {
			if m, _, err = CheckBackup(r); err == nil {
				_, err = file.Seek(start, io.SeekStart)
			}
			return m, r, err
		}
	}
	var beginning bytes.Buffer
	b, err := backup.Open(io.TeeReader(r, &beginning))
	if err != nil {
		return m, nil, BackupError(err)
	}
	return b.Manifest(), io.MultiReader(&beginning, r), nil
}

// CopyBackup copies a backup and checks it on the way, to its last byte: only
// without an error is the copy good.
func CopyBackup(w io.Writer, r io.Reader) (m backup.Manifest, sum string, err error) {
	b, err := backup.Open(io.TeeReader(r, w))
	if err != nil {
		return m, "", BackupError(err)
	}
	sum, err = b.Copy(io.Discard)
	return b.Manifest(), sum, BackupError(err)
}

// BackupError gives an error of a backup's contents its code.
func BackupError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, backup.ErrNotBackup):
		return fault.New(fault.NotBackup, err.Error())
	case errors.Is(err, backup.ErrNewer):
		return fault.New(fault.Newer, err.Error()+": use a newer program")
	case errors.Is(err, backup.ErrDamaged):
		return fault.New(fault.Damaged, err.Error()+": use another one")
	}
	return err
}
