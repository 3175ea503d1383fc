package storage

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"runtime/debug"
	"slices"

	"go.etcd.io/bbolt"
)

// Incoming is a snapshot on its way in: a file beside the data file, which
// takes its place by Install. A crash before that leaves the table as it was, and
// so does a disk that has too little room for both: ErrNoRoom.
type Incoming struct {
	db       *DB
	f        *SparseFile
	sum      hash.Hash
	size     int64  // bytes written to f
	checked  int64  // of them, no holes, when somebody looked last whether the disk has room
	tail     []byte // the last bytes received, perhaps the trailer
	verified bool
	closed   bool
	adopted  bool  // it becomes one of this table's group
	state    State // after Finish
	meta     Meta  // after Finish
}

// Receive begins to receive a snapshot. The caller writes a Stream to it,
// then calls Finish and Install, or Discard.
func (db *DB) Receive() (*Incoming, error) {
	f, err := os.CreateTemp(db.dir, incomingPrefix+"*"+incomingSuffix)
	if err != nil {
		return nil, fmt.Errorf("receiving snapshot: %w", err)
	}
	return &Incoming{db: db, f: NewSparseFile(f), sum: sha256.New()}, nil
}

// ReceiveAll receives a whole Stream and finishes it as what it is filed under. The caller
// must Install or Discard it.
func (db *DB) ReceiveAll(r io.Reader) (*Incoming, error) {
	in, err := db.Receive()
	if err != nil {
		return nil, err
	}
	if _, err = io.Copy(in, r); err == nil {
		err = in.Finish(nil)
	}
	if err != nil {
		return nil, errors.Join(err, in.Discard())
	}
	return in, nil
}

// Write implements io.Writer. It holds back the last bytes, which may be the
// trailer.
func (in *Incoming) Write(p []byte) (int, error) {
	n := len(p)
	if keep := int(trailerSize); len(in.tail)+n > keep {
		surplus := len(in.tail) + n - keep
		old := in.tail[:min(surplus, len(in.tail))]
		if err := in.append(old); err != nil {
			return 0, err
		}
		fresh := p[:surplus-len(old)]
		if err := in.append(fresh); err != nil {
			return 0, err
		}
		in.tail = append(in.tail[:0], in.tail[len(old):]...)
		p = p[len(fresh):]
	}
	in.tail = append(in.tail, p...)
	return n, nil
}

func (in *Incoming) append(p []byte) (err error) {
	in.sum.Write(p)
	in.size += int64(len(p))
	for piece := range slices.Chunk(p, roomStep) {
		if in.f.filled+int64(len(piece))-in.checked >= roomStep {
			err = in.db.makeRoom(0)
			in.checked = in.f.filled
		}
		if err == nil {
			_, err = in.f.Write(piece)
		}
		if err != nil {
			return fmt.Errorf("receiving snapshot, after %d MB of it: %w", in.f.filled>>20, err)
		}
	}
	return nil
}

// roomStep is after how many bytes the disk is looked at again.
const roomStep = 4 << 20

// Adopt makes the snapshot one of this table's group, whichever group it was
// taken from: a backup that is restored elsewhere. It must come before Finish.
func (in *Incoming) Adopt() { in.adopted = true }

// Finish checks what was received and files it under m, or, if m is nil,
// under what it was filed under before. The snapshot is on disk after that,
// but not in use. An error means that the snapshot is no good or could not be
// stored; the table is not affected.
func (in *Incoming) Finish(m *Meta) error {
	if err := in.checkTrailer(); err != nil {
		return fmt.Errorf("received snapshot: %w", err)
	}
	if err := in.f.Sync(); err != nil {
		return fmt.Errorf("received snapshot: %w", err)
	}
	if err := in.f.Close(); err != nil {
		return fmt.Errorf("received snapshot: %w", err)
	}
	in.closed = true
	err := in.change(in.check, func(tx *bbolt.Tx) error {
		if in.adopted {
			if err := tx.Bucket(bucketMeta).Put(metaCluster, []byte(in.db.opt.ClusterID)); err != nil {
				return err
			}
		}
		in.fileUnder(m)
		return reincarnate(tx)
	})
	if err != nil {
		return fmt.Errorf("received snapshot: %w", err)
	}
	in.db.crash("install-checked")
	in.verified = true
	return nil
}

