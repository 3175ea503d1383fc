package node

import (
	"sync/atomic"
	"time"
)

// commitNews decides when followers hear what is committed, if no entry is on its way
// that would say it. That is at once, but for a crowd of clients at the leader while
// no follower has any: these are about to write again, and a word of its own after each
// of their entries would be half of all messages between the members.
type commitNews struct {
	tell   func()      // says what is committed by now; may be called after the member has stopped
	wanted atomic.Bool // a follower has written or read since the last commit
	unseen int         // commits since then, up to unwantedAfter
	later  *time.Timer
}

const (
	// crowd is from how many requests on another entry is expected to follow.
	crowd = 32
	// unwantedAfter is after how many commits a follower's clients count as gone.
	unwantedAfter = 64
	// newsDelay is how much later, at most, a follower hears of a crowd's last writes.
	newsDelay = 5 * time.Millisecond
)

// want is called when a follower waits for a commit. Anybody may call it.
func (c *commitNews) want() { c.wanted.Store(true) }

// committed is called by the apply goroutine, with how many requests were under way.
func (c *commitNews) committed(requests int) {
	c.unseen = min(c.unseen+1, unwantedAfter)
	if c.wanted.Swap(false) {
		c.unseen = 0
	}
	switch {
	case requests < crowd || c.unseen < unwantedAfter:
		c.tell()
	case c.later == nil:
		c.later = time.AfterFunc(newsDelay, c.tell)
	default:
		c.later.Reset(newsDelay)
	}
}

// tellCommit has followers hear what this leader has applied, unless a later entry is
// going to say it.
func (n *Node) tellCommit() {
	if st := n.db.State(); n.IsLeader() && n.raft.LastIndex() == st.Index {
		n.trans.Commit(st.Index, st.Term)
	}
}
