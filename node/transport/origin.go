package transport

import (
	"errors"
	"slices"

	"github.com/hashicorp/raft"
)

// After a restore, or a snapshot that it has received, a member's log begins behind the last entry of
// its table. A follower that is sent this table has all that comes before the log. But to go on
// raft must name the term of that entry, and knows it only until the next checkpoint: whose
// table took longer to arrive was sent the next one.
//
// A follower's raft knows that term only while the log is empty. After that it refuses whatever comes right behind
// the table, such as a new leader's entry in the place of its first.
//
// So the log shows a stand-in for that entry, of which raft may use the index and the term. It does so after the next
// checkpoint too: a member in quarantine sends no table, and may be the only one who has what comes behind.

// standIn is the type of such an entry: none of raft's.
const standIn raft.LogType = 0xff

// errStandIn has raft try again. Then it does not find the entry before, and sends the table.
var errStandIn = errors.New("the log does not reach back to what the follower needs")

// StandIn gives something for the last entry of this member's checkpoint, of the table that its log goes on from,
// or of a snapshot that this leader has sent, if there is one of that index. It is for the entry just before the log's first.
func (t *Transport) StandIn(index uint64) (_ raft.Log, ok bool) {
	if index <= 1 { // entry 1 has none before it that raft could miss
		return raft.Log{}, false
	}
	if last, term := t.member.Checkpoint(); last == index {
		return raft.Log{Index: index, Term: term, Type: standIn}, true
	}
	if term, ok := t.member.Origin(index); ok {
		return raft.Log{Index: index, Term: term, Type: standIn}, true
	}
	peers := t.led()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range peers {
		if f.snapshot.index == index {
			return raft.Log{Index: index, Term: f.snapshot.term, Type: standIn}, true
		}
	}
	return raft.Log{}, false
}

// hasStandIn says whether raft has taken a stand-in for an entry. It may if the log was replaced while it
// put a request together; who took that request would go on without the table.
func hasStandIn(args *raft.AppendEntriesRequest) bool {
	return slices.ContainsFunc(args.Entries, func(l *raft.Log) bool { return l.Type == standIn })
}
