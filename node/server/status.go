package server

import (
	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/resp"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// respStatus is what INFO and ROLE show of the member.
func (s *server) respStatus() resp.Status {
	st := s.member.Local()
	out := resp.Status{
		NodeID: st.NodeID, Role: st.Role, Leader: st.Leader, Term: st.Term, Commit: st.Commit,
		Applied: st.Applied, StateHash: st.StateHash, Members: len(st.Members), Voters: st.Voters, DiskBytes: st.DataBytes,
		Expired: s.member.ExpiredKeys(),
	}
	if s.member.LongEntry() == nil {
		_ = s.member.View(func(tx *keyspace.Tx) error {
			epoch, err := core.Epoch(tx)
			s.epoch.Store(epoch)
			return err
		})
	}
	out.Epoch, _ = s.epoch.Load().(string)
	return out
}

// heldUp says, for INFO and /readyz, which entry keeps this member's readers waiting; "": none does.
func (s *server) heldUp() string {
	if e := s.member.LongEntry(); e != nil {
		return "this node " + e.String()
	}
	return ""
}
