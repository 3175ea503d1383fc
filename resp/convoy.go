package resp

import (
	"slices"

	"github.com/parlorchat/parlor/storage/command"
)

// convoy is the writes of several connections on their way through the Store, in one
// call. The connections belong to it from join until they are answered.
type convoy struct {
	server  *Server
	members []member
	proposal
	weight    int64                  // in the crowd
	answered  chan<- struct{}        // is told when all have their replies; nil: nobody waits
	onResults func([]command.Result) // arrived, made once
}

// member is a connection, and how many of the requests are its.
type member struct {
	*session
	requests int
}

func (s *Server) newConvoy() *convoy {
	c, _ := s.convoys.Get().(*convoy)
	if c == nil {
		c = &convoy{server: s}
		c.onResults = c.arrived
	}
	return c
}

// join takes the writes that a connection has collected.
func (c *convoy) join(s *session) {
	c.members = append(c.members, member{s, c.add(s.run.items)})
}

// bulk says whether the writes of its members are, until it is sent.
func (c *convoy) bulk() bool { return c.requests[0].Bulk }

// send gives the convoy away. It says false if the Store cannot take it at once:
// then the goroutine of each connection proposes its own. What gives it up is kept by
// the first: only Close does that, to all.
func (c *convoy) send() (taken bool) {
	srv, first := c.server, c.members[0]
	began := srv.stopwatch()
	for _, m := range c.members {
		m.run.began = began
	}
	c.weight = srv.crowd.join(c.requests)
	if first.begin(func() func() {
		return srv.store.Submit(c.requests, srv.config.RequestTimeout, c.onResults, srv.endTold)
	}) {
		if srv.ctx.Err() != nil { // Close has given up all that was under way before
			first.giveUp()
		}
		return true
	}
	srv.crowd.leave(c.weight)
	for _, m := range c.members {
		m.endBulkTurn(nil)
		m.leave()
		m.handOver()
	}
	c.end()
	return false
}

// answeredTogether is how many connections have their replies sent at a time.
const answeredTogether = 64

// arrived is called with the results of all.
func (c *convoy) arrived(results []command.Result) {
	srv := c.server
	c.members[0].halfDone()
	srv.crowd.leave(c.weight)
	if srv.settled(results) {
		c.answer(results)
		return
	}
	go func() {
		srv.settle(results)
		c.answer(results)
		srv.endTold()
	}()
}

// answer gives each its replies. Those of the last ones go when the server's turn is ended.
func (c *convoy) answer(results []command.Result) {
	for some := range slices.Chunk(c.members, answeredTogether) {
		for _, m := range some {
			m.carriedOut(results[:m.requests])
			results = results[m.requests:]
		}
		if len(results) > 0 || c.answered != nil { // the last may go with those of the next convoy
			c.server.endTold()
		}
	}
	if c.answered != nil {
		c.answered <- struct{}{}
	}
	c.end()
}

// end leaves its memory to another one.
func (c *convoy) end() {
	clear(c.members)
	c.members, c.answered = c.members[:0], nil
	c.proposal.reset()
	c.server.convoys.Put(c)
}
