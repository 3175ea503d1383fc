package link

import (
	"context"
	"errors"
	"time"
)

// Connections between members live for days. So that they do not outlive the
// certificates they were made with, each is replaced once in a while and
// whenever this member's credentials change; always between two requests, so
// that nobody notices.

// ErrOld ends the use of a connection whose lifespan is over. Nothing is wrong.
var ErrOld = errors.New("the connection has to be made anew")

// Lifespan tells when a connection has to make place for a new one: when
// either end may have got another certificate since, or it is Lost.
type Lifespan struct {
	until    time.Time       // at the latest
	replaced <-chan struct{} // closed when this member has other credentials
	line     line
}

// Lifespan is that of a connection that is made now, to an address.
func (g *Guard) Lifespan(addr string) Lifespan {
	_, replaced := g.Ring.Now()
	return Lifespan{replaced: replaced, until: time.Now().Add(g.Longest), line: g.lines.to(addr)}
}

// Over says whether it has ended.
func (l Lifespan) Over() bool {
	select {
	case <-l.replaced:
		return true
	default:
		return l.Lost() || !time.Now().Before(l.until)
	}
}

// WhenOver cancels ctx when the lifespan ends otherwise than by a loss, unless stop was called before.
func (l Lifespan) WhenOver(ctx context.Context, cancel context.CancelCauseFunc) (stop func()) {
	ended := make(chan struct{})
	left := time.NewTimer(time.Until(l.until))
	go func() {
		defer left.Stop()
		select {
		case <-l.replaced:
			cancel(ErrOld)
		case <-left.C:
			cancel(ErrOld)
		case <-ctx.Done():
		case <-ended:
		}
	}()
	return func() { close(ended) }
}
