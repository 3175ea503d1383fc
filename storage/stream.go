package storage

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// A snapshot on the wire is the data file as one read transaction sees it,
// followed by a trailer: streamMagic, the length of the data file (8 bytes,
// big-endian), and the SHA-256 of the data file.
const (
	streamMagic = "PARLSNP1"
	trailerSize = int64(len(streamMagic) + 8 + sha256.Size)
)

// ErrStalled ends a stream that nobody read from for Options.StreamStall.
var ErrStalled = errors.New("the reader of the snapshot stalled")

// streamChunk is what is read from the file at a time.
const streamChunk = 256 << 10

// Stream is the last checkpoint as a stream of exactly Size bytes. It sees
// one instant whatever is written meanwhile. It must be closed.
type Stream struct {
	base     *base // of which only meta and state are read after the end
	size     int64
	used     int64
	pipe     *io.PipeReader
	done     chan struct{} // closed when the writing side has ended
	limit    *rate.Limiter // nil: none
	stall    *time.Timer
	patience time.Duration
	stalled  atomic.Bool
	ctx      context.Context
	cancel   context.CancelFunc
}

// OpenStream begins a snapshot of the last checkpoint. If the data file holds part
// of the next one only, it waits for that to be finished: it is a large one, there is
// little room, or the last process was ended while it wrote it. So it does for
// any checkpoint if the file has no list of its free pages (freelist.go, draft.go).
func (db *DB) OpenStream() (*Stream, error) { return db.openStream(nil) }

// OpenProofreadStream is OpenStream for a snapshot that nobody looks into until it is needed.
// Pages and rows are checked as they pass, and audited. If anything is wrong, Read fails with ErrDamaged before
// the end, and Damage tells of it.
func (db *DB) OpenProofreadStream(audit Audit) (*Stream, error) { return db.openStream(audit) }

func (db *DB) openStream(audit Audit) (*Stream, error) {
	b, err := db.wholeBase()
	if err != nil {
		return nil, err
	}
	r, w := io.Pipe()
	used, _ := db.fileUse()
	s := &Stream{base: b, size: b.size(), used: min(used, b.size()), pipe: r, done: make(chan struct{}), patience: db.opt.StreamStall}
	s.ctx, s.cancel = context.WithCancel(db.ctx)
	if n := db.opt.StreamRate; n > 0 {
		s.limit = rate.NewLimiter(rate.Limit(n), max(n/4, streamChunk))
	}
	s.stall = time.AfterFunc(s.patience, func() {
		s.stalled.Store(true)
		_ = r.CloseWithError(ErrStalled)
	})
	context.AfterFunc(s.ctx, func() { _ = r.CloseWithError(ErrClosed) })
	go func() {
		out := &spool{db: db, from: b, used: s.used, to: w}
		err := b.writeTo(out, audit)
		if errors.Is(err, ErrDamaged) {
			b.file.noteDamage(err)
		}
		b.release()
		_ = w.CloseWithError(cmp.Or(err, out.flush())) // nil: io.EOF for the reader
		close(s.done)
		out.discard()
	}()
	return s, nil
}

// wholeBase gives the data file as of a whole checkpoint, with its list of free pages, retained.
func (db *DB) wholeBase() (*base, error) {
	for {
		if err := db.waitSettled(); err != nil {
			return nil, err
		}
		changed := listHasChanged(db.Path())
		db.mu.RLock()
		b, closed := db.base, db.closed
		listed := !b.unlisted && !changed
		if !closed && b.writing == 0 && listed {
			b.retain()
		}
		db.mu.RUnlock()
		switch {
		case closed:
			return nil, ErrClosed
		case b.writing != 0:
		case listed:
			return b, nil
		default:
			return db.listedBase()
		}
	}
}

// listedBase writes the list, and gives the data file as it is then, retained: the next
// transaction may follow at once, and write none again.
func (db *DB) listedBase() (*base, error) {
	defer db.Hurry()() // a checkpoint that takes its time has the disk
	db.disk.Lock()
	defer db.disk.Unlock()
	if err := db.usable(); err != nil {
		return nil, err
	}
	if db.partial {
		return nil, ErrUnsettled
	}
	if err := db.writeList(); err != nil {
		return nil, err
	}
	if err := db.refresh(); err != nil {
		return nil, err
	}
	db.base.retain()
	return db.base, nil
}

