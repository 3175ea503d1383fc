package transport

import (
	"slices"

	"github.com/hashicorp/raft"
)

// raft sends a follower so many entries in a request, however small they are, and the next request when that is
// answered. 64 in 80 ms are 800 a second: a member in another town fell behind two that are near each other, and stayed
// so. To let raft take more would be gigabytes where they are large. So a request is made longer
// here, and when raft comes to send the rest, it is told that the follower has it (ahead.go).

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
	if len(more) == 0 || t.withholds(id, args.Term, more) || !t.sendsTo(id, args.Term) {
		return args
	}
	t.mu.Lock()
	f.queue, f.end = nil, 0 // what waits may be among them
	t.mu.Unlock()
	long := *args
	long.Entries = slices.Concat(args.Entries, more)
	return &long
}
