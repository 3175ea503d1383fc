package api

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/valyala/fasthttp"
)

// Anybody may open thousands of connections and send most of a long body on each, and anybody may be a
// visitor. So a body is read when its call has passed the gate, and long ones share a budget. Agents are
// apart from it: they are few and known, and who fills it must not keep them from their work.

const (
	// shortBody is up to how many bytes a body is not counted: nearly all are such.
	shortBody = 8 << 10
	// longBodies is how many bytes the others may have together, each counted as its call's limit.
	longBodies = 32 << 20
)

var errNoRoom = errors.New("too many long bodies are coming in")

// bodies counts those that are coming in or being carried out. Any goroutine may call it.
type bodies struct{ budget }

// body is what a client has sent, with a call or as a message of a socket.
type body struct {
	data    []byte
	counted int64 // bytes of the budget
}

// read reads r to its end, or one byte beyond limit. Whatever comes of it, what it has counted must be released.
func (bs *bodies) read(r io.Reader, limit int64, c *call) (b body, err error) {
	if b.data, err = io.ReadAll(io.LimitReader(r, shortBody+1)); err != nil || len(b.data) <= shortBody {
		return b, err
	}
	if c.agent == nil {
		if !bs.take(limit, longBodies) {
			return body{}, errNoRoom
		}
		b.counted = limit
	}
	rest, err := io.ReadAll(io.LimitReader(r, limit-shortBody))
	b.data = append(b.data, rest...)
	return b, err
}

// withBody runs fn with the body of a call that was let in.
func (s *Server) withBody(ctx *fasthttp.RequestCtx, e *endpoint, c *call, fn func(c *call) error) error {
	stream, announced, limit := ctx.RequestBodyStream(), ctx.Request.Header.ContentLength(), e.bodyLimit()
	if stream == nil || announced == 0 {
		return fn(c)
	}
	if int64(announced) > limit {
		return bodyTooLarge(limit)
	}
	b, err := s.bodies.read(stream, limit, c)
	defer s.bodies.release(b.counted)
	switch {
	case err == errNoRoom:
		return retryable(codeUnavailable, "this server has no room for another long body now; try again in a moment, or another server", time.Second)
	case err != nil || len(b.data) < announced:
		return problem(codeInvalidRequest, "the body has not come whole, or is not valid HTTP")
	case int64(len(b.data)) > limit:
		return bodyTooLarge(limit)
	}
	if c.agent != nil { // or who has stolen a session could keep calls open, to be carried out after it is ended
		if err := s.authenticate(ctx, c, e.who); err != nil {
			return err
		}
	}
	c.body = b.data
	return fn(c)
}

func bodyTooLarge(limit int64) *Problem {
	return problem(codeBodyTooLarge, fmt.Sprintf("the body is larger than the %d bytes that this call takes", limit))
}
