package resp

import "github.com/parlorchat/parlor/storage/command"

// A command is judged by the users that this node knows when it comes, and carried out when the node has
// caught up. At one that has just started, or was stale, days may lie between the two: a user who was deleted
// meanwhile would get his write in, and default is open at a node that has no state yet. So there the users are
// doubted, and nothing goes to the group or is confirmed by it before they are known to be the present ones.

// settleDoubt is called by a session that has found the users doubted, when the node has caught up since. If its own
// has turned out to be another, the connection ends, with all that was judged by the old one.
func (s *session) settleDoubt() error {
	a := s.server.acl
	s.server.loadACL(nil)
	if unread := a.unread.Load(); unread != nil {
		return unread
	}
	a.doubted.Store(false)
	if s.expelled.Load() || s.user.Load() != s.judged {
		s.expelled.Store(true)
		s.end()
		return command.ErrUnconfirmed
	}
	return nil
}

// mayPropose says why the session's writes must not go to the group, if there is a reason. It may wait for that.
func (s *session) mayPropose() error {
	if s.server.acl.doubted.Load() {
		if err := s.readIndex(); err != nil {
			return notCaughtUp(err, true)
		}
	}
	if s.leaderless || s.expelled.Load() { // another one may have settled the doubt while this one waited for its turn
		return command.ErrNoLeader
	}
	return nil
}
