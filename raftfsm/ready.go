package raftfsm

import (
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage"
)

// Ready is a table for raft.Restore that lies beside the data file already. raft does nothing else
// while it copies what it is given to the snapshot store, and no write is answered: minutes, for a large
// table. This one is handed over instead.
type Ready struct {
	Meta raft.SnapshotMeta
	in   atomic.Pointer[storage.Incoming] // nil: handed over, or withdrawn
}

// NewReady takes a snapshot that Finish found good. The caller must call Withdraw in the end.
func NewReady(in *storage.Incoming) *Ready {
	r := &Ready{Meta: raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Index: in.Meta().Index, Term: in.Meta().Term, Size: in.Size()}}
	r.in.Store(in)
	return r
}

// WriteTo implements io.WriterTo, which is what raft's io.Copy calls.
func (r *Ready) WriteTo(w io.Writer) (int64, error) {
	k, ok := w.(*sink)
	if !ok {
		return 0, fmt.Errorf("a table that is ready goes to its own snapshot store, not to a %T", w)
	}
	if k.in = r.in.Swap(nil); k.in == nil {
		return 0, errors.New("the table was given up")
	}
	k.checked, k.meta.Size = true, r.Meta.Size
	return r.Meta.Size, nil
}

// Read implements io.Reader.
func (r *Ready) Read([]byte) (int, error) {
	return 0, errors.New("a table that is ready is handed over, not read")
}

// Withdraw drops the table unless raft has taken it, which only the first call tells. raft may still be about to, and fails then.
func (r *Ready) Withdraw() (taken bool, err error) {
	if in := r.in.Swap(nil); in != nil {
		return false, in.Discard()
	}
	return true, nil
}
