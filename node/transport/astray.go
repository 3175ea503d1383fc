package transport

import (
	"errors"

	"github.com/hashicorp/raft"
)

// A follower is astray if it has a snapshot that is not of the leader's history: that of a
// restore which has reached a minority only. It has no entry in common with the leader,
// and raft 1.7.3 does not reckon with that. It goes back through its log, an entry with each
// request. If that begins with the first entry, it offers it for ever, or the follower
// takes it, and carries the entries behind its snapshot out on a state that they are not
// meant for. If not, it sends its snapshot, which may end before the follower's log does;
// the follower's raft then believes in entries that it has removed.
//
// So the leader first overtakes such a follower, with a checkpoint behind all that the follower
// has, and raft is brought to send that. To take a follower for astray that is not costs a snapshot,
// and nothing else.

// conflictsMost is how many entries of its own a follower may have at the end of its log
// before it is taken for astray: a leader that is cut off writes a few.
const conflictsMost = 32

// conflict is what a follower has refused since it last took a request. It is used by raft's
// goroutine for that follower only.
type conflict struct {
	end       uint64 // of its log, as it says
	entries   int    // that it has and refused to go on from
	overtaken bool   // that was tried, and no snapshot was sent since
}

// note looks at an answer of this term.
func (c *conflict) note(args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	if resp.Success {
		*c = conflict{}
		return
	}
	if c.end = resp.LastLog; args.PrevLogEntry <= c.end {
		c.entries++
	}
}

// turnsAway answers a request in the place of a follower that is astray, and says
// whether it has.
func (t *Transport) turnsAway(c *conflict, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) bool {
	fromTheBeginning := args.PrevLogEntry == 0 && c.end > 0
	if !fromTheBeginning && c.entries < conflictsMost {
		return false
	}
	c.entries = 0
	overtaken := t.member.Overtake(args.Term, c.end)
	if !overtaken && !fromTheBeginning {
		return false // it may be needed for a majority, and an entry in common still come
	}
	// As if it had nothing: raft looks for the first entry, and that is gone now.
	c.overtaken = overtaken
	*resp = raft.AppendEntriesResponse{RPCHeader: args.RPCHeader, Term: args.Term, NoRetryBackoff: overtaken}
	return true
}

// errOvertaking has raft open its snapshot anew.
var errOvertaking = errors.New("the follower's log goes beyond this snapshot: it is to be sent a later one")

// holdsBack says whether a snapshot is not to be sent, since a later one was asked for. If
// there is none by the next time, the follower must do with what there is.
func (t *Transport) holdsBack(c *conflict, args *raft.InstallSnapshotRequest) bool {
	if c.overtaken || args.LastLogIndex > c.end {
		c.overtaken = false
		return false
	}
	t.member.Overtake(args.Term, c.end)
	c.overtaken = true
	return true
}
