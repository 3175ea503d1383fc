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

// arriving is a snapshot that raft reads.
type arriving struct {
	io.Reader
	size int64
	read atomic.Int64
}

// Read implements io.Reader.
func (a *arriving) Read(p []byte) (int, error) {
	n, err := a.Reader.Read(p)
	a.read.Add(int64(n))
	return n, err
}

// Arriving tells of the snapshot that raft is at, nil if it is at none. It does nothing else
// meanwhile: it takes no entries, and does not vote.
func (t *Transport) Arriving() *Arrival {
	if a := t.arriving.Load(); a != nil {
		return &Arrival{Bytes: a.read.Load(), Of: a.size}
	}
	return nil
}

// watchInstall gives a request for raft whose progress and outcome the member is told, if it is a snapshot.
func (t *Transport) watchInstall(rpc raft.RPC) raft.RPC {
	args, ok := rpc.Command.(*raft.InstallSnapshotRequest)
	if !ok {
		return rpc
	}
	snapshot := &arriving{Reader: rpc.Reader, size: args.Size}
	t.arriving.Store(snapshot)
	sender, answered := rpc.RespChan, make(chan raft.RPCResponse, 1)
	go func() {
		select {
		case answer := <-answered:
			t.arriving.CompareAndSwap(snapshot, nil)
			if resp, ok := answer.Response.(*raft.InstallSnapshotResponse); ok && resp.Success {
				t.member.Installed(args.LastLogIndex, args.LastLogTerm)
			}
			sender <- answer
		case <-t.ended:
		}
	}()
	rpc.Reader, rpc.RespChan = snapshot, answered
	return rpc
}
