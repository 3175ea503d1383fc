package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// A heartbeat must not wait for raft's loop, which waits for the disk. raft 1.7.3 therefore handles it on the
// goroutine of its connection, and changes term and role there, behind the loop's back (hashicorp/raft#695). A
// leader who has stood still then stores his next entry in his successor's term, takes the successor's entry at
// that place for one that he has, and carries out his own.
//
// So raft's handler is never called. A heartbeat is answered here, and raft's loop hears of it when it has time. The
// answer says that this member knows no later term, and so has voted for no later leader: raft raises its term before it
// votes. No more is concluded from it (standing.go); in particular it commits nothing.

// beatsPerSilence is of how many heartbeats of its term raft hears in Member.Silence, at most. Each round of
// reads sends one, and to wake the loop for all would cost them a fifteenth.
const beatsPerSilence = 50

var errNotBegun = errors.New("the member is starting")

// SetHeartbeatHandler is part of raft.Transport.
func (t *Transport) SetHeartbeatHandler(func(raft.RPC)) {
	t.Wire.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(t.heartbeat(rpc.Command.(*raft.AppendEntriesRequest))) })
}

// heartbeat gives the answer to one.
func (t *Transport) heartbeat(args *raft.AppendEntriesRequest) (any, error) {
	r := t.standpoint()
	switch {
	case t.hasEnded():
		return nil, raft.ErrTransportShutdown
	case r == nil:
		return nil, errNotBegun
	}
	term := r.CurrentTerm()
	if term > args.Term {
		return &raft.AppendEntriesResponse{RPCHeader: args.RPCHeader, Term: term}, nil
	}
	t.hear()
	if now := t.heard.Load(); term < args.Term || time.Duration(now-t.beaten.Load()) >= t.member.Silence/beatsPerSilence {
		select {
		case t.beats <- args:
			t.beaten.Store(now)
		default: // raft is yet to hear of an earlier one, and more will come
		}
	}
	return &raft.AppendEntriesResponse{RPCHeader: args.RPCHeader, Term: args.Term, Success: true}, nil
}

// hear notes a sign of life of a leader.
func (t *Transport) hear() { t.heard.Store(int64(time.Since(t.made))) }

// Silence is how long ago the last one was, which raft may not have heard of yet.
func (t *Transport) Silence() time.Duration {
	return time.Since(t.made) - time.Duration(t.heard.Load())
}
