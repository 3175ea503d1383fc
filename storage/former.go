package storage

import (
	"os"
	"time"
)

// A data file whose name another one has got goes when its last reader has
// left. To unmap and close it at once would take the system some 50 ms for each
// gigabyte that it keeps of it, in which it does nothing else on that processor,
// and where several nodes are on one machine all their files tend to go at the
// same time. So it goes in pieces, with rests: some seconds for each gigabyte. But writes are
// admitted as if it were gone (Passing), and may come faster: on a disk that is short of
// room there are no rests.

const (
	formerPiece = 4 << 20               // that is taken out of the address space at a time
	formerRest  = 10 * time.Millisecond // at least; and restFactor times as long as the piece took
	shedPiece   = 1 << 20
)

// giveUp closes the file, and takes from it what it has. Nobody reads it.
func (f *file) giveUp() {
	defer close(f.done)
	defer f.raw.Close()
	info, err := f.raw.Stat()
	if err != nil {
		f.err = f.bolt.Close()
		return
	}
	rests := true
	for at := int64(0); rests && at < info.Size(); at += formerPiece {
		begun := time.Now()
		forgetPages(f.bolt, at, min(formerPiece, info.Size()-at))
		rests = f.rest(time.Since(begun))
	}
	f.err = f.bolt.Close()
	if hasName(f.raw) {
		return // somebody has linked to it, and wants it as it is
	}
	if rests {
		_ = Shed(f.raw, 0, f.rest) // if it does not, it goes at once
	}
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
	return rest(f.replaced, max(formerRest, restFactor*worked))
}

// shortOfRoom says whether the disk may not hold what the next checkpoint writes: rows go
// into the log, the journal and the data file.
func (db *DB) shortOfRoom() bool { return db.spare(3*db.opt.OverlayHard) != nil }