// Refile files a snapshot that Finish found good under something else.
func (in *Incoming) Refile(m Meta) error {
	return in.revise(func(*bbolt.Tx) error {
		in.fileUnder(&m)
		return nil
	})
}

// Amend adds to a snapshot that Finish found good what was written to its table since: c must
// be of the table that has sent it, and no checkpoint between the two. It is for few rows.
func (in *Incoming) Amend(c *Checkpoint) error {
	return in.revise(func(tx *bbolt.Tx) (err error) {
		into := newRowWriter(tx, newPageCache(nil, nil), nil)
		c.rows.each(func(r row) bool {
			err = into.put(r.key, r.value)
			return err == nil
		})
		in.state, in.meta.Index = c.state, max(in.meta.Index, c.state.Index)
		return err
	})
}

// revise changes a snapshot that Finish found good. After a failure it is no good.
func (in *Incoming) revise(fn func(tx *bbolt.Tx) error) error {
	if !in.verified || in.f == nil {
		return errors.New("changing a received snapshot: it is not verified, or was installed before")
	}
	if err := in.change(func(*base) error { return nil }, fn); err != nil {
		in.verified = false
		return fmt.Errorf("changing a received snapshot: %w", err)
	}
	return nil
}

// fileUnder says what the snapshot is to be filed under; nil: what it was.
func (in *Incoming) fileUnder(m *Meta) {
	if m != nil {
		in.meta, in.state.Index, in.state.Term = *m, m.Index, m.Term
	}
	in.meta.Logged = false
}

func (in *Incoming) checkTrailer() error {
	t := in.tail
	switch {
	case in.closed:
		return errors.New("finished before")
	case len(t) < int(trailerSize) || !bytes.HasPrefix(t, []byte(streamMagic)):
		return errors.New("it is incomplete")
	case binary.BigEndian.Uint64(t[len(streamMagic):]) != uint64(in.size):
		return fmt.Errorf("it has %d bytes, its trailer speaks of %d",
			in.size, binary.BigEndian.Uint64(t[len(streamMagic):]))
	case !bytes.Equal(t[len(streamMagic)+8:], in.sum.Sum(nil)):
		return errors.New("its checksum is wrong")
	}
	return nil
}

// change has the received file looked at, and then changed in one transaction, which ends with
// writing in.state and in.meta: those of the file, unless fn has made them others.
func (in *Incoming) change(look func(*base) error, fn func(tx *bbolt.Tx) error) (err error) {
	defer turnFault(&err)()
	f, err := openFile(in.f.Name(), 0)
	if err != nil {
		return err
	}
	defer func() {
		f.release()
		err = errors.Join(err, f.err)
	}()
	b, err := f.begin()
	if err != nil {
		return err
	}
	err = look(b)
	in.state, in.meta = b.state, b.meta
	b.release()
	if err != nil {
		return err
	}
	return f.bolt.Update(func(tx *bbolt.Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		return putMeta(tx, in.state, in.meta)
	})
}

func (in *Incoming) check(b *base) error {
	if have, want := b.cluster(), in.db.opt.ClusterID; want != "" && have != want && !in.adopted {
		return fmt.Errorf("it belongs to group %q, not to %q", have, want)
	}
	if b.writing != 0 {
		return fmt.Errorf("it holds part of checkpoint %d", b.writing)
	}
	var first error
	found := func(err error) bool { first = fmt.Errorf("%w: %w", ErrDamaged, err); return false }
	err := readRows(b.file.path, b.file.bolt.Info().PageSize, found, func(_, _ []byte) bool { return true })
	return errors.Join(first, err)
}

