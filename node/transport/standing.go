package transport

import (
	"sync"

	"github.com/hashicorp/raft"
)

// standing is what a leader knows of its own standing: which requests of its
// term each member has taken, and when they were sent. A member that takes one
// has voted for no later leader before it came.
//
// raft.VerifyLeader is not enough for a read. raft 1.7.3 counts every answer
// that comes after the question, also that to a heartbeat which was on its way
// before; on a slow line the member may have voted for another leader, and the
// two of them written much, since it gave that answer. And it counts answers
// of members that have no vote. Nor is it used to have heartbeats sent: raft's loop
// does that, which waits for the log's disk most of the time that anybody writes.
type standing struct {
	mu    sync.Mutex
	clock uint64 // counts requests and questions
	taken map[raft.ServerID]takenRequest
	news  chan struct{} // closed when another one is taken; nil: nobody waits
}

// takenRequest is the last request that a member has taken from this leader.
type takenRequest struct{ term, sent uint64 }

// Now comes after all requests that were sent before.
func (s *standing) Now() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock++
	return s.clock
}

// take notes that a member has taken a request of a term, sent at a time of
// now.
func (s *standing) take(id raft.ServerID, term, sent uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.taken == nil {
		s.taken = map[raft.ServerID]takenRequest{}
	}
	if t := s.taken[id]; t.term == term && t.sent >= sent {
		return
	}
	s.taken[id] = takenRequest{term, sent}
	if s.news != nil {
		close(s.news)
		s.news = nil
	}
}

// heard says whether a member has taken a request of a term that was sent after a
// time of now.
func (s *standing) heard(id raft.ServerID, term, since uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.taken[id]
	return t.term == term && t.sent > since
}

// Holds says whether most voters, self being one, have taken a request of a
// term that was sent after a time of now. If not, news is closed when to ask
// again.
func (s *standing) Holds(self string, servers []raft.Server, term, since uint64) (yes bool, news <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	voters, agree := 0, 0
	for _, m := range servers {
		if m.Suffrage != raft.Voter {
			continue
		}
		voters++
		if t := s.taken[m.ID]; string(m.ID) == self || t.term == term && t.sent > since {
			agree++
		}
	}
	if agree > voters/2 {
		return true, nil
	}
	if s.news == nil {
		s.news = make(chan struct{})
	}
	return false, s.news
}

// Sound has each follower sent a heartbeat after the call, if this member leads in a term. Who
// is away is being looked for already. The answers show in Standing.
func (t *Transport) Sound(term uint64) {
	peers := t.led()
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, f := range peers {
		switch {
		case f.base.Term != term || f.away:
		case f.sounding:
			f.soundAgain = true
		default:
			f.sounding = true
			t.beside(func() { t.sound(id, f) })
		}
	}
}

// sound sends heartbeats, one at a time, for as long as they are wanted. What goes wrong
// with one raft finds out by its own.
func (t *Transport) sound(id raft.ServerID, f *follower) {
	for again := true; again; {
		t.mu.Lock()
		args, target := f.base, f.target
		f.soundAgain = false
		t.mu.Unlock()
		taken, _ := t.ask(id, target, &args, new(raft.AppendEntriesResponse))
		leads := taken && t.sendsTo(id, args.Term) // else it would keep the follower from an election
		t.mu.Lock()
		again = leads && f.soundAgain
		f.sounding = again
		t.mu.Unlock()
	}
}
