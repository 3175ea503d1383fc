package transport

import (
	"io"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Arrival is how far a snapshot has come that this member is sent. When it has all of it, it checks it.
type Arrival struct {
	Bytes int64 `json:"bytes"`
	Of    int64 `json:"of"`
}

// arriving is a snapshot as raft reads it.
type arriving struct {
	from io.Reader
	size int64
	read atomic.Int64
	told *atomic.Pointer[arriving] // points to it from the first Read on
}

// Read implements io.Reader.
func (a *arriving) Read(p []byte) (int, error) {
	a.told.Store(a)
	n, err := a.from.Read(p)
	a.read.Add(int64(n))
	return n, err
}

// WriteTo implements io.WriterTo. raft copies what it has refused to io.Discard, and does nothing else
// meanwhile. A leader who hung while he sent a table begins again when he is back, before he hears of his
// successor: that would stop the group for as long as a table takes. So it is left to watchInstall.
func (a *arriving) WriteTo(w io.Writer) (int64, error) {
	if w == io.Discard {
		return 0, nil
	}
	return io.Copy(w, struct{ io.Reader }{a})
}

// Arriving tells of the snapshot that raft is at, nil if it is at none. It does nothing else
// meanwhile: it takes no entries, and does not vote.
func (t *Transport) Arriving() *Arrival {
	if a := t.arriving.Load(); a != nil {
		return &Arrival{Bytes: a.read.Load(), Of: a.size}
	}
	return nil
}

// watchInstall gives a snapshot's request for raft, whose progress and outcome the member is told.
func (t *Transport) watchInstall(rpc raft.RPC, args *raft.InstallSnapshotRequest) raft.RPC {
	snapshot := &arriving{from: rpc.Reader, size: args.Size, told: &t.arriving}
	sender, answered := rpc.RespChan, make(chan raft.RPCResponse, 1)
	go func() {
		select {
		case answer := <-answered:
			t.arriving.CompareAndSwap(snapshot, nil)
			if resp, ok := answer.Response.(*raft.InstallSnapshotResponse); ok && resp.Success {
				t.member.Installed(args.LastLogIndex, args.LastLogTerm)
			}
			skip(snapshot.from)
			sender <- answer
		case <-t.ended:
		}
	}()
	rpc.Reader, rpc.RespChan = snapshot, answered
	return rpc
}

// skip reads what is left of a snapshot, which would be taken for the next request. If the connection has failed, so will the answer.
func skip(snapshot io.Reader) { _, _ = io.Copy(io.Discard, snapshot) }
