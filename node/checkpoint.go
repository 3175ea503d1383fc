package node

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
)

// checkpointing writes the rows in memory to disk from time to time, so that
// memory stays small and a restart fast. A checkpoint is a raft snapshot: raft
// cuts the log behind it.
func (n *Node) checkpointing(ctx context.Context) {
	every := time.NewTicker(n.opt.Timing.Housekeep)
	defer every.Stop()
	tuned := time.Now()
	for filled := n.filled; ; {
		select {
		case <-every.C:
		case <-filled:
		case <-ctx.Done():
			return
		}
		full, last := n.rowsFillBudget(), n.checkpointed.Load()
		if n.checkpointDue() && !n.db.Stats().Checkpointing { // after a kill the table finishes one by itself
			n.tuneLog() // what came since may be larger: it is cut now
			n.checkpoint()
		}
		if filled = n.filled; full && n.checkpointed.Load() == last {
			filled = nil // what stands in the way is not gone with the next entry
		}
		if time.Since(tuned) > time.Minute {
			tuned = time.Now()
			n.tuneLog()
		}
	}
}

func (n *Node) rowsFillBudget() bool { return n.db.OverlayBytes() >= n.opt.Limits.OverlayBytes }

// askCheckpoint is called after entries. Under a load that lasts, writers get on only as
// checkpoints do, and the time between two of these is lost.
func (n *Node) askCheckpoint() {
	if n.rowsFillBudget() {
		select {
		case n.filled <- struct{}{}:
		default:
		}
	}
}

func (n *Node) checkpointDue() bool {
	if n.awaitsSeed(n.db.OverlayBytes()) || n.Unlinked() != nil { // one that fails would end the process with the last copy
		return false
	}
	if n.rowsFillBudget() {
		return true
	}
	every := n.opt.Limits.CheckpointEvery
	if n.alarmOf(n.id.NodeID) != "" {
		every = min(every, n.opt.Timing.Calm) // what was removed makes room only then
	}
	on, _ := n.db.Checkpointed()
	return n.applied.index.Load() > on.Index && time.Since(n.lastCheckpoint()) >= every
}

func (n *Node) lastCheckpoint() time.Time { return time.Unix(0, n.checkpointed.Load()) }

// checkpointEnd is transport.Member.Checkpoint.
func (n *Node) checkpointEnd() (index, term uint64) {
	_, m := n.db.Checkpointed()
	return m.Index, m.Term
}

// checkpoint writes one now. It may fail for reasons that pass: a change of
// the membership that is under way, a snapshot that comes in.
func (n *Node) checkpoint() {
	if err := n.checkRoom(); err != nil {
		n.checkpointFailed.Store(true)
		n.complaining("no checkpoint until there is more room: rows wait in memory", err)
		return
	}
	started, bytes := time.Now(), n.db.OverlayBytes()
	n.checkpointFailed.Store(false)
	err := n.raft.Snapshot().Error()
	if err != nil && !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		n.checkpointFailed.Store(true)
		n.log.Info("no checkpoint this time", "err", err)
		return
	}
	n.checkpointed.Store(time.Now().UnixNano())
	if err == nil {
		n.metrics.checkpoint.UpdateDuration(started)
		n.metrics.checkpointBytes.AddInt64(bytes)
	}
}

// tuneLog keeps the log behind the checkpoint at about Limits.LogBytes: raft
// counts entries, and entries are batches of any size.
func (n *Node) tuneLog() {
	rc := n.raft.ReloadableConfig()
	keep := n.trailingLogs()
	if keep == rc.TrailingLogs {
		return
	}
	rc.TrailingLogs = keep
	if err := n.raft.ReloadConfig(rc); err != nil {
		n.log.Error("adjusting how much of the log is kept", "err", err)
	}
}

func (n *Node) trailingLogs() uint64 {
	l := n.opt.Limits
	if l.LogEntries > 0 {
		return max(l.LogEntries, l.logLeast())
	}
	bytes := uint64(l.LogBytes)
	return min(max(bytes/n.wal.entrySize(), bytes/logEntryMost, l.logLeast()), 200_000)
}

// logEntryMost is how large entries are at most, on average over any part of the log. raft counts
// entries wherever it should count bytes: in its cache, in a request to a follower, in what it keeps of
// the log. So a larger entry comes behind as many empty ones as make up for it (batcher.pad).
const logEntryMost = 512 << 10

// logLeast is more entries than a follower may have without raft knowing: those
// of a request whose answer was lost, or what it was sent ahead. If fewer were
// kept, it could not tell that it has them when they come again. A request is made longer
// only as far as more is kept (following.go).
func (l Limits) logLeast() uint64 { return uint64(2 * max(l.appendMost, transport.AheadLimit)) }
