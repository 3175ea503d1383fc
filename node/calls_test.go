package node

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"time"
)

// A connection to another member is dead, and nothing says so: a network was cut, or
// a router has forgotten it. Who asks has no answer in time; the next one has.
func TestADeadConnectionIsReplaced(t *testing.T) {
	g := form(t, 2, nil)
	asks, other := g.members[0], g.members[1].NodeID()
	for name, takes := range map[string]bool{"what is sent is lost": true, "nothing can be sent": false} {
		t.Run(name, func(t *testing.T) {
			ours, theirs := net.Pipe()
			defer theirs.Close()
			if takes {
				go func() { _, _ = io.Copy(io.Discard, theirs) }()
			}
			dead := newCallConn(ours, asks.guard.Lifespan(name), 20*time.Millisecond)
			go dead.read()
			asks.calls.mu.Lock()
			asks.calls.conns[other+"@"+asks.book.Find(other)] = dead
			asks.calls.mu.Unlock()
			call := func(patience time.Duration) error {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				answered := make(chan error, 1)
				go func() { answered <- asks.calls.call(ctx, other, callState, nil, &struct{}{}) }()
				select {
				case err := <-answered:
					return err
				case <-time.After(time.Minute):
					return errors.New("who asks does not give up in time")
				}
			}
			if !takes {
				go func() { _ = call(time.Hour) }() // holds up who comes after
			}
			if err := call(50 * time.Millisecond); err == nil {
				t.Log("somebody else has found out before")
			}
			if err := call(30 * time.Second); err != nil {
				t.Error(err)
			}
		})
	}
}
