package node

import "github.com/hashicorp/raft"

// A leader's rows in memory are bounded because it lets no more writes in than its checkpoints
// take to the disk. A follower has no say in that, and its disk or its processors may be slower, or it
// has been away. So it has an admission of its own, for entries: see transport/receive.go.

// applyAhead is how many entries a follower's state machine is given at a time: enough that it
// does not rest between them, and few, since each may come to many megabytes of rows.
const applyAhead = 4

// intake says how much of the log a follower takes. One goroutine asks it.
type intake struct {
	n *Node
	// The state machine never hears of raft's own entries, and would be waited for for ever.
	passed uint64 // up to here nothing is left for it
	its    uint64 // the entry that was last seen to be for it
}

// takes is the last entry that the state machine may be given now.
func (in *intake) takes() uint64 {
	n := in.n
	done := max(n.Applied(), in.passed)
	// A checkpoint may fail until a change of the membership is carried out.
	if n.entriesOutrun() && !n.checkpointFailed.Load() {
		return done
	}
	if given := n.raft.AppliedIndex(); given >= done+applyAhead && in.its != done+1 {
		in.pass(done, given)
	}
	return max(done, in.passed) + applyAhead
}

// entriesOutrun says whether a follower has to wait for its checkpoint. The leader's own limit would hold up one
// that is as fast, whenever their checkpoints are out of step.
func (n *Node) entriesOutrun() bool { return n.db.Outrun(n.opt.Limits.OverlayHard / 2) }

// pass goes over the entries behind done, up to given, that the state machine will not get.
func (in *intake) pass(done, given uint64) {
	_, checkpoint := in.n.db.Checkpointed() // raft may have filed it under a later index than the state's
	for in.passed = max(done, checkpoint.Index); in.passed < given; in.passed++ {
		var l raft.Log
		if in.n.logs.GetLog(in.passed+1, &l) != nil {
			return // a snapshot takes the place of the log
		}
		if l.Type == raft.LogCommand || l.Type == raft.LogConfiguration {
			in.its = l.Index
			return
		}
	}
}

// backlog is how many entries are committed, for all that this member has heard, and not carried out here.
func (n *Node) backlog() uint64 {
	committed := n.raft.CommitIndex()
	if !n.IsLeader() {
		committed = max(committed, n.trans.Committed())
	}
	return committed - min(n.Applied(), committed)
}
