package storage

import (
	"sync"
	"time"
)

// Long steps without rests end a checkpoint sooner, but every write beside them waits. That pays while
// writers would wait for its end otherwise. When a burst is over, its rows fill the memory for as long as
// the checkpoint lasts; those who write on at their ordinary rate are better served if it takes its time.

const (
	// lullSpan is over how long writers and checkpoint are compared.
	lullSpan = 250 * time.Millisecond
	// lullLead is how many times as fast as it must a checkpoint is kept in a lull. That begins at
	// such a lead, and ends at half of it. What writers take meanwhile is lacking to them in the
	// next checkpoint.
	lullLead = 4
)

// race is how writers and the checkpoint under way stand at a moment.
type race struct {
	at          time.Time
	taken, room int64 // bytes that were written since the freeze, and that may be until writers wait
	done, work  int   // as pace counts
}

// leadSince is how many times as long the writers would need for all their room as the checkpoint for all its
// work, at the rates of both since an earlier moment. By what is left of each, every checkpoint would end in a lull.
func (r race) leadSince(before race) float64 {
	if before.at.IsZero() || r.taken >= r.room {
		return 0
	}
	writers := float64(max(r.taken-before.taken, 1)) / float64(r.room)
	return float64(r.done-before.done) / float64(r.work) / writers
}

// lull knows whether the checkpoint under way will end well before writers have taken the room in memory.
type lull struct {
	mu     sync.Mutex
	before race // the zero value: there is nothing to compare with
	on     bool
	rests  float64 // how many times as long as it works the checkpoint can afford to rest
}

// state gives whether there is a lull, and the rests that it allows.
func (l *lull) state() (on bool, rests float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.on, l.rests
}

func (l *lull) lasts() bool {
	on, _ := l.state()
	return on
}

// end is told that the rows of the checkpoint are written, or that a writer waits: he is faster than he seems.
func (l *lull) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.before, l.on, l.rests = race{}, false, 0
}

// note is told how things stand after a step.
func (l *lull) note(now race) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.at.Sub(l.before.at) < lullSpan || now.work == 0 {
		return
	}
	lead := now.leadSince(l.before)
	l.before, l.on = now, lead >= lullLead || l.on && lead >= lullLead/2
	// Rests grow step by step: writers who seem to have gone may only have stumbled.
	l.rests = min(max((1+l.rests)*min(lead/lullLead, 2)-1, 0), restFactor)
	if !l.on {
		l.rests = 0
	}
}

// noteRace is called after each step of a checkpoint.
func (db *DB) noteRace() {
	now := race{at: time.Now()}
	now.taken, _, now.room = db.used(0)
	now.done, now.work = db.pace.progress()
	db.lull.note(now)
}

// urgent says whether the longest steps are worth what they cost those who write.
func (db *DB) urgent() bool { return db.pressed() && !db.lull.lasts() }
