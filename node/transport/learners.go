package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A member that has no vote by its own log does not stand, nor does it vote for a log that is behind its own. If the
// best candidate counts it as a voter, a majority that is well may elect nobody. Two entries lead there while they
// are not committed:
//
//   - its demotion, if no voter has that;
//   - the first one of a term, if no voter has that, and one has its promotion by a former leader.
//
// So it is sent these when they are committed, for which it is not needed. Some voter of every majority has them then.

// withheldLook is how often that is looked for.
const withheldLook = 5 * time.Millisecond

// awaitWithheld returns when a member may be sent the entries of a request, or this one does not lead any more.
func (t *Transport) awaitWithheld(id raft.ServerID, args *raft.AppendEntriesRequest) {
	for t.withholds(id, args.Term, args.Entries) && !t.isDeposed(args.Term) && !t.hasEnded() {
		time.Sleep(withheldLook)
	}
}

// withholds says whether the leader of a term must keep one of some entries from a member for now.
func (t *Transport) withholds(id raft.ServerID, term uint64, entries []*raft.Log) bool {
	return slices.ContainsFunc(entries, func(l *raft.Log) bool {
		switch {
		case !bearsOnElections(l) || t.standpoint() == nil || l.Index <= t.standpoint().CommitIndex():
			return false
		case l.Type == raft.LogConfiguration && l.Term == term: // it is the latest, though raft may not say so yet
			return !slices.Contains(votersOf(raft.DecodeConfiguration(l.Data)), id)
		}
		return !slices.Contains(t.voters(), id)
	})
}

// bearsOnElections is true of a change of the membership, and of the empty entry with which every term begins.
func bearsOnElections(l *raft.Log) bool {
	return l.Type == raft.LogConfiguration || l.Type == raft.LogNoop
}
