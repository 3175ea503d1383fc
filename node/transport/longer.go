package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// raft sends a follower so many entries in a request, however small they are, and the next request when that is
// answered. 64 in 80 ms are 800 a second: a member in another town fell behind two that are near each other, and stayed
// so. To let raft take more would be gigabytes where they are large. So a request is made longer
// here, and when raft comes to send the rest, it is told that the follower has it (ahead.go).
//
// The follower takes it in the pieces that raft would have sent, each as it has room (receive.go).

// longer gives a request of raft's with the entries that follow its own, if there are any to
// go with it. The caller has claimed the follower.
func (t *Transport) longer(id raft.ServerID, f *follower, args *raft.AppendEntriesRequest) *raft.AppendEntriesRequest {
	t.mu.Lock()
	fits := args.PrevLogEntry <= f.matched.index // else raft may still be looking for where the logs part
	t.mu.Unlock()
	if !fits {
		return args
	}
	more := t.member.Following(args.Entries)
	// Only another leader replaces entries: who still leads in the term has read his own.
	if len(more) == 0 || !t.sendsTo(id, args.Term) {
		return args
	}
	t.mu.Lock()
	f.queue, f.end = nil, 0 // what waits may be among them
	t.mu.Unlock()
	long := *args
	long.Entries = slices.Concat(args.Entries, more)
	return &long
}

// longRequest is one that a follower is at.
type longRequest struct {
	whole    raft.RPC
	left     raft.AppendEntriesRequest // what comes behind the piece that is under way
	answered chan raft.RPCResponse     // capacity 1: that piece
}

// begin takes in an append that has come from a leader.
func (r *receiver) begin(rpc raft.RPC, args *raft.AppendEntriesRequest) {
	r.hear()
	if r.long != nil && len(args.Entries) > 0 { // nobody waits for an answer to the one before
		r.endLong(raft.RPCResponse{Error: errNotTaken})
	}
	if r.member.Piece == 0 || len(args.Entries) <= r.member.Piece {
		r.receive(rpc, args)
		return
	}
	r.long = &longRequest{whole: rpc, left: *args, answered: make(chan raft.RPCResponse, 1)}
	r.nextPiece()
}

func (r *receiver) nextPiece() {
	left := &r.long.left
	piece, n := *left, min(len(left.Entries), r.member.Piece)
	piece.Entries, left.Entries = left.Entries[:n], left.Entries[n:]
	last := lastOf(&piece)
	left.PrevLogEntry, left.PrevLogTerm = last.index, last.term
	r.receive(raft.RPC{Command: &piece, RespChan: r.long.answered}, &piece)
}

// pieceAnswered goes on with a long request, or ends it.
func (r *receiver) pieceAnswered(answer raft.RPCResponse) {
	resp, ok := answer.Response.(*raft.AppendEntriesResponse)
	switch {
	case answer.Error != nil || !ok || !resp.Success || len(r.long.left.Entries) == 0:
		r.endLong(answer)
	case r.silence() > r.member.Silence: // as in goOn
		r.endLong(raft.RPCResponse{Error: errNotTaken})
	default:
		r.nextPiece()
	}
}

func (r *receiver) endLong(answer raft.RPCResponse) {
	r.long.whole.Respond(answer.Response, answer.Error)
	r.long = nil
}
