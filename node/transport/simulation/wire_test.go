package simulation

import (
	"bytes"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

// requestTimeout is that of the real wire.
const requestTimeout = 10 * time.Second

// wire is a process's transport.Wire.
type wire struct {
	*process
	requests  chan raft.RPC
	heartbeat atomic.Pointer[func(raft.RPC)]

	mu   sync.Mutex
	past []func() raft.RPCResponse // each serves a request that the process was sent
}

func (w *wire) Consumer() <-chan raft.RPC                 { return w.requests }
func (w *wire) SetHeartbeatHandler(handle func(raft.RPC)) { w.heartbeat.Store(&handle) }
func (w *wire) LocalAddr() raft.ServerAddress             { return raft.ServerAddress(w.id) }
func (w *wire) DecodePeer(b []byte) raft.ServerAddress    { return raft.ServerAddress(b) }
func (w *wire) Close() error                              { return nil }

// EncodePeer is called by raft in the middle of all that it does with requests.
func (w *wire) EncodePeer(id raft.ServerID, _ raft.ServerAddress) []byte {
	w.dawdle()
	return []byte(id)
}

func (w *wire) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (w *wire) AppendEntries(to raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if w.lives() {
		w.history.sends(w.id, args)
	}
	err := call(w, to, *args, resp, nil)
	if len(args.Entries) > 0 || err == nil && !resp.Success {
		w.note("to %s in term %d: %d entries behind %v, committed %d: %v, it had %d; %v",
			to, args.Term, len(args.Entries), position{args.PrevLogEntry, args.PrevLogTerm}, args.LeaderCommitIndex, resp.Success, resp.LastLog, err)
	}
	return err
}

func (w *wire) InstallSnapshot(to raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	table, err := io.ReadAll(data)
	if err == nil {
		err = call(w, to, *args, resp, table)
	}
	w.note("to %s in term %d: snapshot %v: %v; %v", to, args.Term, position{args.LastLogIndex, args.LastLogTerm}, resp.Success, err)
	return err
}

func (w *wire) RequestVote(to raft.ServerID, _ raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	err := call(w, to, *args, resp, nil)
	w.note("asks %s for a vote in term %d, with %v: %v; %v", to, args.Term, position{args.LastLogIndex, args.LastLogTerm}, resp.Granted, err)
	return err
}

func (w *wire) RequestPreVote(to raft.ServerID, _ raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return call(w, to, *args, resp, nil)
}

func (w *wire) TimeoutNow(to raft.ServerID, _ raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return call(w, to, *args, resp, nil)
}

// call sends a request and waits for the answer. A request goes on when its sender has given it up.
func call[A, R any](w *wire, id raft.ServerID, args A, resp *R, data []byte) error {
	to := w.group.process(id)
	if !w.lives() || to == nil || w.weather().refusing && w.group.isCut(w.id, id) {
		time.Sleep(time.Millisecond)
		return syscall.ECONNREFUSED
	}
	limit, failure := requestTimeout, os.ErrDeadlineExceeded
	if chance(w.weather().broken) {
		limit, failure = rand.N(4*w.weather().line), pick[error](syscall.ECONNRESET, syscall.EHOSTUNREACH)
	}
	serve := func() raft.RPCResponse { return to.wire.serve(new(args), data) }
	if !isHeartbeat(&args) {
		to.wire.remember(serve)
	}
	if w.weather().withholds(id, &args) {
		time.Sleep(50 * time.Millisecond)
		return syscall.EHOSTUNREACH
	}
	answered := make(chan raft.RPCResponse, 1)
	go func() {
		if to.isReached(w.id) {
			if data != nil { // a snapshot changes most of what earlier requests took for granted
				to.wire.echo(10)
			} else if !isHeartbeat(&args) {
				to.wire.echo(1)
			}
			if answer := serve(); w.isReached(id) {
				answered <- answer
			}
		}
	}()
	select {
	case answer := <-answered:
		if answer.Error == nil {
			*resp = *answer.Response.(*R)
		}
		return answer.Error
	case <-time.After(limit):
		return failure
	case <-w.ended:
		return raft.ErrTransportShutdown
	}
}

func (w *wire) remember(serve func() raft.RPCResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.past = append(w.past, serve)
}

// echo may have up to n earlier requests arrive in a moment, as if they had also been sent over connections that were given up.
func (w *wire) echo(n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for range n {
		if chance(w.weather().echo) {
			serve := pick(w.past[max(0, len(w.past)-pick(4, 30, 300)):]...)
			time.AfterFunc(rand.N(2*w.weather().sync), func() { serve() })
		}
	}
}

func isHeartbeat(args any) bool {
	a, ok := args.(*raft.AppendEntriesRequest)
	return ok && a.PrevLogEntry == 0 && len(a.Entries) == 0 && a.LeaderCommitIndex == 0
}

// isReached takes the time of a message to this process, and says whether it arrives. As with TCP it waits while the line is cut.
func (p *process) isReached(from raft.ServerID) bool {
	time.Sleep(rand.N(p.weather().line))
	if chance(p.weather().late) {
		time.Sleep(while())
	}
	for again := 200 * time.Millisecond; p.group.isCut(from, p.id); again *= 2 {
		if again > requestTimeout {
			return false
		}
		time.Sleep(again)
	}
	p.dawdle()
	return true
}

// serve gives the answer to a request that has arrived.
func (w *wire) serve(args any, data []byte) raft.RPCResponse {
	answered := make(chan raft.RPCResponse, 1)
	rpc := raft.RPC{Command: args, Reader: bytes.NewReader(data), RespChan: answered}
	if isHeartbeat(args) {
		(*w.heartbeat.Load())(rpc)
	} else {
		select {
		case w.requests <- rpc:
		case <-w.ended:
		}
	}
	select {
	case answer := <-answered:
		if w.lives() {
			return answer
		}
	case <-w.ended:
	}
	return raft.RPCResponse{Error: io.EOF}
}
