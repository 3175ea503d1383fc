package api_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/api"
	"github.com/parlorchat/parlor/storage/command"
)

// lonelyNode has no leader: it waits for one as long as it may.
type lonelyNode struct {
	*fakeNode
	asked chan waiting
}

// waiting is how long that is.
type waiting struct {
	until time.Time
	left  time.Duration
}

func (n *lonelyNode) KeepsUp(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	n.asked <- waiting{deadline, time.Until(deadline)}
	<-ctx.Done()
	return command.ErrNoLeader
}

// TestReadyzDoesNotWaitForALeader: load balancers ask often and give up after a second. But a follower
// who is 150 ms from the others has the time that he needs.
func TestReadyzDoesNotWaitForALeader(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	lonely := &lonelyNode{fakeNode: w.group.members[0], asked: make(chan waiting, 2)}
	w.serve(lonely)
	began := time.Now()
	w.stranger().at(1).do("GET", "/readyz", nil).fails(503, "unavailable")
	if asked := <-lonely.asked; asked.left >= time.Second || asked.until.Sub(began) < 4*150*time.Millisecond {
		t.Errorf("/readyz waits up to %v", asked.left)
	}

	// What the node knows by itself needs no waiting at all.
	w.serve(lonely, func(c *api.Config) { c.Ready = func() error { return errors.New("no leader is known") } })
	p := w.stranger().at(2).do("GET", "/readyz", nil).fails(503, "unavailable")
	if !strings.Contains(p.Detail, "no leader is known") || len(lonely.asked) > 0 {
		t.Errorf("%q, after asking the group %d times", p.Detail, len(lonely.asked))
	}
}
