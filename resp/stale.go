package resp

import (
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// A node that is cut off from the others, or far behind them, hears nothing of what
// their clients do. Who asks it something finds that out by himself. To who only waits
// there, for an element, a message or word that his cache is old, it would look like a quiet day.

// watchGroup is called by the housekeeper, each housePeriod, and tells those who wait in vain.
func (s *Server) watchGroup(now time.Time) {
	led, stale := s.store.Leader() != "", s.store.Stale()
	s.tracking.watchGroup(led && !stale)
	if !stale {
		if led {
			s.askAboutDoubt()
		}
		return
	}
	s.acl.doubted.Store(true)
	s.hub.touched(nil) // they look, and find that they wait in vain
	if now.Sub(s.sentAway) >= s.config.RequestTimeout {
		s.sentAway = now
		s.sendSubscribersAway(led)
	}
}

// sendSubscribersAway ends the connections of those who do not hear what they listen for:
// that is the one thing that every client notices. They come again, to this node or to a better
// one. Messages are not in the log, so a node that the leader still reaches gets them.
func (s *Server) sendSubscribersAway(led bool) {
	unheard := func(kind audience, name string) bool { return !led || s.events.chosen() != 0 && hearsKeys(kind, name) }
	if n := s.pubsub.disconnect(unheard); n > 0 {
		s.log.Warn("subscribers were disconnected: this node reaches no majority, or is far behind", "clients", n)
	}
}

// failIfStale gives the error for a call that waits at a stale node, and null if it may
// wait on. After READONLY this node's own state is what a reader has asked for.
func (b *blockedCall) failIfStale() command.Reply {
	writes := b.e.spec.Is(command.Write)
	if !writes && b.s.localReads || !b.s.server.store.Stale() {
		return command.NullArray()
	}
	return command.Fail(notCaughtUp(command.ErrUnconfirmed, writes))
}
