package storage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// GiveBack gives what the free pages of the data file take of the disk back to the
// file system until that is enough bytes, and says how many. The file is as long as
// before, with holes in it; who writes there takes room again. So it is for a disk that
// is short of it. It gives nothing where holes do not help, and while somebody
// reads an earlier state of the file.
func (db *DB) GiveBack(enough int64) (given int64, err error) {
	for next := int64(0); next >= 0 && given < enough; {
		var some int64
		some, next, err = db.giveBackFrom(next, enough-given)
		given += some
		if errors.Is(err, errNoHoles) {
			return given, nil
		} else if err != nil {
			return given, fmt.Errorf("giving back free pages of the data file: %w", err)
		}
	}
	return given, nil
}

const (
	// holesLast is how long checkpoints wait for holes to be made, about. Those that
	// follow each other closely let nobody else have the disk for long.
	holesLast = 500 * time.Millisecond
	// holesAtOnce are made or looked at without a rest, and holeBytes: where the disk is told what is
	// free, everybody who syncs waits for it.
	holesAtOnce = 1024
	holeBytes   = 16 << 20
)

// giveBackFrom makes holes until enough bytes are given back or it took long enough,
// and says where to go on; below 0: nowhere.
func (db *DB) giveBackFrom(at, enough int64) (given, next int64, err error) {
	hurried := db.Hurry() // a checkpoint that takes its time has the disk
	db.disk.Lock()
	defer db.disk.Unlock()
	hurried()
	if db.closing || db.partial || db.usable() != nil {
		return 0, -1, nil
	}
	free, err := db.unread()
	if err != nil || len(free) == 0 {
		return 0, -1, err
	}
	if at == 0 {
		db.file.holesEnd.Store(db.file.written())
	}
	f := db.file.raw
	before := taken(f)
	began := time.Now()
	step, made, size := began, 0, int64(0)
	for _, s := range free {
		for s.from = max(s.from, at); s.from < s.to; s.from += holeBytes {
			if made == holesAtOnce || size >= holeBytes {
				if given = before - taken(f); given >= enough || time.Since(began) > holesLast || db.ctx.Err() != nil {
					return given, s.from, nil
				}
				rest(db.ctx, min(time.Since(step), maxRest)) // not longer: others wait for the room
				step, made, size = time.Now(), 0, 0
			}
			hole := span{s.from, min(s.to, s.from+holeBytes)}
			if !db.file.wasGivenBack(hole) {
				if err := makeHole(f, hole); err != nil {
					return 0, -1, err
				}
				db.crash("hole-made")
				size += hole.to - hole.from
			}
			db.file.holesEnd.Add(hole.to - hole.from)
			made++
		}
	}
	return before - taken(f), -1, nil
}

// readBack is how many bytes of a packed file are read at most to see whether they are a hole. A longer one is made again.
const readBack = 1 << 20

// wasGivenBack says whether a hole need not be made. ZFS would sync its pool to tell where holes are, and does
// not know of those within a record: it has zeros there, and would write that record anew.
func (f *file) wasGivenBack(s span) bool {
	if !f.packed {
		return isHole(f.raw, s)
	}
	if s.to-s.from > readBack {
		return false
	}
	var page [holeBlock]byte
	for at := s.from; at < s.to; at += holeBlock {
		if _, err := f.raw.ReadAt(page[:], at); err != nil || page != [holeBlock]byte{} {
			return false
		}
	}
	return true
}

// unread gives the free pages that nobody looks at any more, if they can be given back. The caller holds disk.
func (db *DB) unread() ([]span, error) {
	if err := db.refresh(); err != nil {
		return nil, err
	}
	readers := db.file.bolt.Stats().OpenTxN - 1 // one is everybody's, of the last state
	if db.file.anchor != nil {
		readers-- // it goes with the next list
	}
	if !db.file.holesHelp || readers > 0 {
		return nil, nil
	}
	if db.file.needsList() {
		if err := db.writeList(); errors.Is(err, ErrNoRoom) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		return db.unread()
	}
	m, err := lastBoltMeta(db.file.raw, db.file.bolt.Info().PageSize)
	if err != nil {
		return nil, err
	}
	return m.freeSpans(db.file.raw)
}

// Reusable is how many of the free bytes of a data file have their room on the disk, by how many it has and takes.
// Where the file system compresses, it is too little.
func Reusable(file, free, taken int64) int64 { return min(max(taken-(file-free), 0), free) }

// toGiveBack is how many bytes GiveBack gives at best, of a file with these figures.
//
// ZFS compresses, adds parity, and frees whole records only: a file there may take less than its rows, or
// more for ever. So the holes of such a file are counted, as if each page that is written filled one, and a free page is
// thought to take what the others do.
func (f *file) toGiveBack(s Stats) int64 {
	if !f.holesHelp {
		return 0
	}
	if !f.packed {
		return s.ReusableBytes()
	}
	holes := min(max(f.holesEnd.Load()-f.written(), 0), s.FreeBytes())
	return int64(float64(s.TakenBytes) * float64(s.FreeBytes()-holes) / float64(max(s.FileBytes-holes, 1)))
}

// Passing is how many bytes of the disk are taken by files that will not stay: the
// copy that a compaction makes, a snapshot that comes in, which give way when the
// disk is short of room, and data files whose place others have taken.
func (db *DB) Passing() (bytes int64) {
	db.outline.mu.RLock()
	for _, f := range db.outline.former {
		if f.raw != nil {
			bytes += taken(f.raw)
		}
	}
	db.outline.mu.RUnlock()
	entries, err := os.ReadDir(db.dir)
	if err != nil {
		return bytes
	}
	for _, e := range entries {
		if !passes(e.Name()) {
			continue
		}
		if f, err := os.Open(filepath.Join(db.dir, e.Name())); err == nil { // else it is gone
			bytes += taken(f)
			_ = f.Close()
		}
	}
	return bytes
}

// taken is TakenBy of an open file, 0 if it was closed just now.
func taken(f *os.File) int64 {
	info, err := f.Stat()
	if err != nil {
		return 0
	}
	return TakenBy(info)
}

// passes says whether a file in the folder is not here to stay.
func passes(name string) bool {
	return name == creatingName || name == compactingName ||
		strings.HasPrefix(name, incomingPrefix) && strings.HasSuffix(name, incomingSuffix)
}
