package transport

import "github.com/hashicorp/raft"

// When a connection breaks, the follower may have taken the request, or may yet, after others. raft 1.7.3
// sends it again, and where a snapshot is near, that goes wrong:
//
//   - It installs a snapshot of what it has already, and removes the log behind it, with entries
//     that it has acknowledged (rule 6 in figure 13 of the Raft paper is missing).
//   - It refuses entries that it has, if its log does not reach back to the one before them. The leader goes
//     further back, and at last sends a snapshot that is refused for its age.
//
// Who has an entry has all before it. So a follower is asked for the last one first, by an append without
// entries.

// askFor gives the append that a follower takes if it has all that is in a snapshot.
func askFor(args *raft.InstallSnapshotRequest) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: args.RPCHeader, Term: args.Term, PrevLogEntry: args.LastLogIndex, PrevLogTerm: args.LastLogTerm}
}

// asInstalled is the answer to a snapshot that is not needed.
func asInstalled(args *raft.InstallSnapshotRequest) *raft.InstallSnapshotResponse {
	return &raft.InstallSnapshotResponse{RPCHeader: args.RPCHeader, Term: args.Term, Success: true}
}

// restOf gives a request without its entries up to an index, of which it must have one.
func restOf(args *raft.AppendEntriesRequest, index uint64) *raft.AppendEntriesRequest {
	rest, n := *args, min(index-args.PrevLogEntry, uint64(len(args.Entries)))
	rest.PrevLogEntry, rest.PrevLogTerm, rest.Entries = args.Entries[n-1].Index, args.Entries[n-1].Term, args.Entries[n:]
	return &rest
}

// deliver is exchange for a request with entries. A follower that refuses it, and whose log has
// grown beyond its beginning, is sent the rest.
func (t *Transport) deliver(id raft.ServerID, f *follower, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (taken bool, err error) {
	taken, err = t.exchange(id, f, args, resp)
	if taken || err != nil || resp.Term != args.Term || resp.LastLog <= args.PrevLogEntry || resp.LastLog == f.conflict.end {
		return taken, err
	}
	return t.exchange(id, f, restOf(args, resp.LastLog), resp)
}

// anchor gives a request that begins with the log's first entry one to go on from, unless the member may lack that
// entry. raft has nothing to check such a request by: if a snapshot has overtaken it, its
// entries would be stored behind that, and bring back the members with which the group began.
func (r *receiver) anchor(args *raft.AppendEntriesRequest) {
	if args.PrevLogEntry > 0 || len(args.Entries) == 0 {
		return
	}
	r.accepts(newsIn(args, 0)) // raft answers when it is done with a snapshot that came before
	if index, _ := r.member.Checkpoint(); index > 0 {
		*args = *restOf(args, 1)
	}
}
