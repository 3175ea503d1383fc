package resp

import "github.com/parlorchat/parlor/storage/command"

// A command is judged by the users that this node knows when it comes, and carried out when the node has
// caught up. At one that has just started, or was stale, days may lie between the two: a user who was deleted
// meanwhile would get his write in, and default is open at a node that has no state yet. So there the users are
// doubted, and nothing goes to the group or is confirmed by it before they are known to be the present ones.
// Whose user turns out to be another loses the connection (followUser), and with it what was judged by the old
// one: his commands, and his password.

// settleDoubt is called by a session that has found the users doubted, when the node has caught up since.
func (s *session) settleDoubt() error {
	if err := s.server.endDoubt(); err != nil {
		return err
	}
	if s.expelled.Load() {
		s.end()
		return command.ErrUnconfirmed
	}
	return nil
}

// endDoubt reads the users of a node that has caught up.
func (s *Server) endDoubt() error {
	s.acl.adrift.Store(true) // it may have taken another node's state, and not have been told yet
	s.loadACL(nil)
	if unread := s.acl.unread.Load(); unread != nil {
		return unread
	}
	s.acl.doubted.Store(false)
	return nil
}

// askAboutDoubt has followACL end it at a node whose clients ask the group nothing. It does not wait.
func (s *Server) askAboutDoubt() {
	if !s.acl.doubted.Load() {
		return
	}
	s.store.CatchUp(s.config.RequestTimeout, func(err error) {
		if err == nil {
			nudge(s.acl.caughtUp)
		}
	}, func() {})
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
