package transport

import (
	"bytes"
	"errors"
	"io"
	"net"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// piped is a network on which all connections lead to some Streams.
type piped struct{ *Streams }

func (p piped) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	ours, theirs := net.Pipe()
	p.incoming <- theirs
	return ours, nil
}

// wired gives raft's own transport, and the Wire that it sends to.
func wired(t *testing.T) (*raft.NetworkTransport, Wire) {
	streams := NewStreams(nil, "there")
	to := NewWire(nil, streams, hclog.NewNullLogger())
	from := raft.NewNetworkTransport(piped{streams}, 1, time.Minute, io.Discard)
	t.Cleanup(func() {
		from.CloseStreams()
		_, _ = to.Close(), from.Close()
	})
	return from, to
}

// carried fails unless a request comes out of a Wire as it was sent, and its answer comes back: an error, then a response.
func carried[Q, A any](t *testing.T, to Wire, send func(raft.ServerID, raft.ServerAddress, *Q, *A) error, request *Q, response *A) {
	t.Helper()
	go func() {
		for _, answer := range []raft.RPCResponse{{Error: errNotTaken}, {Response: response}} {
			rpc := <-to.Consumer()
			if !reflect.DeepEqual(rpc.Command, request) {
				t.Errorf("%+v has arrived as %+v", request, rpc.Command)
			}
			if rpc.Reader != nil {
				if table, _ := io.ReadAll(rpc.Reader); string(table) != "table" {
					t.Errorf("the table has arrived as %q", table)
				}
			}
			rpc.RespChan <- answer
		}
	}()
	got := new(A)
	if err := send("b", "there", request, got); err == nil || err.Error() != errNotTaken.Error() {
		t.Errorf("%T: the error has arrived as %v", request, err)
	}
	if err := send("b", "there", request, got); err != nil || !reflect.DeepEqual(got, response) {
		t.Errorf("%+v has arrived as %+v, %v", response, got, err)
	}
}

func TestTheWireUnderstandsAllThatRaftSends(t *testing.T) {
	from, to := wired(t)
	to.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: 99}, nil) })
	header := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("a"), Addr: []byte("here")}
	for _, request := range []raft.AppendEntriesRequest{
		{Entries: []*raft.Log{{Index: 1, Term: 1, Data: []byte("first"), AppendedAt: time.Unix(1e9, 5).UTC()}}},
		{PrevLogEntry: 7, PrevLogTerm: 2},
		{LeaderCommitIndex: 7},
	} {
		request.RPCHeader, request.Term = header, 2
		carried(t, to, from.AppendEntries, &request, &raft.AppendEntriesResponse{RPCHeader: header, Term: 2, LastLog: 7, Success: true})
	}
	carried(t, to, from.RequestVote, &raft.RequestVoteRequest{Term: 3, LeadershipTransfer: true}, &raft.RequestVoteResponse{Term: 3, Granted: true})
	carried(t, to, from.RequestPreVote, &raft.RequestPreVoteRequest{Term: 4, LastLogIndex: 7}, &raft.RequestPreVoteResponse{Term: 4, Granted: true})
	carried(t, to, from.TimeoutNow, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{RPCHeader: header})
	install := func(id raft.ServerID, at raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse) error {
		return from.InstallSnapshot(id, at, args, resp, strings.NewReader("table"))
	}
	carried(t, to, install, &raft.InstallSnapshotRequest{Term: 5, Size: 5}, &raft.InstallSnapshotResponse{Term: 5, Success: true})

	var resp raft.AppendEntriesResponse
	if err := from.AppendEntries("b", "there", &raft.AppendEntriesRequest{RPCHeader: header, Term: 2}, &resp); err != nil || resp.Term != 99 {
		t.Errorf("a heartbeat, while nobody takes requests: %+v, %v", resp, err)
	}
	go func() {
		<-to.Consumer()
		_ = to.Close()
	}()
	if err := from.RequestVote("b", "there", &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}); !errors.Is(err, io.EOF) {
		t.Errorf("who waits for an answer when the wire ends: %v", err)
	}
}

// This test has the process to itself.
func TestALongEntryIsNotCopiedAgainAndAgain(t *testing.T) {
	const size = 16 << 20
	from, to := wired(t)
	request := &raft.AppendEntriesRequest{Entries: []*raft.Log{{Index: 1, Data: bytes.Repeat([]byte("v"), size)}}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	carried(t, to, from.AppendEntries, request, &raft.AppendEntriesResponse{})
	runtime.ReadMemStats(&after)
	if took := after.TotalAlloc - before.TotalAlloc; took > 3*size {
		t.Errorf("two entries of %d MB have taken %d", size>>20, took>>20)
	}
}
