package node

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
)

// raft 1.7.3 reads a follower's id without its lock when entries were taken (updateLastAppended), and writes
// the same id, with the lock, when the follower's address changes. That does no harm, but the race detector
// reports it, and cannot be told not to. So under the detector, the answer to entries is lost if raft has sent them
// before it changed the address: it sends them again, and has taken the lock by then.

// mindingMoves is a member's wire that does so.
type mindingMoves struct {
	transport.Wire
	member *Node
}

// mindMoves gives one to a member that has not been started.
func mindMoves(m *Node) {
	tuned := m.opt.wire
	m.opt.wire = func(w transport.Wire) transport.Wire {
		if tuned != nil {
			w = tuned(w)
		}
		return mindingMoves{w, m}
	}
}

func (w mindingMoves) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if err := w.Wire.AppendEntries(id, target, args, resp); err != nil || len(args.Entries) == 0 {
		return err
	}
	servers := w.member.servers()
	for _, e := range args.Entries { // a change goes ahead of raft's own knowledge
		if e.Type == raft.LogConfiguration && e.Term == args.Term && e.Index > args.LeaderCommitIndex {
			servers = raft.DecodeConfiguration(e.Data).Servers
		}
	}
	if slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id && s.Address != target }) {
		return errors.New("the member has moved meanwhile")
	}
	return nil
}
