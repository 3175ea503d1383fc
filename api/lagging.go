package api

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Calls read this node's state, which may be older than what their clients have seen. These are the ways to catch up.

func errBehind() *Problem {
	return retryable(codeUnavailable, "this node has not yet seen what you have seen on another one; use that one", time.Second)
}

// mayBeFarBehind says whether this node has only just started, or is stale.
func (s *Server) mayBeFarBehind() bool {
	return s.cfg.Ready != nil && s.cfg.Ready() != nil || s.cfg.Stale != nil && s.cfg.Stale()
}

// catchUpToWrite waits for this node to be current, for as long as a write would.
func (s *Server) catchUpToWrite(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, proposeWait)
	defer cancel()
	err := s.node.ReadIndex(ctx)
	if errors.Is(err, command.ErrUnconfirmed) { // said of a read
		return command.ErrNoLeader
	}
	return err
}

// waitForIndex waits until this node has applied what the client has seen on
// another one.
func (s *Server) waitForIndex(ctx *fasthttp.RequestCtx) error {
	header := ctx.Request.Header.Peek(headerIndex)
	if len(header) == 0 {
		return nil
	}
	index, err := strconv.ParseUint(string(header), 10, 64)
	if err != nil {
		return invalid("header."+headerIndex, "must be the number that an answer carried")
	}
	if index <= s.node.Applied() {
		return nil
	}
	wait, cancel := context.WithTimeout(s.base, catchUpWait)
	defer cancel()
	if err := s.node.WaitApplied(wait, index); err != nil {
		return errBehind()
	}
	return nil
}

// waitForPosition catches up if the client shows a position that this node has not reached: no event
// will tell him what the state that he loads lacks of it. A position that a restore has undone is no error.
func (s *Server) waitForPosition(ctx *fasthttp.RequestCtx, c *call) error {
	shown, err := since(ctx)
	if shown == nil {
		return err
	}
	reached, err := s.read(func(tx *keyspace.Tx) (bool, error) {
		at, err := readPosition(tx, c.site())
		return at.reaches(*shown), err
	})
	if reached || err != nil {
		return err
	}
	wait, cancel := context.WithTimeout(s.base, catchUpWait)
	defer cancel()
	if err := s.node.ReadIndex(wait); err != nil {
		return errBehind()
	}
	return nil
}

// look reads something that the caller says is there. If this node does not
// have it, the node may lag behind: it catches up once and looks again. So
// that asking for what is nowhere does not keep the group busy, there is a
// limit to that.
func (s *Server) look(ctx context.Context, read func(tx *keyspace.Tx) (found bool, err error)) (bool, error) {
	found, err := s.read(read)
	if err != nil || found {
		return found, err
	}
	if _, ok := s.catchUps.allow("", s.now()); !ok {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpWait)
	defer cancel()
	if err := s.node.ReadIndex(ctx); err != nil {
		if errors.Is(err, command.ErrNoLeader) {
			err = retryable(codeNoLeader, "no leader, or this node is behind: it cannot find out now whether this exists; try again", time.Second)
		}
		return false, err
	}
	return s.read(read)
}

func (s *Server) read(read func(tx *keyspace.Tx) (found bool, err error)) (found bool, err error) {
	err = s.node.View(func(tx *keyspace.Tx) (err error) {
		found, err = read(tx)
		return err
	})
	return found, err
}
