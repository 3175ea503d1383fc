package node

import (
	"context"
	"time"

	"github.com/parlorchat/parlor/node/fault"
)

// The only voter has nobody to compare its rows with, and nobody to take good ones from. So it
// reads them by itself, at the same pace, and says so if one is damaged. It goes on serving: it has the last
// copy of all others, and after a restart it would only come to that row again.

// RepairAdvice is what the operator of such a member is told.
const RepairAdvice = "stop the node and run `parlor storage repair --from BACKUP` with the latest backup, or restore that; keep the backups that there are"

// proofreadStep is how many bytes are read between two rests.
const proofreadStep = 256 << 10

// proofread reads the next piece of the data file.
func (n *Node) proofread(reign context.Context) {
	if n.db.Damage() != nil || !n.scrub.busy.TryLock() {
		return
	}
	defer n.scrub.busy.Unlock()
	piece, spread := n.scrubPiece()
	begun := time.Now()
	defer n.metrics.scrub.UpdateDuration(begun)
	for done := int64(0); done < piece; {
		p, err := n.db.Proofread(n.scrub.unread, min(piece-done, proofreadStep))
		if err != nil {
			n.tellDamage()
			return
		}
		n.scrub.unread, done = p.Next, done+p.Bytes
		if n.countScrubbed(p.Rows, p.Bytes, p.Next); p.Next == nil {
			return
		}
		select {
		case <-time.After(headStart(begun, spread, done, piece)):
		case <-reign.Done():
			return
		}
	}
}

// tellDamage acts on what was found in the data file, if anything.
func (n *Node) tellDamage() {
	if err := n.db.Damage(); err != nil {
		n.quarantine(n.quarantineFor(err))
	}
}

// damage is what the only voter has found wrong with its data file; "": nothing. Others are in quarantine then.
func (n *Node) damage() string {
	if err := n.db.Damage(); err != nil && n.Quarantined() == nil {
		return err.Error()
	}
	return ""
}

// noBackup says that there is none because the table is damaged.
func (n *Node) noBackup(damage error) *fault.Error {
	advice := "take it on another node, and run `parlor cluster reseed` on this one"
	if n.onlyVoter() {
		advice = RepairAdvice
	}
	return fault.New(fault.Damaged, "this node's table is damaged, so its backup could not be restored ("+damage.Error()+"): "+advice)
}
