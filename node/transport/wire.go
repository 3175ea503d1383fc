package transport

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// raft's own transport sends the requests, but does not receive them. Its decoder believes no length above 256 KB, and
// copies all that it has of an entry for each 256 KB more: 450 MB for a value of 15. The decoder has an option for
// that, which raft does not pass on. So they are received here, in raft's format: a byte for the kind, the request in
// MessagePack, the bytes of a snapshot; and back the text of an error, if only an empty one, and the response.

const (
	// believedBytes is up to which length room is made at once: more than the longest entry. Only members can connect.
	believedBytes = 64 << 20
	// readAhead holds some records of TLS. What is longer is read to its place.
	readAhead = 64 << 10
)

// Wire carries requests as a *raft.NetworkTransport does.
type Wire interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// streamWire is the Wire over Streams.
type streamWire struct {
	*raft.NetworkTransport
	log       hclog.Logger
	ended     <-chan struct{}
	requests  chan raft.RPC
	heartbeat atomic.Pointer[func(raft.RPC)] // nil: heartbeats are among the requests
}

// NewWire makes one, which closes the streams when it is closed.
func NewWire(book *Book, streams *Streams, log hclog.Logger) Wire {
	w := &streamWire{log: log, ended: streams.open.Done(), requests: make(chan raft.RPC)}
	w.NetworkTransport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		ServerAddressProvider: book,
		Logger:                log,
		Stream:                streams,
		MaxPool:               keptConnections,
		MaxRPCsInFlight:       1, // pipelining has an open deadlock and gains nothing with batches
		Timeout:               requestTimeout,
	})
	go w.serveAll(streams.incoming)
	return w
}

// Consumer is part of raft.Transport.
func (w *streamWire) Consumer() <-chan raft.RPC { return w.requests }

// SetHeartbeatHandler is part of raft.Transport. handle must not be nil.
func (w *streamWire) SetHeartbeatHandler(handle func(raft.RPC)) { w.heartbeat.Store(&handle) }

func (w *streamWire) serveAll(incoming <-chan net.Conn) {
	for {
		select {
		case conn := <-incoming:
			go func() {
				defer conn.Close()
				if err := w.serve(conn); err != io.EOF && !w.IsShutdown() {
					w.log.Error("failed to answer a member", "error", err)
				}
			}()
		case <-w.ended:
			return
		}
	}
}

// serve answers one request after the other, and says why it has ended.
func (w *streamWire) serve(conn net.Conn) error {
	var format codec.MsgpackHandle
	format.MaxInitLen = believedBytes
	in, out := bufio.NewReaderSize(conn, readAhead), bufio.NewWriter(conn)
	decoder, encoder := codec.NewDecoder(in, &format), codec.NewEncoder(out, &format)
	for {
		rpc, err := readRequest(in, decoder)
		if err != nil {
			return err
		}
		answer, ok := w.outcome(rpc)
		if !ok {
			return raft.ErrTransportShutdown
		}
		var refusal string
		if answer.Error != nil {
			refusal = answer.Error.Error()
		}
		if err := errors.Join(encoder.Encode(refusal), encoder.Encode(answer.Response), out.Flush()); err != nil {
			return fmt.Errorf("sending the answer: %w", err)
		}
	}
}

// readRequest fails with io.EOF if no more comes. decoder reads from in.
func readRequest(in *bufio.Reader, decoder *codec.Decoder) (rpc raft.RPC, err error) {
	kind, err := in.ReadByte()
	if err != nil {
		return rpc, err
	}
	switch kind { // raft does not export them
	case 0:
		rpc.Command = new(raft.AppendEntriesRequest)
	case 1:
		rpc.Command = new(raft.RequestVoteRequest)
	case 2:
		rpc.Command = new(raft.InstallSnapshotRequest)
	case 3:
		rpc.Command = new(raft.TimeoutNowRequest)
	case 4:
		rpc.Command = new(raft.RequestPreVoteRequest)
	default:
		return rpc, fmt.Errorf("there are no requests of kind %d", kind)
	}
	err = decoder.Decode(rpc.Command)
	if snapshot, ok := rpc.Command.(*raft.InstallSnapshotRequest); ok {
		rpc.Reader = io.LimitReader(in, snapshot.Size)
	}
	return rpc, err
}

// outcome hands a request on, and waits for its answer until the wire ends.
func (w *streamWire) outcome(rpc raft.RPC) (answer raft.RPCResponse, ok bool) {
	answered, consumer := make(chan raft.RPCResponse, 1), w.requests
	rpc.RespChan = answered
	if handle := w.heartbeat.Load(); handle != nil && isHeartbeat(rpc.Command) {
		(*handle)(rpc)
		consumer = nil
	}
	for {
		select {
		case consumer <- rpc:
			consumer = nil
		case answer = <-answered:
			return answer, true
		case <-w.ended:
			return answer, false
		}
	}
}

// isHeartbeat says whether a request is an append that says nothing of the log.
func isHeartbeat(request any) bool {
	args, ok := request.(*raft.AppendEntriesRequest)
	return ok && lastOf(args) == position{} && args.LeaderCommitIndex == 0
}
