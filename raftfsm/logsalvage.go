package raftfsm

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"
)

// SalvageLog makes a log that can be opened of one that CheckLog refuses, by what its segments tell: the entries
// that follow the table's last one, as far as none is missing or damaged. All else is removed, and so are term,
// vote and whatever else was in the stable store. It is for a recovery, which has made a copy and begins a new
// history: no member may go on with such a log. If it is interrupted, it can be called again.
func SalvageLog(dir string, table uint64) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("salvaging the log: %w", err)
		}
	}()
	files, err := segmentsIn(dir)
	if err != nil {
		return err
	}
	whole, err := wholeParts(dir, files)
	if err != nil {
		return err
	}
	kept := continuing(whole, table)
	if err := os.Remove(filepath.Join(dir, metaFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, f := range files { // the oldest first: a later one may be all that tells that it is void
		if !slices.ContainsFunc(kept, func(s types.SegmentInfo) bool { return s.ID == f.ID }) {
			if err := os.Remove(segmentPath(dir, f)); err != nil {
				return err
			}
		}
	}
	if len(kept) == 0 {
		return nil
	}
	last := &kept[len(kept)-1]
	last.SealTime, last.MaxIndex, last.IndexStart = time.Time{}, 0, 0 // if it is full, MendLog sees that
	end, err := readSegment(segmentPath(dir, *last))
	if err == nil {
		err = end.writeAgain()
	}
	if err != nil {
		return err
	}
	return record{NextSegmentID: last.ID + 1, Segments: kept}.write(dir)
}

// wholeParts says of each file what entries it has before anything is wrong with it. A file that was begun when
// the log was cut back makes void what earlier ones have from its first entry on.
func wholeParts(dir string, files []types.SegmentInfo) (parts []types.SegmentInfo, err error) {
	for _, f := range files {
		content, err := readSegment(segmentPath(dir, f))
		if err != nil {
			return nil, err
		}
		entries, index := content.frames()
		f.MaxIndex, f.IndexStart, f.SealTime, f.SizeLimit = f.BaseIndex+entries-1, index, time.Now(), uint32(wal.DefaultSegmentSize)
		parts = slices.DeleteFunc(parts, func(s types.SegmentInfo) bool { return s.BaseIndex >= f.BaseIndex })
		if n := len(parts); n > 0 {
			parts[n-1].MaxIndex = min(parts[n-1].MaxIndex, f.BaseIndex-1)
		}
		parts = append(parts, f)
	}
	return parts, nil
}

// continuing picks the parts that go on from an entry without a gap. The one with that entry is among them, so
// that Reconcile can tell whether it is the same.
func continuing(parts []types.SegmentInfo, entry uint64) []types.SegmentInfo {
	first := slices.IndexFunc(parts, func(s types.SegmentInfo) bool { return s.MaxIndex >= entry })
	if first < 0 || parts[first].BaseIndex > entry+1 {
		return nil
	}
	last := first
	for last+1 < len(parts) && parts[last].IndexStart > 0 && parts[last].MaxIndex+1 == parts[last+1].BaseIndex {
		last++
	}
	return parts[first : last+1]
}
