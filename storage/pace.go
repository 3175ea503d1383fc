package storage

import (
	"sync"
	"time"
)

// pace is how far a checkpoint is, in rows written to the journal and, several times
// as much work, to the data file.
type pace struct {
	mu      sync.Mutex
	total   int // 0: none is under way
	done    int
	pressed int // done when writers began to press; -1: they do not

	earlier, last milestone
}

// fileWork is how many times the work of a row in the journal its way into the data
// file is, about.
const fileWork = 3

func (p *pace) begin(rows int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total, p.done, p.pressed = rows*(1+fileWork), 0, -1
	p.earlier, p.last = milestone{}, milestone{}
}

func (p *pace) end() { p.begin(0) }

// extend adds work that the checkpoint does for others, which it tells with advance.
func (p *pace) extend(work int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total += work
}

func (p *pace) journalled(rows int) { p.advance(rows) }

func (p *pace) filed(rows int) { p.advance(rows * fileWork) }

func (p *pace) skip(rows int) { p.advance(rows * (1 + fileWork)) }

func (p *pace) advance(work int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = min(p.done+work, p.total) // garbage may not have been foreseen
	p.pass(time.Now())
}

func (p *pace) progress() (done, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done, p.total
}

// sincePressed is which part of what was left when writers began to press, or is
// left now if they do only just, is done.
func (p *pace) sincePressed(press bool) (part float64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !press || p.total == 0:
		p.pressed = -1
		return 1
	case p.pressed < 0:
		p.pressed = p.done
	}
	return float64(p.done-p.pressed) / float64(max(p.total-p.pressed, 1))
}

// headStart is which part of the room that is left for writers they may take before
// the checkpoint has done anything.
const headStart = 1.0 / 4

// due is which part of that room they may have taken after a part of the checkpoint.
func due(part float64) float64 { return headStart + (1-headStart)*part }

// Outrun says whether writers should wait a moment: since they began to press they
// have taken more of the room that was left in memory than the checkpoint under way
// has done of what was left of it. Who lets them all go on to Options.OverlayHard has
// them all stand still there until it ends. beyond is how many bytes more than that
// these writers may come to.
func (db *DB) Outrun(beyond int64) bool {
	// Not beside one that is finished after a start: the log that is carried out again would be held up.
	part := db.pace.sincePressed(db.pressed() && db.writing.Load())
	active, may, most := db.used(beyond)
	full := most <= max(beyond/2, 1) // the checkpoint alone has all that, or nearly: the next write may be as large
	outrun := full || float64(active-may/2) > float64(most-may/2)*due(part)
	if outrun {
		db.lull.end()
	}
	return outrun
}
