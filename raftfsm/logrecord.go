package raftfsm

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"github.com/parlorchat/parlor/storage"
)

// The store below keeps a record of what segments there are, beside raft's term and vote. The record has no
// sum, and is believed: a segment that it does not name is removed as a leftover. But nearly all that it says
// follows from the segments, and from how the store goes about: each one begins where the one before ends and
// has a higher id, and the record names a new one before its file is made.

// metaFile has the record.
const metaFile = "wal-meta.db"

// record is what the store below knows of its segments.
type record types.PersistentState

// damaged makes an error one of ErrLogDamaged, unless it is the system's: what that refuses is no damage.
func damaged(path string, err error) error {
	if err == nil || errors.As(err, new(syscall.Errno)) && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return fmt.Errorf("%w: %s: %w", ErrLogDamaged, path, err)
}

// readRecord gives an empty one where there is none.
func readRecord(dir string) (record, error) {
	path := filepath.Join(dir, metaFile)
	if err := storage.CheckPages(path); errors.Is(err, fs.ErrNotExist) {
		return record{}, nil
	} else if err != nil {
		return record{}, damaged(path, err)
	}
	r, err := loadRecord(dir)
	if errors.Is(err, syscall.EROFS) {
		r, err = loadCopyOfRecord(path)
	}
	if err == nil {
		err = r.check()
	}
	return r, damaged(path, err)
}

func loadRecord(dir string) (_ record, err error) {
	var meta metadb.BoltMetaDB
	defer func() {
		if recover() != nil {
			err = errors.New("a part of it is missing")
		}
		err = errors.Join(err, meta.Close())
	}()
	state, err := meta.Load(dir)
	if err == nil {
		_, err = meta.GetStable(KeyTerm)
	}
	return record(state), err
}

// loadCopyOfRecord is for a disk that takes no writes: the store below opens its file for writing only.
func loadCopyOfRecord(path string) (_ record, err error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return record{}, err
	}
	dir, err := os.MkdirTemp("", "parlor-log-")
	if err != nil {
		return record{}, fmt.Errorf("%w, and no copy of %s can be made: %s", syscall.EROFS, path, err) // a missing /tmp is no damage
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	if err := os.WriteFile(filepath.Join(dir, metaFile), content, 0o600); err != nil {
		return record{}, err
	}
	return loadRecord(dir)
}

// write puts the record on disk. Term and vote stay.
func (r record) write(dir string) error {
	var meta metadb.BoltMetaDB
	_, err := meta.Load(dir)
	if err == nil {
		err = meta.CommitState(types.PersistentState(r))
	}
	return errors.Join(err, meta.Close())
}

// check says whether the store can have written the record.
func (r record) check() error {
	for i, s := range r.Segments {
		fits := s.Codec == wal.CodecBinaryV1 && s.MinIndex >= s.BaseIndex
		if i == len(r.Segments)-1 {
			fits = fits && s.SealTime.IsZero() && s.MaxIndex == 0 && s.IndexStart == 0 && s.ID+1 == r.NextSegmentID
		} else {
			next := r.Segments[i+1]
			fits = fits && !s.SealTime.IsZero() && s.MinIndex <= s.MaxIndex && s.ID < next.ID && s.MaxIndex+1 == next.BaseIndex && next.MinIndex == next.BaseIndex
		}
		if !fits {
			return fmt.Errorf("what it says of %s does not fit the rest", segment.FileName(s))
		}
	}
	return nil
}

// sealed is the record once its last segment, of so many entries and with an index at that place, is full.
func (r record) sealed(entries, index uint64) record {
	r.Segments = slices.Clone(r.Segments)
	last := &r.Segments[len(r.Segments)-1]
	next := *last
	last.SealTime, last.IndexStart, last.MaxIndex = time.Now(), index, last.BaseIndex+entries-1
	next.ID, next.BaseIndex, next.MinIndex, next.CreateTime = r.NextSegmentID, last.MaxIndex+1, last.MaxIndex+1, last.SealTime
	return record{NextSegmentID: next.ID + 1, Segments: append(r.Segments, next)}
}

// checkFull looks whether a segment that is full is there, and ends as the record says.
func checkFull(dir string, s types.SegmentInfo) (err error) {
	defer func() { err = damaged(segmentPath(dir, s), err) }()
	file, err := segment.NewFiler(dir, walfs.New()).Open(s)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	entry, err := file.GetLog(s.MaxIndex)
	if err != nil {
		return fmt.Errorf("reading entry %d, with which %s says that it ends: %w", s.MaxIndex, metaFile, err)
	}
	if index, _ := binary.Uvarint(entry.Bs); index != s.MaxIndex {
		return fmt.Errorf("it does not end with entry %d, as %s says", s.MaxIndex, metaFile)
	}
	return nil
}

// checkLeftovers looks whether the files that the record does not name are older than its last segment. Others
// have the latest entries: the record is missing, or older than they are.
func (r record) checkLeftovers(dir string) error {
	files, err := segmentsIn(dir)
	if err != nil || len(files) == 0 {
		return err
	}
	latest := files[len(files)-1]
	if n := len(r.Segments); n > 0 {
		if last := r.Segments[n-1]; latest.ID < last.ID || latest.ID == last.ID && latest.BaseIndex == last.BaseIndex {
			return nil
		}
	}
	return damaged(filepath.Join(dir, metaFile), fmt.Errorf("it is missing, or does not know of %s", segment.FileName(latest)))
}

// segmentsIn gives what the names of files tell, in the order in which they were made.
func segmentsIn(dir string) (files []types.SegmentInfo, err error) {
	bases, err := segment.NewFiler(dir, walfs.New()).List()
	if errors.Is(err, types.ErrCorrupt) {
		return nil, fmt.Errorf("a file in %s ends with .wal and is none of the log's: move it away", dir)
	}
	if err != nil {
		return nil, fmt.Errorf("listing the files of the log: %w", err)
	}
	for id, base := range bases {
		files = append(files, types.SegmentInfo{ID: id, BaseIndex: base, MinIndex: base, Codec: wal.CodecBinaryV1})
	}
	slices.SortFunc(files, func(a, b types.SegmentInfo) int { return cmp.Compare(a.ID, b.ID) })
	return files, nil
}

func segmentPath(dir string, s types.SegmentInfo) string {
	return filepath.Join(dir, segment.FileName(s))
}
