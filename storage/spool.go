package storage

import (
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"
)

// While a stream sees an earlier state of the data file, no page is used again: not even one that
// was added since, of which bbolt does not note when that was. So the file grows by all that
// checkpoints write, without bound if the stream's reader is slow. When it grows faster than he
// reads, the rest of the stream is copied to a file of its own, as fast as the disk goes, and the
// data file is let go.

// spoolShare is by which part of its rows the data file may grow before that is thought of; by
// Options.OverlayBudget, a checkpoint, in any case.
const spoolShare = 4

// spool passes a stream on to its reader: at first directly, and later, perhaps, through a file.
type spool struct {
	db   *DB
	from *base
	used int64 // bytes of the stream that are more than zeros, about
	to   io.Writer

	passed int64       // bytes, directly
	file   *SparseFile // nil: none yet
	filled atomic.Int64
	more   chan struct{} // capacity 1: filled is more; closed: it is all
	ended  chan struct{} // closed when nothing is passed on from the file any more
	err    error         // why not; after ended
}

// Write implements io.Writer.
func (s *spool) Write(p []byte) (int, error) {
	if s.file == nil && !(s.outgrown() && s.begin()) {
		n, err := s.to.Write(p)
		s.passed += int64(n)
		return n, err
	}
	select {
	case <-s.ended:
		return 0, s.err
	default:
	}
	if err := s.db.spare(int64(len(p))); err != nil {
		return 0, fmt.Errorf("putting a snapshot aside for its slow reader: %w", err)
	}
	n, err := s.file.Write(p)
	s.filled.Add(int64(n))
	select {
	case s.more <- struct{}{}:
	default:
	}
	return n, err
}

// outgrown says whether the data file grows faster than the stream is read.
func (s *spool) outgrown() bool {
	s.db.mu.RLock()
	defer s.db.mu.RUnlock()
	if s.db.closed || s.db.base.file != s.from.file {
		return false
	}
	return s.db.base.size()-s.from.size() > max(s.passed, s.used/spoolShare, s.db.opt.OverlayBudget)
}

// begin makes the file, if the disk has room for it. If not, the stream goes on as it is.
func (s *spool) begin() bool {
	if s.db.spare(min(s.used, s.from.size()-s.passed)+3*s.db.opt.OverlayHard) != nil {
		return false
	}
	f, err := os.CreateTemp(s.db.dir, incomingPrefix+"*"+incomingSuffix) // a name that a start removes
	if err != nil {
		return false
	}
	if os.Remove(f.Name()) != nil { // it needs no name
		_, _ = f.Close(), os.Remove(f.Name())
		return false
	}
	s.file, s.more, s.ended = NewSparseFile(f), make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(s.ended)
		s.err = s.passOn(f)
	}()
	return true
}

// passOn gives the reader what comes into the file, until that is all.
func (s *spool) passOn(f io.ReaderAt) error {
	buf := make([]byte, streamChunk)
	for at, more := int64(0), true; more; {
		_, more = <-s.more
		n, err := io.CopyBuffer(s.to, io.NewSectionReader(f, at, s.filled.Load()-at), buf)
		if err != nil {
			return err
		}
		at += n
	}
	return nil
}

// flush is called when all was written. It waits until the reader has it, or has gone.
func (s *spool) flush() error {
	if s.file == nil {
		return nil
	}
	close(s.more)
	<-s.ended
	return s.err
}

// discard gives the file's room back, after flush. It takes its time, as a former data file does.
func (s *spool) discard() {
	if s.file == nil {
		return
	}
	_ = Shed(s.file.f.File, 0, func(took time.Duration) bool { // if it does not, it goes at once
		return !s.db.shortOfRoom() && rest(s.db.ctx, max(formerRest, restFactor*took))
	})
	_ = s.file.Close()
}