// writeTo writes the data file and the trailer. With an audit it is proofread.
func (b *base) writeTo(w io.Writer, audit Audit) error {
	sum := sha256.New()
	buf := bufio.NewWriterSize(w, streamChunk)
	var proof *proofreader
	to := io.MultiWriter(buf, sum)
	if audit != nil {
		auditor, err := b.auditor(audit)
		if err != nil {
			return err
		}
		proof = newProofreader(bytes.NewReader(mapOf(b.tx)), auditor)
		to = io.MultiWriter(proof, to)
	}
	n, err := b.tx.WriteTo(&blanking{to: to, file: b.file.raw})
	if proof != nil && proof.damage != nil {
		return proof.damage // of which bbolt may pass on the text only
	}
	if err != nil {
		return fmt.Errorf("reading data file %s: %w", b.file.path, err)
	}
	trailer := append(make([]byte, 0, trailerSize), streamMagic...)
	trailer = binary.BigEndian.AppendUint64(trailer, uint64(n))
	trailer = sum.Sum(trailer)
	if _, err := buf.Write(trailer); err != nil {
		return err
	}
	return buf.Flush()
}

// blanking passes on a data file with zeros in its free pages: nobody reads them, and
// they take no room where they arrive.
type blanking struct {
	to    io.Writer
	file  *os.File // nil: they are passed on as they are
	at    int64
	free  []span
	zeros []byte
}

// Write implements io.Writer. The first call must be with the first page.
func (w *blanking) Write(p []byte) (n int, err error) {
	if w.at == 0 && w.file != nil {
		m, ok := readBoltMeta(p)
		if !ok {
			return 0, errors.New("its first page is not understood")
		}
		if w.free, err = m.freeSpans(w.file); err != nil {
			return 0, err
		}
	}
	for n < len(p) && err == nil {
		for len(w.free) > 0 && w.free[0].to <= w.at {
			w.free = w.free[1:]
		}
		piece := p[n:]
		switch {
		case len(w.free) == 0:
		case w.at < w.free[0].from:
			piece = piece[:min(int64(len(piece)), w.free[0].from-w.at)]
		default:
			size := int(min(int64(len(piece)), w.free[0].to-w.at))
			if len(w.zeros) < size {
				w.zeros = make([]byte, size)
			}
			piece = w.zeros[:size]
		}
		var written int
		written, err = w.to.Write(piece)
		n += written
		w.at += int64(written)
	}
	return n, err
}

// Meta is what the snapshot is filed under in the log.
func (s *Stream) Meta() Meta { return s.base.meta }

// State is the state machine's state in the snapshot.
func (s *Stream) State() State { return s.base.state }

// Size is the length of the stream in bytes.
func (s *Stream) Size() int64 { return s.size }

// Used is how much of Size is more than zeros, about: what the stream takes where it is
// stored with holes.
func (s *Stream) Used() int64 { return s.used }

// SnapshotSize is the Size that a Stream opened now would have.
func (db *DB) SnapshotSize() int64 {
	db.mu.RLock()
	defer db.mu.RUnlock()
	return db.base.size()
}

func (b *base) size() int64 { return b.tx.Size() + trailerSize }

// Read implements io.Reader. It fails with ErrStalled if the calls are too
// far apart, and with ErrNoRoom if the disk fills up while the rest is put aside
// for a slow reader (see spool); another stream may be opened then.
func (s *Stream) Read(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil { // the pipe hears of it a moment later
		return 0, s.cause(err)
	}
	s.stall.Stop()
	defer s.stall.Reset(s.patience)
	if s.limit != nil && len(p) > s.limit.Burst() {
		p = p[:s.limit.Burst()]
	}
	n, err := s.pipe.Read(p)
	if s.limit != nil && n > 0 && err == nil {
		err = s.limit.WaitN(s.ctx, n)
	}
	return n, s.cause(err)
}

// cause says why the pipe was closed on this side.
func (s *Stream) cause(err error) error {
	switch {
	case err == nil || err == io.EOF:
		return err
	case s.stalled.Load():
		return ErrStalled
	case s.ctx.Err() != nil:
		return ErrClosed
	}
	return err
}

// Close ends the stream and frees the pages it reads.
func (s *Stream) Close() error {
	s.stall.Stop()
	s.cancel()
	_ = s.pipe.Close()
	<-s.done
	return nil
}
