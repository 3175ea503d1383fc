package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// A member that alone has heard of the loss of its vote neither stands nor votes for a shorter log, while all others
// count on it. If the leader of four died then, the other three elected nobody. So it hears of that when it is
// committed, for which it is not needed.

// demotionLook is how often that is looked for.
const demotionLook = 5 * time.Millisecond

// awaitDemotion returns when a member may be sent the entries of a request, or this one does not lead any more.
func (t *Transport) awaitDemotion(id raft.ServerID, args *raft.AppendEntriesRequest) {
	for t.demotes(id, args.Term, args.Entries) && !t.isDeposed(args.Term) && !t.hasEnded() {
		time.Sleep(demotionLook)
	}
}

// demotes says whether a member has no vote by one of the entries of the leader of a term, which is not committed.
func (t *Transport) demotes(id raft.ServerID, term uint64, entries []*raft.Log) bool {
	return slices.ContainsFunc(entries, func(l *raft.Log) bool {
		switch {
		case l.Type != raft.LogConfiguration || t.standpoint() == nil || l.Index <= t.standpoint().CommitIndex():
			return false
		case l.Term == term: // it is the latest, though raft may not say so yet
			return !slices.Contains(votersOf(raft.DecodeConfiguration(l.Data)), id)
		}
		return !slices.Contains(t.voters(), id)
	})
}
