package raftfsm

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/parlorchat/parlor/storage"
)

// ErrLogDamaged: the log has lost entries that were on disk, or does not tell which there are.
var ErrLogDamaged = errors.New("the log is damaged")

// CheckLog looks whether the log in a folder, which is not open, has all that was ever on disk. It changes nothing.
//
// What opens a log takes the first thing that it does not understand for the end, as
// after a crash in the middle of an append, and forgets what follows. Each append is on
// disk before the next one begins, so whatever has a whole append behind it was no crash: a
// member that forgot entries it has acknowledged could elect a leader without them.
func CheckLog(dir string) error {
	_, err := examineLog(dir)
	return err
}

// MendLog is CheckLog, and then makes a log that a process has left in the middle of an
// append, or between two segments, such that all that can be read of it is on disk, and the
// next append works. It must be called before the log is opened.
//
// Each append is synced before the next one begins, and a process ends when that
// fails; so it is the last one that may not be on disk (storage.RewriteHead says why),
// and the names of files. It is written again.
//
// The append that fills a segment ends with an index; then the next segment
// begins, in a second step. raft-wal 0.4.2 takes a segment with an index for
// full even if the append was torn, and does not make up for a second step that
// was missed: in both cases each append fails, after each start.
func MendLog(dir string) error {
	end, err := examineLog(dir)
	if err != nil {
		return err
	}
	if err := end.mend(dir); err != nil {
		return fmt.Errorf("mending the log: %w", err)
	}
	return nil
}

// logEnd is how a process has left a log.
type logEnd struct {
	last   *segmentFile // nil: there is no file of it yet
	record record       // as it should be
	missed bool         // the second step: the record on disk is the one before
}

func examineLog(dir string) (end logEnd, err error) {
	if end.record, err = readRecord(dir); err != nil {
		return end, err
	}
	for _, s := range end.record.Segments {
		if s.SealTime.IsZero() {
			err = end.examineLast(segmentPath(dir, s), s.MinIndex-s.BaseIndex)
		} else {
			err = checkFull(dir, s)
		}
		if err != nil {
			return end, err
		}
	}
	return end, end.record.checkLeftovers(dir)
}

// examineLast reads the segment that is being filled, of which so many entries were cut off.
func (e *logEnd) examineLast(path string, cut uint64) error {
	last, err := readSegment(path)
	if errors.Is(err, fs.ErrNotExist) && !wasBegun(path) && cut == 0 {
		return nil // it is made when the log is opened
	}
	if err != nil {
		return damaged(path, err)
	}
	if err := last.checkRest(); err != nil {
		return err
	}
	entries, index := last.frames()
	if cut > 0 && cut >= entries {
		return damaged(path, fmt.Errorf("it has %d entries, and %s says that the log begins behind them", entries, metaFile))
	}
	if e.last, e.missed = &last, index > 0; e.missed {
		e.record = e.record.sealed(entries, index)
	}
	return nil
}

func (e logEnd) mend(dir string) error {
	err := storage.RewriteHead(filepath.Join(dir, metaFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil // a new log
	}
	if err = errors.Join(err, storage.SyncDir(dir)); err == nil && e.last != nil {
		err = e.last.writeAgain()
	}
	if err == nil && e.missed {
		err = e.record.write(dir)
	}
	return err
}

// writeAgain writes the latest whole append over itself and zeros over a torn one behind it, and syncs.
func (s segmentFile) writeAgain() error {
	f, err := os.OpenFile(s.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	clear(s.used[min(max(s.good, segmentHeader), len(s.used)):])
	_, err = f.WriteAt(s.used[s.latest:], int64(s.latest))
	return errors.Join(err, f.Sync(), f.Close())
}