// turnFault makes an error of a panic or a memory fault: bbolt trusts the
// pages that it reads.
func turnFault(err *error) func() {
	before := debug.SetPanicOnFault(true)
	return func() {
		debug.SetPanicOnFault(before)
		switch p := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }: // no ErrDamaged, which outlasts the process: the disk may be away for a moment
			*err = fmt.Errorf("a part of it cannot be read, or its structure is damaged: %v", p)
		default:
			*err = fmt.Errorf("%w: its structure is damaged: %v", ErrDamaged, p)
		}
	}
}

// Discard removes what was received. It does nothing after Install.
func (in *Incoming) Discard() error {
	if in.f == nil {
		return nil
	}
	name := in.f.Name()
	if !in.closed {
		_ = in.f.Close() // it goes away in any case
	}
	in.f, in.closed = nil, true
	if err := os.Remove(name); err != nil {
		return fmt.Errorf("discarding snapshot: %w", err)
	}
	return nil
}

// Install replaces the table with a snapshot that Finish found good. Only the
// apply goroutine calls it, between batches. Checkpoints frozen before become
// stale; readers that are under way keep the table that they began with.
func (db *DB) Install(in *Incoming) error {
	if !in.verified || in.f == nil {
		return errors.New("installing snapshot: it is not verified, or was installed before")
	}
	// The apply goroutine waits here. A checkpoint that is being written would
	// be for nothing: it gives way.
	db.installing.Add(1)
	db.disk.Lock()
	db.installing.Add(-1)
	defer db.disk.Unlock()
	if err := db.usable(); err != nil {
		return err
	}
	db.stopCopying()
	db.crash("install-begins")
	f, b, err := db.swapFile(in.f.Name())
	if err != nil {
		return db.fatal(fmt.Errorf("installing snapshot: %w", err))
	}
	in.f, db.partial = nil, false
	db.replace(f, b)
	db.considerGarbage()
	db.crash("install-published")
	return nil
}

// swapFile puts another data file in the place of the present one and opens
// it. The caller holds disk, and publishes the file.
func (db *DB) swapFile(tmp string) (*file, *base, error) {
	path := db.Path()
	if err := db.named.replace(tmp, path); err != nil {
		return nil, nil, err
	}
	db.file.replaced, db.file.wanted = db.ctx, db.shortOfRoom // before the last reference to it is given up
	db.file.shedRest = db.shedRest(db.base.tx.Size())
	db.crash("file-renamed")
	// It belongs to the file before. If it survives, it is known for that.
	if err := db.removeJournal(); err != nil {
		return nil, nil, err
	}
	f, err := db.openFile(path)
	if err != nil {
		return nil, nil, err
	}
	b, err := f.begin()
	if err != nil {
		f.release()
		return nil, nil, err
	}
	return f, b, nil
}

func (db *DB) usable() error {
	db.mu.RLock()
	defer db.mu.RUnlock()
	return db.unusable()
}

// unusable says why the table cannot be changed any more; the caller holds mu.
func (db *DB) unusable() error {
	if db.closed {
		return ErrClosed
	}
	if err := db.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// replace publishes another data file; nothing of the table before remains.
func (db *DB) replace(f *file, b *base) {
	db.mu.Lock()
	oldFile, oldBase := db.file, db.base
	db.epoch++
	db.file, db.recent, db.copied, db.counts = f, db.opt.newRecent(), nil, new(counts)
	db.view = view{active: newOverlay(), base: b, gaps: db.opt.newGaps(), state: b.state}
	db.saved = saved{b.state, b.meta}
	db.former = append(stillOpen(db.former), oldFile)
	db.settle()
	db.unlock()
	oldBase.release()
	oldFile.release()
}

// stillOpen leaves out files that the last reader has left, in a list of its own.
func stillOpen(files []*file) []*file {
	return slices.DeleteFunc(slices.Clone(files), func(f *file) bool {
		select {
		case <-f.done:
			return true
		default:
			return false
		}
	})
}
