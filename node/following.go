package node

import (
	"time"

	"github.com/hashicorp/raft"
)

// What a request to a follower that is behind has at most, where raft's has less: see transport/longer.go.
const (
	longBytes = 4 << 20
	// longTime is between the writing of its first and its last entry. Small entries may come to many rows, and
	// who is elected carries out at once all that he has: no more, then, than this member has in so long.
	longTime = 500 * time.Millisecond
	// entryOverhead is what an entry takes in memory besides its data, about.
	entryOverhead = 256
)

// following gives entries to be sent behind those of one of raft's requests.
func (n *Node) following(sent []*raft.Log) (more []*raft.Log) {
	if len(sent) < n.opt.Limits.appendMost {
		return nil // that was all
	}
	bytes := 0
	for _, l := range sent {
		bytes += entryOverhead + len(l.Data)
	}
	// For the half see logLeast. A restore leaves a hole in the log, at which this ends.
	end := sent[0].Index + n.trailingLogs()/2
	for index := sent[len(sent)-1].Index + 1; index < end && bytes < longBytes; index++ {
		l := new(raft.Log)
		if n.logs.GetLog(index, l) != nil || l.AppendedAt.Sub(sent[0].AppendedAt).Abs() > longTime {
			break
		}
		more, bytes = append(more, l), bytes+entryOverhead+len(l.Data)
	}
	return more
}
