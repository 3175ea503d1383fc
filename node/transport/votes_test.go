package transport

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// mute is a network in which nobody answers who is asked to lead.
type mute struct {
	Wire
	ended <-chan struct{}
}

func (w mute) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	<-w.ended
	return errors.New("no answer")
}

// raft takes no writes until then.
func TestAMemberThatIsAskedToLeadAnswersSoonOrNotAtAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := make(chan struct{})
		trans, began := New(Member{}, mute{ended: ended}), time.Now()
		err := trans.TimeoutNow("f", "f@host:1", new(raft.TimeoutNowRequest), new(raft.TimeoutNowResponse))
		if took := time.Since(began); err == nil || took > heirTimeout {
			t.Errorf("after %v: %v", took, err)
		}
		close(ended)
	})
}

// willing is a member that may stand for election, and knows the others.
func willing() Member {
	return Member{
		Serves: func() error { return nil }, Meet: func(raft.ServerID) error { return nil },
		Following: func([]*raft.Log) []*raft.Log { return nil },
	}
}
