package node

import (
	"context"
	"time"
)

const (
	// shortBrake is for how long an entry waits at most because writers outrun the checkpoint.
	shortBrake = 100 * time.Millisecond
	// longBrake is how far entries are apart at most where that is not enough: requests that have been
	// taken into one are to be answered in their time.
	longBrake = 2 * time.Second
	// lightEntry is how many bytes outrun nothing: who writes a little beside or after
	// those that do need not wait, within the ration.
	lightEntry = 2 << 10
	// heavyEntry is from how many on an entry waits for as long as it takes: nothing else
	// bounds what the requests that were let in come to.
	heavyEntry = 1 << 20
)

// pacer is the table, which knows how its checkpoint gets on: see storage.DB.
type pacer interface {
	AheadOfSchedule() bool
	Outrun(beyond int64) bool
	OverRation(bytes int64, within time.Duration) bool
}

// brake slows a leader's entries down, before the rows in memory come to Limits.OverlayHard and all
// writers stand still until the checkpoint has ended. One goroutine uses it.
type brake struct {
	table pacer
	// The entries that share a ration: one, or the light ones of a shortBrake.
	since  time.Time // when the last before them has gone
	memory int64     // that they take
}

// hold returns when an entry may go, or ctx has ended. See batcher.weight and batcher.memory.
func (b *brake) hold(ctx context.Context, weight, memory int64) (waited time.Duration) {
	began := time.Now()
	b.memory += memory
	for ctx.Err() == nil && b.holds(weight, waited) {
		time.Sleep(time.Millisecond)
		waited = time.Since(began)
	}
	if now := began.Add(waited); weight >= lightEntry || now.Sub(b.since) >= shortBrake {
		b.since, b.memory = now, 0
	}
	return waited
}

// holds says whether an entry is to wait on.
func (b *brake) holds(weight int64, waited time.Duration) bool {
	briefly := weight >= lightEntry && waited < shortBrake
	if briefly && b.table.AheadOfSchedule() || (briefly || weight >= heavyEntry) && b.table.Outrun(0) {
		return true
	}
	apart := time.Since(b.since)
	return apart < longBrake && b.table.OverRation(b.memory, max(apart, shortBrake))
}
