package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// While a restore goes from the leader to the others, a minority has the new state, under an
// index that the others may yet give to something else. If they elect a leader of their own
// then, they go on with the old state, and that minority is astray: its state is not an earlier
// one of the group's. The transport finds that out and has it sent a snapshot (transport/astray.go);
// here is what the leader does for that, and what the member does afterwards.

// overtakeMost is how many empty entries a leader writes to get beyond a follower.
const overtakeMost = 1024

var errAstrayNeeded = errors.New("if it stays so after a restore that was interrupted, start the members that are away, or go on from this one with parlor recover")

// follows says whether another member has taken something of this leader's log in its
// present term. Before that, an index may mean something else there than here.
func (n *Node) follows(id string) bool {
	return n.trans.Acked(raft.ServerID(id), n.raft.CurrentTerm()) > 0
}

// overtake is transport.Member.Overtake. A follower that is too far ahead is sent a
// checkpoint of this term all the same: see installed.
func (n *Node) overtake(term, end uint64) bool {
	ctx, cancel := context.WithTimeout(n.ctx, n.opt.Timing.Propose)
	defer cancel()
	leads := func() bool { return n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term }
	until := func(done func() bool) bool {
		for !done() {
			select {
			case <-time.After(routeBackoff):
			case <-ctx.Done():
			}
			if ctx.Err() != nil || !leads() {
				return false
			}
		}
		return true
	}
	began, inOffice := time.Now(), func() bool { return n.lead.term.Load() == term }
	if !until(func() bool { return inOffice() || time.Since(began) > n.opt.Timing.Election }) {
		return false
	}
	if !inOffice() { // the group waits meanwhile, and that member may just have many entries of its own
		n.complaining("a member's log cannot be continued so far, and there is no majority without it", errAstrayNeeded)
		return false
	}
	least := n.lead.barrier.Load()
	if last := n.raft.LastIndex(); end < last+overtakeMost {
		least = max(least, end+1)
		for range max(least, last) - last + 1 { // one at least: the last may be raft's own, which is not applied
			n.writeNothing()
		}
	}
	if !until(func() bool { return n.Applied() >= least }) {
		return false
	}
	if _, m := n.db.Checkpointed(); m.Index < least {
		n.checkpoint()
	}
	if _, m := n.db.Checkpointed(); m.Index < least {
		return false
	}
	n.log.Warn("a member's log cannot be continued: it is sent the whole state", "its_last_index", end)
	return n.logs.DeleteRange(1, 1) == nil
}

// installed is transport.Member.Installed. raft has emptied the log, but remembers where it
// ended. Unless the snapshot is beyond that, it will take no entry until it is started anew.
func (n *Node) installed(index, term uint64) {
	stats := n.raft.Stats() // nothing else tells the log's end apart from the snapshot's
	last, _ := strconv.ParseUint(stats["last_log_index"], 10, 64)
	if kept, err := n.logs.LastIndex(); err != nil || kept > 0 {
		return // another leader has had entries taken since, or this member stops
	}
	if last > index || last == index && stats["last_log_term"] != strconv.FormatUint(term, 10) {
		n.opt.Fatal(fmt.Errorf("this node has been given the group's state, as of entry %d, in the place of one that went on to entry %d: "+
			"start this node again, nothing is lost", index, last))
	}
}
