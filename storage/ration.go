package storage

import "time"

// Outrun holds writers to what a checkpoint has done. Who follows it strictly stands still whenever the checkpoint does,
// and for long behind one large write; so callers go on after a moment all the same. Beside a checkpoint of half a minute
// even that is too fast: the memory is full long before its end, and then nobody writes. A ration shares out the room
// that is left, whoever has taken the rest, over the time that is left.

// OverRation says whether writers should wait who take so many bytes of memory within that time: they press, and at such
// a rate there would be no room before the checkpoint under way has ended.
func (db *DB) OverRation(bytes int64, within time.Duration) bool {
	if !db.pressed() {
		return false
	}
	active, _, most := db.used(0)
	share := float64(bytes) / float64(max(most-active, bytes, 1))
	over := share*db.pace.secondsLeft(time.Now()) > within.Seconds()
	if over {
		db.lull.end()
	}
	return over
}

// milestone is how much of a checkpoint was done at a moment.
type milestone struct {
	at   time.Time
	done int
}

const (
	// milestoneSpan is how far they are apart at least. The rate of a checkpoint is that since the last but one.
	milestoneSpan = 500 * time.Millisecond
	// lastShare is which part of its work a checkpoint is believed to have left until it has ended: it does
	// not know how much garbage its own rows make.
	lastShare = 16
)

// secondsLeft is how long the checkpoint under way will take at the rate that it has had of late; 0: unknown.
func (p *pace) secondsLeft(now time.Time) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	did := p.done - p.earlier.done
	if did <= 0 {
		return 0
	}
	left := float64(max(p.total-p.done, p.total/lastShare))
	return now.Sub(p.earlier.at).Seconds() * left / float64(did)
}

// pass notes a milestone, if it is time for one. The caller holds mu.
func (p *pace) pass(now time.Time) {
	switch here := (milestone{now, p.done}); {
	case p.last.at.IsZero():
		p.earlier, p.last = here, here
	case now.Sub(p.last.at) >= milestoneSpan && p.done > p.last.done:
		p.earlier, p.last = p.last, here
	}
}
