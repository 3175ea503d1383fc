package api

import (
	"errors"

	"github.com/parlorchat/parlor/core"
)

// These are how many bytes of frames wait for a receiver, and are in one answer to him unless that has a single one.
// Anybody may be thousands of visitors and write what they get. Agents are few, and see nearly everything.
const (
	visitorPortion = 8 << 10
	agentPortion   = 1 << 20
)

// receiver is one client that listens: a socket, or a long-poll while it
// waits. Either visitor or agent is set. The fields below feed are guarded by
// feed.mu.
type receiver struct {
	site    string
	visitor string
	agent   string
	admin   bool
	session string        // SHA-256 of the agent's token, in hex
	portion int           // bytes
	notify  chan struct{} // capacity 1: there is something to take

	feed    *feed
	pending frameList
	// Events in (given, missed] may be for him, and are not kept for him: they are fetched when he has taken the others.
	given, missed int64
	over          bool // the stream began anew, or his role changed
	gone          bool // he may not listen any more
}

func newVisitorReceiver(site, visitor string) *receiver {
	return &receiver{site: site, visitor: visitor, portion: visitorPortion, notify: make(chan struct{}, 1)}
}

func newAgentReceiver(site, agent string, admin bool, session string) *receiver {
	return &receiver{site: site, agent: agent, admin: admin, session: session, portion: agentPortion, notify: make(chan struct{}, 1)}
}

// sees says whether the receiver may see an event (docs/events.md).
func (r *receiver) sees(e *core.Event) bool {
	if r.visitor != "" {
		return e.ForVisitor(r.visitor)
	}
	return e.ForAgent(r.agent, r.admin)
}

// behind says whether he has missed events. feed.mu is held.
func (r *receiver) behind() bool { return r.missed > r.given }

// push adds the frame of an event, or notes that he has missed it. feed.mu is held.
func (r *receiver) push(fr *frame) {
	if r.offer(fr) {
		return
	}
	if !r.behind() {
		r.given = fr.event.Seq - 1
	}
	r.missed = fr.event.Seq
	r.ring()
}

// offer adds a frame if there is room, and says so. feed.mu is held.
func (r *receiver) offer(fr *frame) bool {
	if r.over || r.gone || r.behind() || r.pending.bytes+len(fr.body) > r.portion {
		return false
	}
	r.pending.add(fr)
	r.ring()
	return true
}

// giveUp has a receiver begin anew. feed.mu is held.
func (r *receiver) giveUp() {
	r.over, r.pending = true, frameList{}
	r.ring()
}

func (r *receiver) ring() {
	select {
	case r.notify <- struct{}{}:
	default:
	}
}

// delivery is one answer to a receiver.
type delivery struct {
	at     position // everything up to here was delivered with this, or is not for him
	reset  bool     // but for a gap that cannot be filled
	frames []*frame
}

// take gives the next portion, or the problem of who was dismissed. If there is more, notify says so. One
// goroutine may call it.
func (r *receiver) take() (delivery, error) {
	from, to := r.lacks()
	frames, upTo, err := r.feed.between(r, from, to)
	lost := errors.Is(err, errGap)
	if err != nil && !lost {
		return delivery{}, err
	}
	f := r.feed
	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case r.gone:
		return delivery{}, r.dismissal()
	case r.over || lost:
		r.given = r.missed
		return delivery{at: f.at, reset: true}, nil
	case to > from.seq:
		r.given = upTo
	default:
		frames, r.pending = r.pending.frames, frameList{}
	}
	if r.behind() {
		r.ring()
		return delivery{at: position{f.at.epoch, r.given}, frames: frames}, nil
	}
	return delivery{at: f.at, frames: frames}, nil
}

// lacks says which events are to be fetched for him now: those in (from, to]. While others wait, none are.
func (r *receiver) lacks() (from position, to int64) {
	r.feed.mu.Lock()
	defer r.feed.mu.Unlock()
	from = position{r.feed.at.epoch, r.given}
	if len(r.pending.frames) > 0 {
		return from, r.given
	}
	return from, r.missed
}
