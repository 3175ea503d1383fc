package node

import (
	"cmp"
	"context"
	"time"
)

const (
	// shortBrake is for how long an entry waits at most because writers outrun the checkpoint.
	shortBrake = 100 * time.Millisecond
	// longBrake is how far entries are apart at most where that is not enough: requests that have been
	// taken into one are to be answered in their time.
	longBrake = 2 * time.Second
	// brakeLook is how often the table is asked meanwhile.
	brakeLook = time.Millisecond
	// lightEntry is how many bytes outrun nothing: who writes a little beside or after
	// those that do need not wait, within the ration.
	lightEntry = 2 << 10
	// passingEntry is how many may go by while bulk is put off: it is not they who outrun the checkpoint.
	passingEntry = 16 << 10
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

	putOff time.Time // since when the next entry is; zero: it is not
}

// putsOff says whether an entry would have to wait, before it is made. Requests that were not taken yet can be
// passed. After longBrake that ends, or those who pass might keep a heavy entry waiting until its requests have gone.
func (b *brake) putsOff(weight, memory int64) bool {
	began := cmp.Or(b.putOff, time.Now())
	if waited := time.Since(began); waited >= longBrake || !b.holds(weight, memory, waited) {
		return false
	}
	b.putOff = began
	return true
}

func (b *brake) hasPutOff() bool { return !b.putOff.IsZero() }

// forget is for when what was put off has gone.
func (b *brake) forget() { b.putOff = time.Time{} }

// hold returns when an entry may go, or ctx has ended. The time for which it was put off counts as waited.
// See batcher.weight and batcher.memory.
func (b *brake) hold(ctx context.Context, weight, memory int64) (waited time.Duration) {
	began := time.Now()
	if b.hasPutOff() {
		began, waited = b.putOff, began.Sub(b.putOff)
		b.forget()
	}
	for ctx.Err() == nil && b.holds(weight, memory, waited) {
		time.Sleep(brakeLook)
		waited = time.Since(began)
	}
	b.memory += memory
	if now := began.Add(waited); weight >= lightEntry || now.Sub(b.since) >= shortBrake {
		b.since, b.memory = now, 0
	}
	return waited
}

// holds says whether an entry is to wait on.
func (b *brake) holds(weight, memory int64, waited time.Duration) bool {
	briefly := weight >= lightEntry && waited < shortBrake
	if briefly && b.table.AheadOfSchedule() || (briefly || weight >= heavyEntry) && b.table.Outrun(0) {
		return true
	}
	apart := time.Since(b.since)
	return apart < longBrake && b.table.OverRation(b.memory+memory, max(apart, shortBrake))
}
