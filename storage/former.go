package storage

import (
	"os"
	"time"
)

// A data file whose name another one has got goes when its last reader has
// left. To unmap and close it at once would take the system some 50 ms for each
// gigabyte that it keeps of it, in which it does nothing else on that processor,
// and where several nodes are on one machine all their files tend to go at the
// same time. And a virtual machine that gives free memory back to its host stands still
// for half a second for each gigabyte. So it goes in pieces, with rests. But writes are
// admitted as if it were gone (Passing), and may come faster: on a disk that is short of
// room there are no rests.

const (
	shedPiece  = 1 << 20
	formerRest = 10 * time.Millisecond // after each, at least; and restFactor times as long as it took
	gentleRest = 64 * time.Millisecond // … where its room is not needed
	gentleTime = 5 * time.Minute       // of all these rests: a larger file goes faster
)

// shedRest is the least rest after each piece of a former data file that has so many bytes.
func (db *DB) shedRest(size int64) time.Duration {
	if db.spare(size) != nil { // a compaction or a snapshot would have to wait for it
		return formerRest
	}
	return max(min(gentleRest, gentleTime/time.Duration(size/shedPiece+1)), formerRest)
}

// giveUp takes from the file what it has, and closes it. Nobody reads it. It stays mapped
// meanwhile: each piece leaves the address space and the system's memory when it is cut off.
func (f *file) giveUp() {
	defer close(f.done)
	defer f.raw.Close()
	if !hasName(f.raw) { // or somebody has linked to it, and wants it as it is
		_ = Shed(f.raw, 0, f.rest) // if it does not, it goes at once
	}
	f.err = f.bolt.Close()
}

// Shed shortens a file to size, piece by piece from its end. rest is called
// after each piece with how long it took, and says whether there is time for
// another; if not, the file stays longer. A file system that tells the disk what
// is free now (mount option discard) has everybody who syncs wait while it does:
// a millisecond for each megabyte that goes at once, and more.
func Shed(f *os.File, size int64, rest func(took time.Duration) bool) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	for at := info.Size(); at > size; {
		at = max(at-shedPiece, size)
		begun := time.Now()
		if err := f.Truncate(at); err != nil {
			return err
		}
		if !rest(time.Since(begun)) {
			break
		}
	}
	return nil
}

// rest says false when there is no time for it.
func (f *file) rest(worked time.Duration) bool {
	if f.wanted() {
		return f.replaced.Err() == nil
	}
	return rest(f.replaced, max(f.shedRest, restFactor*worked))
}

// shortOfRoom says whether the disk may not hold what the next checkpoint writes: rows go
// into the log, the journal and the data file.
func (db *DB) shortOfRoom() bool { return db.spare(3*db.opt.OverlayHard) != nil }
