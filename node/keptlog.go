package node

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/folder"
)

// raft cuts its log to the same length after each checkpoint. A member that is sent a large table
// needs all that is written until it has it, which may be much more: it would be sent the next
// table, and so on for as long as the group writes. So a leader does not cut away what a member needs
// who answers, until that is more than the table: then writes come faster than that member
// takes them, and no log would be long enough.

// keptTables is how many times the table's rows that is: half of what is sent may be free pages.
const keptTables = 2

// keptLog is the log as raft is given it.
type keptLog struct {
	*raft.LogCache
	n *Node
}

// GetLog is part of raft.LogStore. Just before the log's first entry it may give a stand-in.
func (l keptLog) GetLog(index uint64, out *raft.Log) error {
	err := l.LogCache.GetLog(index, out)
	if !errors.Is(err, raft.ErrLogNotFound) {
		return err
	}
	if first, _ := l.FirstIndex(); first == index+1 {
		if standIn, ok := l.n.trans.StandIn(index); ok {
			*out = standIn
			return nil
		}
	}
	return err
}

// DeleteRange is part of raft.LogStore. Of the log's beginning it may remove less than it is asked to.
func (l keptLog) DeleteRange(first, last uint64) error {
	end, err := l.LastIndex()
	if err != nil {
		return err
	}
	if last >= end { // no cut: these entries must go
		return l.LogCache.DeleteRange(first, last)
	}
	// Appends wait meanwhile, so a log that has grown long goes in steps.
	step := l.n.trailingLogs()
	for keep := l.n.keepFrom(first, last+1); first < keep && err == nil; first += step {
		err = l.LogCache.DeleteRange(first, min(first+step, keep)-1)
	}
	return err
}

// keepFrom is with which entry a log that begins at first is to begin; usual, unless a member needs more.
func (n *Node) keepFrom(first, usual uint64) uint64 {
	if n.Quarantined() != nil && n.checkLongLog() == nil { // it may come to be the only one who has these entries, and sends no table
		return first
	}
	keep, member := usual, raft.ServerID("")
	for id, from := range n.trans.Needs() {
		if from >= first && from < keep {
			keep, member = from, id
		}
	}
	if member == "" {
		return usual
	}
	if err := n.checkLongLog(); err != nil {
		n.log.Warn("no more of the log is kept for a member that is behind: it will be sent the table", "member", member, "why", err)
		return usual
	}
	return keep
}

// checkLongLog fails if the log may not stay longer than usual until the next checkpoint.
func (n *Node) checkLongLog() error {
	u := n.usage(false)
	if size := folder.LogSize(n.opt.Dir); size > n.opt.Limits.logMost()+keptTables*u.table {
		return fmt.Errorf("it does not take writes as fast as they come, and the log has grown to %s", folder.SizeText(size))
	}
	for _, d := range u.disks {
		if need := n.opt.Limits.need(d.Total); d.Total > 0 && !u.enough(d, need, need/100*roomEarly) {
			return errors.New("the disk of " + d.path + " is getting short of room")
		}
	}
	return nil
}
