package node

import (
	"context"
	"slices"
	"sync"
)

// How many members may fail is what an operator goes by before he takes one down. To answer him is not
// enough for a member to count: it must keep up, and reach those with whom it would have to elect. Followers
// say nothing to each other while there is a leader, so a firewall between two of them shows only then.

// callUnreached asks a member for the ids of the other voters that do not answer it.
const callUnreached = "unreached"

// standsIn says whether a member would do its part at once if another one failed.
func (st *memberState) standsIn() bool { return st.Arriving == nil && st.Refused == "" && !st.Stale }

// canLead says whether a member could come to lead beside those in quarantine: they send it their log, but not their table.
func (m *Member) canLead(all []Member) bool {
	return m.Quarantine == "" && !slices.ContainsFunc(all, func(o Member) bool { return o.Voter && o.Quarantine != "" && o.checkpoint > m.Applied })
}

// failureTolerance is how many voters may fail. Unless that is none anyway, it asks the others whom
// they do not reach, and notes it.
func (n *Node) failureTolerance(ctx context.Context, s *Status) int {
	var fit []*Member
	sound := 0 // one must be left who can lead
	for i, m := range s.Members {
		if !m.Voter || !m.standsIn {
			continue
		}
		if fit = append(fit, &s.Members[i]); m.canLead(s.Members) {
			sound++
		}
	}
	majority := s.Voters/2 + 1
	if len(fit) <= majority {
		return 0
	}
	return max(0, min(n.reachEachOther(ctx, fit)-majority, sound-1))
}

// askUnreached notes which of the members each of them does not reach. One that does not say so, an older
// program for example, is believed to reach all.
func (n *Node) askUnreached(ctx context.Context, members []*Member) {
	ctx, cancel := context.WithTimeout(ctx, 2*askTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for _, m := range members {
		asking.Go(func() {
			var ids []string
			if m.ID == n.id.NodeID || n.calls.call(ctx, m.ID, callUnreached, nil, &ids) != nil {
				return
			}
			for _, other := range members {
				if slices.Contains(ids, other.ID) {
					m.Unreached = append(m.Unreached, other.ID)
				}
			}
		})
	}
	asking.Wait()
}

// reachEachOther counts members of whom each reaches all others; among many, perhaps not the most that do.
func (n *Node) reachEachOther(ctx context.Context, members []*Member) int {
	n.askUnreached(ctx, members)
	var some []*Member
	for _, m := range members {
		apart := func(other *Member) bool {
			return slices.Contains(m.Unreached, other.ID) || slices.Contains(other.Unreached, m.ID)
		}
		if !slices.ContainsFunc(some, apart) {
			some = append(some, m)
		}
	}
	return len(some)
}

func (n *Node) answerUnreached(ctx context.Context, peer string, _ []byte) (any, error) {
	_, unreached := n.tryVoters(ctx, peer, "")
	return unreached, nil
}
