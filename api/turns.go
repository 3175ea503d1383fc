package api

import (
	"context"
	"sync"
	"time"
)

// turns lets the calls of one visitor that read his scene go one after the other, on this node. Else hundreds could
// be judged by what he was before any of them: by the rules, and by limitVolume.
type turns struct {
	mu    sync.Mutex
	lines map[string]*line // by visitor, while a call has or wants his turn
}

type line struct {
	visitor string
	turn    chan struct{} // full while it is taken
	calls   int
}

// take waits for a visitor's turn, as long as a write would. The call has it until end.
func (t *turns) take(ctx context.Context, c *call, visitor string) error {
	l := t.join(visitor)
	ctx, cancel := context.WithTimeout(ctx, proposeWait)
	defer cancel()
	select {
	case l.turn <- struct{}{}:
		c.line = l
		return nil
	case <-ctx.Done():
		t.leave(l)
		return retryable(codeUnavailable, "other calls of this visitor are still under way; nothing was changed, try again", time.Second)
	}
}

// end gives a call's turn on, if it has one.
func (t *turns) end(c *call) {
	if c.line != nil {
		<-c.line.turn
		t.leave(c.line)
	}
}

func (t *turns) join(visitor string) *line {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lines[visitor]
	if l == nil {
		l = &line{visitor: visitor, turn: make(chan struct{}, 1)}
		t.lines[visitor] = l
	}
	l.calls++
	return l
}

func (t *turns) leave(l *line) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l.calls--; l.calls == 0 {
		delete(t.lines, l.visitor)
	}
}
