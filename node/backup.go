package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/backup"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"golang.org/x/time/rate"
)

// A backup is the last checkpoint of the member that is asked, streamed under
// a read view of its own: nobody waits for it. docs/operations.md tells
// operators how to use it, package backup what the file looks like.

// Manifest says what a backup holds.
type Manifest = backup.Manifest

const (
	// BackupRate is what a backup reads by default, in bytes per second: it
	// shall not be noticed by who writes.
	BackupRate = 32 << 20

	groupKey   = "system:group" // hash: what the group began with
	epochField = "epoch"
)

// SparseFile is what to write a backup to: what is free in the table takes no room then.
type SparseFile = storage.SparseFile

// NewSparseFile writes to an empty file, which is whole after Sync only.
func NewSparseFile(f *os.File) *SparseFile { return storage.NewSparseFile(f) }

// BackupOptions say how a backup is taken.
type BackupOptions struct {
	Rate int64 // bytes per second; 0: BackupRate, negative: as fast as it can be read
	// Stale takes the state as this member has it, without asking whether it
	// has all that was committed: the way when there is no majority.
	Stale bool
	// Onto is the Device of the disk that it is written to; 0: not known. If that is one of the
	// member's own, a backup that would raise the alarm there is refused (NOSPACE).
	Onto uint64
}

// openBackup is a backup that is about to be written.
type openBackup struct {
	manifest Manifest
	stream   *storage.Stream
	source   io.Reader
}

// startBackup finds out what is to be backed up: everything that was
// acknowledged anywhere before the call. The caller must close the stream.
func (n *Node) startBackup(ctx context.Context, o BackupOptions) (*openBackup, error) {
	if err := n.serves(); err != nil {
		return nil, err
	}
	if !o.Stale {
		if err := n.ReadIndex(ctx); errors.Is(err, command.ErrNoLeader) {
			return nil, fault.New(fault.NoLeader, "no leader, or this node is behind: the backup could lack what others have acknowledged; --stale takes what this node has")
		} else if err != nil {
			return nil, err
		}
	}
	if n.Applied() == 0 {
		return nil, fault.New(fault.NoLeader, "this node has nothing of the group's state yet, so its backup would be empty: ask another one")
	}
	if n.Unlinked() != nil { // a checkpoint needs a place for its journal
		if err := storage.MakeDir(filepath.Join(n.opt.Dir, folder.Table)); err != nil {
			return nil, fmt.Errorf("making the table's folder again: %w", err)
		}
	}
	if err := n.checkpointAt(ctx, n.Applied()); err != nil {
		return nil, err
	}
	stream, err := n.db.OpenProofreadStream(raftfsm.Audit)
	if err != nil {
		return nil, fmt.Errorf("reading the table: %w", err)
	}
	if err := n.checkBackupRoom(o.Onto, uint64(stream.Used())); err != nil {
		stream.Close()
		return nil, err
	}
	st := stream.State()
	b := &openBackup{stream: stream, source: stream, manifest: Manifest{
		ClusterID: n.id.ClusterID, NodeID: n.id.NodeID, Epoch: n.epoch(),
		Index: st.Index, Term: st.Term, StateHash: st.Hash.String(), Clock: st.Clock,
		CreatedAt: time.Now().UnixMilli(), Version: n.opt.Version, Size: stream.Size(), Used: stream.Used(), Level: n.Level(),
	}}
	if o.Rate == 0 {
		o.Rate = BackupRate
	}
	if o.Rate > 0 {
		b.source = &slowReader{ctx: ctx, r: stream, limit: rate.NewLimiter(rate.Limit(o.Rate), backupBurst)}
	}
	return b, nil
}

// epoch is that of the state; "" if it has none.
func (n *Node) epoch() (epoch string) {
	_ = n.look(func(tx *keyspace.Tx) error { // an error is none
		v, _, err := tx.HGet([]byte(groupKey), []byte(epochField))
		epoch = string(v)
		return err
	})
	return epoch
}

// Backup writes a backup of the group's state to w. It fails with the code DAMAGED if a page
// or a row of this member's table is, or if its rows do not give the state hash.
func (n *Node) Backup(ctx context.Context, w io.Writer, o BackupOptions) (Manifest, error) {
	b, err := n.startBackup(ctx, o)
	if err != nil {
		return Manifest{}, err
	}
	defer b.stream.Close()
	return b.manifest, n.writeBackup(w, b)
}

func (n *Node) writeBackup(w io.Writer, b *openBackup) error {
	_, err := backup.Write(w, b.manifest, b.source)
	if errors.Is(err, storage.ErrDamaged) {
		n.tellDamage()
		return n.noBackup(errors.Unwrap(err))
	}
	return err
}

// checkpointAt returns when the data file holds the log up to index. A
// checkpoint may fail for reasons that pass.
func (n *Node) checkpointAt(ctx context.Context, index uint64) error {
	for {
		if on, _ := n.db.Checkpointed(); on.Index >= index {
			return nil
		}
		n.checkpoint()
		if on, _ := n.db.Checkpointed(); on.Index >= index {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("writing a checkpoint: %w", ctx.Err())
		case <-n.ctx.Done():
			return errClosed
		}
	}
}

var errClosed = errors.New("this member is closing")

// backupBurst is what a slowReader reads at a time.
const backupBurst = 256 << 10

// slowReader reads no faster than its limit.
type slowReader struct {
	ctx   context.Context
	r     io.Reader
	limit *rate.Limiter
}

func (s *slowReader) Read(p []byte) (int, error) {
	n, err := s.r.Read(p[:min(len(p), backupBurst)])
	if n > 0 && err == nil {
		err = s.limit.WaitN(s.ctx, n)
	}
	return n, err
}
