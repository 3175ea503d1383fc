package transport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/link"
)

// wrapped is an error as raft's codec gives it.
type wrapped struct{ cause error }

func (w wrapped) Error() string { return fmt.Sprintf("decode error: %v", w.cause) }
func (w wrapped) Cause() error  { return w.cause }

// restarted is a member to whose former process some connections are kept.
type restarted struct {
	Wire
	kept  int
	error error // of a request over one of these
	asked int
}

func (r *restarted) RequestVote(_ raft.ServerID, _ raft.ServerAddress, _ *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if r.asked++; r.asked <= r.kept {
		return r.error
	}
	resp.Granted = true
	return nil
}

func TestAVoteIsNotLostWithTheConnectionsToAFormerProcess(t *testing.T) {
	for _, err := range []error{io.EOF, wrapped{&net.OpError{Op: "read", Err: syscall.ECONNRESET}}, syscall.EPIPE, wrapped{link.ErrLost}} {
		r := &restarted{kept: keptConnections, error: err}
		trans := New(willing(), r)
		var resp raft.RequestVoteResponse
		if err := trans.RequestVote("f", "f@host:1", &raft.RequestVoteRequest{}, &resp); err != nil || !resp.Granted {
			t.Errorf("after %v: granted %v, %v", r.error, resp.Granted, err)
		}
	}
	refused := &restarted{kept: 9, error: errors.New("connection refused")}
	trans := New(willing(), refused)
	if err := trans.RequestVote("f", "f@host:1", &raft.RequestVoteRequest{}, new(raft.RequestVoteResponse)); err == nil || refused.asked != 1 {
		t.Errorf("who is not there was asked %d times: %v", refused.asked, err)
	}
}
