package api

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"github.com/valyala/fasthttp"
)

// Anybody may be a visitor, write much, ask for it on thousands of connections and read none of the answers. So these
// come in portions, and long ones share a budget until they are written. Agents are apart from it, as with bodies.

const (
	// shortAnswer is up to how many bytes an answer is not counted. A portion fits, and a short page with its chat: so
	// whoever has filled the budget, chats go on unless a single message is long.
	shortAnswer = 12 << 10
	// longAnswers is how many bytes the others may have together.
	longAnswers = 64 << 20
	// longPage is how many bytes of messages a visitor gets at a time, a thousand ordinary ones, while less than
	// longPages are taken and fewer than longLine wait. To fill the rest takes more than a thousand connections.
	longPage  = 256 << 10
	longPages = longAnswers / 4
	longLine  = 100
)

// answers counts those that are being written. Any goroutine may call it.
type answers struct {
	budget
	// paging is held while a page is read and encoded. Thousands who did so side by side would keep raft's
	// goroutines from the processors, and have their pages in memory before any was counted.
	paging sync.Mutex
	line   atomic.Int64 // who wait for it
}

// count says whether there is room for an answer of so many bytes. If so, release must follow with what it has counted.
func (a *answers) count(bytes int, c *call) (counted int64, ok bool) {
	if c.agent != nil || bytes <= shortAnswer {
		return 0, true
	}
	return int64(bytes), a.take(int64(bytes), longAnswers)
}

// page waits for a call's turn, and says how many bytes of messages it may answer. The turn ends with the
// call, which must not wait for anything else from now on.
func (a *answers) page(c *call) int {
	a.line.Add(1)
	a.paging.Lock()
	c.paging = true
	if a.line.Add(-1) < longLine && a.taken.Load() < longPages {
		return longPage
	}
	return visitorPortion
}

// endTurn is called when a call is over.
func (a *answers) endTurn(c *call) {
	if c.paging {
		a.paging.Unlock()
	}
}

// countAnswer has the answer that a call has made count until it is written, or puts a problem in its place.
func (s *Server) countAnswer(ctx *fasthttp.RequestCtx, c *call) {
	body := ctx.Response.Body()
	counted, ok := s.answers.count(len(body), c)
	if ok && counted == 0 {
		return
	}
	ctx.Response.SwapBody(nil) // or it would go to the server's pool, or stay with the problem
	if ok {
		ctx.Response.SetBodyStream(countedBody{bytes.NewReader(body), sync.OnceFunc(func() { s.answers.release(counted) })}, len(body))
		return
	}
	code := codeUnknownOutcome
	if ctx.IsGet() {
		code = codeUnavailable
	}
	ctx.Response.Header.Del(fasthttp.HeaderETag)
	writeProblem(ctx, retryable(code, "this server has no room for another long answer now; make the same call again in a moment, or at another server", time.Second))
}

// countedBody is closed by the HTTP server when it is written, or never will be.
type countedBody struct {
	*bytes.Reader
	release func()
}

func (b countedBody) Close() error {
	b.release()
	return nil
}
