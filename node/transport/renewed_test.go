package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parlorchat/parlor/node/link"
	"github.com/parlorchat/parlor/node/pki"
)

func newGuard() *link.Guard { return &link.Guard{Ring: pki.NewKeyring(nil), Longest: time.Hour} }

// wiredTo gives connections for raft's requests, whose other ends go to the channel.
func wiredTo(t *testing.T, ends chan<- net.Conn, g *link.Guard) *renewed {
	t.Helper()
	dial := func(context.Context) (net.Conn, link.Lifespan, error) {
		ours, theirs := net.Pipe()
		ends <- theirs
		return ours, g.Lifespan("there"), nil
	}
	r, err := newRenewed(t.Context(), dial)
	must(t, err)
	return r
}

// An entry of 16 MB is sent again from its beginning when it did not get through
// in time: a group on a slow line would never get past it.
func TestALargeRequestHasTheTimeThatALineTakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ends := make(chan net.Conn, 1)
		r := wiredTo(t, ends, newGuard())
		defer r.Close()
		line := <-ends
		defer line.Close()
		const pieces = 8
		go func() {
			piece := make([]byte, pieceBytes)
			for range pieces {
				time.Sleep(requestTimeout / 2)
				_, _ = io.ReadFull(line, piece)
			}
			time.Sleep(requestTimeout / 2)
			_, _ = line.Write([]byte("."))
		}()
		must(t, r.SetDeadline(time.Now().Add(requestTimeout)))
		if n, err := r.Write(make([]byte, pieces*pieceBytes)); err != nil {
			t.Fatalf("a line that carries on was given up after %d bytes: %v", n, err)
		}
		if _, err := r.Read(make([]byte, 1)); err != nil {
			t.Fatalf("no time was left for the answer: %v", err)
		}
		// Nobody reads any more.
		if _, err := r.Write(make([]byte, pieces*pieceBytes)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("a line that has stopped is not given up: %v", err)
		}
	})
}

// raft keeps several connections to a member. What has cut off one, has cut off all
// that were there.
func TestConnectionsOlderThanOneThatWasGivenUpAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ends := make(chan net.Conn, 4)
		g := newGuard()
		first, second := wiredTo(t, ends, g), wiredTo(t, ends, g)
		defer first.Close()
		defer second.Close()
		time.Sleep(time.Second)
		must(t, first.SetDeadline(time.Now().Add(requestTimeout)))
		if _, err := first.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("silence is no error: %v", err)
		}
		time.Sleep(time.Second)
		for range 2 { // the new one is good for the next request, too
			must(t, second.SetDeadline(time.Now().Add(requestTimeout)))
			if len(ends) != 3 {
				t.Fatalf("%d connections were made, not 3", len(ends))
			}
		}
		for range 3 {
			(<-ends).Close()
		}
	})
}

// A firewall has forgotten the connections, and a heartbeat has found that out. An append does not wait for an answer that
// cannot come; a snapshot that is half sent does, since the network may be back in a moment.
func TestALossBreaksOffTheRequestsThatHaveNotLasted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ends := make(chan net.Conn, 2)
		g := newGuard()
		answer := func(r *renewed) <-chan error {
			must(t, r.SetDeadline(time.Now().Add(requestTimeout)))
			ended := make(chan error, 1)
			go func() {
				defer r.Close()
				_, err := r.Read(make([]byte, 1))
				ended <- err
			}()
			return ended
		}
		long := answer(wiredTo(t, ends, g))
		time.Sleep(longRequest + time.Second)
		short := answer(wiredTo(t, ends, g))
		g.Lifespan("elsewhere").Lose()
		if synctest.Wait(); len(short) > 0 {
			t.Fatalf("the loss of another member's connections ends a request: %v", <-short)
		}
		g.Lifespan("there").Lose()
		if err := <-short; !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("the short request ends with %v", err)
		}
		_, _ = (<-ends).Write([]byte("."))
		must(t, <-long)
	})
}

// The member's machine is gone. A request fails with the first try to reach it, and not with what would have it sent anew.
func TestALostConnectionThatCannotBeReplacedIsNotUsed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, gone := newGuard(), errors.New("no route")
		r := wiredTo(t, make(chan net.Conn, 1), g)
		defer r.Close()
		r.dial = func(context.Context) (net.Conn, link.Lifespan, error) { return nil, link.Lifespan{}, gone }
		g.Lifespan("there").Lose()
		_ = r.SetDeadline(time.Now().Add(requestTimeout)) // raft does not look at it
		if _, err := r.Write([]byte(".")); !errors.Is(err, gone) {
			t.Errorf("the request fails with %v", err)
		}
	})
}
