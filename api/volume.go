package api

import (
	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// An event of a visitor shows all of him, and he chooses how much that is. So a call of 20 bytes may store 600 KB on each
// node, and send them to each console and webhook. What calls store beyond the ordinary is therefore held to a rate, by
// address: visitors cost nothing to make.

// ordinaryBytes is how much a call may store without being counted: a message, or a visitor with dozens of variables.
const ordinaryBytes = 4 << 10

// shows notes that what the call writes may tell the visitor anew.
func (c *call) shows(v core.Visitor) {
	v.Explain = nil // as in events
	c.shown = &v
}

// limitVolume holds a visitor's write to the rate of his address. Its body and the visitor count once, though some are
// stored several times.
func (s *Server) limitVolume(c *call) error {
	size := len(c.body)
	if c.shown != nil {
		size += len(encode(c.shown))
		c.shown = nil // a socket's later messages are of this call too
	}
	if c.agent != nil || size <= ordinaryBytes {
		return nil
	}
	if wait, ok := s.limits.volume.allowN(c.origin(), size-ordinaryBytes, s.now()); !ok {
		return retryable(codeTooManyRequests, "too many long messages, or changes of visitors with long variables, from this address; wait as long as Retry-After says", wait)
	}
	return nil
}

// limitReturn is limitVolume for who begins to listen: if he had left, it is told that he is back.
func (s *Server) limitReturn(c *call) error {
	if c.visitor == nil {
		return nil
	}
	err := s.node.View(func(tx *keyspace.Tx) error {
		v, _, err := core.GetVisitor(tx, c.visitor.Visitor)
		if v.Status == core.VisitorLeft {
			c.shows(v)
		}
		return err
	})
	if err != nil {
		return err
	}
	return s.limitVolume(c)
}
