package transport

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// heirTimeout is how long a member may take to answer that it is going to lead.
const heirTimeout = time.Second

var errNoVoter = errors.New("this member has no vote")

// RequestVote is part of raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return t.canvass(id, args.RPCHeader, func() error { return t.Wire.RequestVote(id, target, args, resp) })
}

// RequestPreVote is part of raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.canvass(id, args.RPCHeader, func() error { return t.Wire.RequestPreVote(id, target, args, resp) })
}

// canvass sends a request for a vote. A member that may not stand asks nobody,
// nor does one that has lost its vote since it was told to.
func (t *Transport) canvass(id raft.ServerID, self raft.RPCHeader, send func() error) error {
	if voters := t.voters(); voters != nil && !slices.Contains(voters, raft.ServerID(self.ID)) {
		return errNoVoter
	}
	if err := t.member.MayStand(); err != nil {
		return err
	}
	if err := t.member.Meet(id); err != nil {
		return err
	}
	return anew(send)
}

// A vote depends on the candidate's term and log. raft 1.7.3 refuses it for two more reasons, and
// each can leave a majority that is well without a leader for ever:
//
//   - The candidate has no vote, for all that this member knows. But a member that was away does not know who has
//     joined, and only a leader would tell it (section 4.1 of Ongaro's dissertation). Who was removed gets no connection.
//   - This member has a leader. A follower forgets him when its own time is up; a candidate that
//     has heard of one never does.

// introduce makes a request for a vote such that raft has neither reason, unless there is a leader indeed.
// The vote is filed under the Addr of a RequestVoteRequest, which stays.
func (t *Transport) introduce(request any) {
	switch args := request.(type) {
	case *raft.RequestPreVoteRequest:
		args.ID = t.asVoter(args.ID)
		if gone := t.silentLeader(); gone != "" {
			args.Addr = []byte(gone)
		}
	case *raft.RequestVoteRequest:
		args.ID = t.asVoter(args.ID)
		args.LeadershipTransfer = args.LeadershipTransfer || t.silentLeader() != ""
	}
}

// asVoter gives a candidate's id, or any voter's if it is not known for one.
func (t *Transport) asVoter(id []byte) []byte {
	if voters := t.voters(); voters != nil && !slices.Contains(voters, raft.ServerID(id)) {
		return []byte(voters[0])
	}
	return id
}

// voters are those that this member knows of; nil before Begin.
func (t *Transport) voters() []raft.ServerID {
	if r := t.standpoint(); r != nil {
		return votersOf(r.GetConfiguration().Configuration())
	}
	return nil
}

func votersOf(c raft.Configuration) (ids []raft.ServerID) {
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// silentLeader is the other member that raft takes for the leader, if none was heard for Member.Absence.
func (t *Transport) silentLeader() raft.ServerAddress {
	r := t.standpoint()
	if r == nil || t.Silence() < t.member.Absence {
		return ""
	}
	if addr, _ := r.LeaderWithID(); r.State() != raft.Leader {
		return addr
	}
	return ""
}

// TimeoutNow is part of raft.Transport. Until it returns the group takes no writes,
// so a member that has died just now is not waited for as long as others are.
func (t *Transport) TimeoutNow(id raft.ServerID, target raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	type outcome struct {
		resp raft.TimeoutNowResponse
		err  error
	}
	answered := make(chan outcome, 1)
	go func() {
		var o outcome
		o.err = t.Wire.TimeoutNow(id, target, args, &o.resp)
		answered <- o
	}()
	select {
	case o := <-answered:
		*resp = o.resp
		return o.err
	case <-time.After(heirTimeout):
		return errors.New("it does not answer")
	}
}

// stand passes the request to begin an election on to a follower only. A leader would depose himself when he
// is asked a second time. A candidate would begin none, but stay one while he takes a leader's entries, and
// count a majority by the members of before.
func (r *receiver) stand(rpc raft.RPC) {
	if s := r.standpoint(); s != nil && s.State() != raft.Follower {
		rpc.Respond(new(raft.TimeoutNowResponse), nil)
		return
	}
	r.pass(rpc)
}

// StepDown makes a leader a candidate, for one who may not stand (Member.MayStand). Silence begins anew.
func (t *Transport) StepDown() {
	if t.standpoint().State() == raft.Leader {
		t.hear()
		ask := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
		t.pass(raft.RPC{Command: ask, RespChan: make(chan raft.RPCResponse, 1)})
	}
}
