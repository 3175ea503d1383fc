package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// heirTimeout is how long a member may take to answer that it is going to lead.
const heirTimeout = time.Second

// RequestVote is part of raft.Transport. A member in quarantine asks nobody
// for a vote: whoever leads must have the group's state.
func (t *Transport) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := t.member.Serves(); err != nil {
		return err
	}
	if err := t.member.Meet(id); err != nil {
		return err
	}
	return anew(func() error { return t.Wire.RequestVote(id, target, args, resp) })
}

// RequestPreVote is part of raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := t.member.Serves(); err != nil {
		return err
	}
	if err := t.member.Meet(id); err != nil {
		return err
	}
	return anew(func() error { return t.Wire.RequestPreVote(id, target, args, resp) })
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
