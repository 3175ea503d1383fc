package node

import (
	"sync/atomic"
	"time"
)

// A bystander's write that has passed an import in line still waits for the entries under way, and a full one takes the
// state machine many times as long as its way to the disk. While it is the checkpoint that sets the import's pace, the state
// machine has time to spare. So beside bystanders bulk then goes in doses: the least that keep it busy for half of an
// entry's time. Where the disk is slow, or commands are quick, that is a full entry.

const (
	// leastDose is in commands. Followers send so many together.
	leastDose = chunkCommands
	// doseStep is the part by which a dose changes with each entry. By how much the aim was missed says little: disks stall.
	doseStep = 8
	// writerStays is for how long after a write more of its kind are expected.
	writerStays = 500 * time.Millisecond
)

// checkpointer is the table: see storage.DB.
type checkpointer interface {
	Restless() bool
	ShareProcessor(bool)
}

// dose is how many commands of bulk an entry may have.
type dose struct {
	table     checkpointer
	whole     int          // Limits.EntryCommands
	less      atomic.Int64 // than that
	bystander time.Time    // when one last waited; for the batcher's goroutine
}

func (d *dose) size() int { return d.whole - int(d.less.Load()) }

// limit gives how many commands the next entry may have, when these wait and perhaps a bystander's among them;
// 0: it is not dosed.
func (d *dose) limit(waiting byKind, bystander bool) int {
	if bystander {
		d.bystander = time.Now()
	}
	dosed := waiting.bulk.commands > 0 && time.Since(d.bystander) < writerStays && d.table.Restless()
	if d.table.ShareProcessor(dosed); !dosed {
		return 0
	}
	return d.size() + 2*waiting.rest.commands // which have half of an entry
}

// landed is told how long an entry with a dose has taken, and for how much of that the state machine
// has worked, be it on the entry before.
func (d *dose) landed(took, worked time.Duration) {
	size := d.size()
	step := size / doseStep
	if worked > took/2 {
		step = -step
	}
	d.less.Store(int64(max(d.whole-max(size+step, leastDose), 0)))
}
