package transport

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// raft 1.7.3 waits before it tries a follower again which it could not reach:
// 10 ms at first, and twice as long each time, up to 10 s. Heartbeats, which go on
// beside, do not shorten that. So a member that was away for some seconds came
// back and heard nothing of the log for as long again, and its clients waited.
//
// Here raft is told that it could not reach a follower when that one can be
// reached again: then it has failed once, however long that took.

// awayLook is how long after one look for a follower that is away comes the
// next one.
const awayLook = 50 * time.Millisecond

// onceBack gives the error of a request to a follower when the
// follower answers again, or when nothing is left to be sent to it: this member
// has ceased to lead in the term, or the other one to be a member.
func (t *Transport) onceBack(id raft.ServerID, target raft.ServerAddress, f *follower, err error) error {
	t.setAway(f, true)
	defer t.setAway(f, false)
	term, since := f.base.Term, t.Standing.Now()
	away := func() bool { return t.sendsTo(id, term) && !t.Standing.heard(id, term, since) }
	answered := make(chan struct{})
	t.beside(func() { // a look may take long: a heartbeat of raft's that gets through is as good
		defer close(answered)
		heartbeat := f.base
		for away() {
			if _, failed := t.ask(id, target, &heartbeat, new(raft.AppendEntriesResponse)); failed == nil || t.hasEnded() {
				return
			}
			time.Sleep(awayLook)
		}
	})
	for away() {
		select {
		case <-answered:
			return err
		case <-time.After(awayLook):
		case <-t.ended:
			return err
		}
	}
	return err
}

func (t *Transport) setAway(f *follower, away bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f.away = away
}

// sendsTo says whether this member leads in a term, and the other one is in its
// group.
func (t *Transport) sendsTo(id raft.ServerID, term uint64) bool {
	r := t.standpoint()
	return r != nil && !t.isDeposed(term) &&
		slices.ContainsFunc(r.GetConfiguration().Configuration().Servers, func(s raft.Server) bool { return s.ID == id })
}
