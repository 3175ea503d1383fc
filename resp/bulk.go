package resp

import (
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// What a connection writes at once is bulk if it is many commands or many bytes. Others pass it before the log
// (command.Request.Bulk).
//
// A request has ten seconds from when the Store takes it. Behind a crowd's bulk and before a slow disk that is
// not enough, and its client is told UNKNOWN. So the Store is given as much as keeps the log busy, and
// the rest waits at a fourth gate, where it is only slow, and the lighter goes first.

const (
	// bulkCommands is how many commands are bulk, as bulkyWrites bytes are.
	bulkCommands = 16
	// bulkWidth is the gate's: so many bytes, or 8192 commands.
	bulkWidth = 4 << 20
	// heaviest is how much of it a turn takes at most: two go side by side, and light ones beside them.
	heaviest = bulkWidth * 3 / 8
	// crowdWeight is how much other writes may come to before they are a crowd's: so many bytes, or 2048 commands.
	crowdWeight = 1 << 20
)

// volume is how much some commands are.
type volume struct{ commands, bytes int }

func (v *volume) add(args [][]byte) {
	v.commands++
	for _, arg := range args {
		v.bytes += len(arg)
	}
}

func volumeOfRequests(reqs []command.Request) (v volume) {
	for i := range reqs {
		for _, args := range reqs[i].Commands {
			v.add(args)
		}
	}
	return v
}

func volumeOf(items []item) (v volume) {
	for i := range items {
		if it := &items[i]; it.tx != nil {
			of := volumeOf(it.tx.queue)
			v.commands, v.bytes = v.commands+of.commands, v.bytes+of.bytes
		} else if it.entry != nil {
			v.add(it.args)
			v.bytes += it.expects // the state machine has to copy them too
		}
	}
	return v
}

// weight is what they take of the gate.
func (v volume) weight() int {
	return min(max(v.bytes, v.commands*(bulkyWrites/bulkCommands)), heaviest)
}

func (v volume) bulk() bool { return v.weight() >= bulkyWrites }

// letOthersPass is for all that a connection proposes at once or for none of it, which so keeps its order.
func letOthersPass(reqs []command.Request) {
	for i := range reqs {
		reqs[i].Bulk = true
	}
}

// crowdScale weighs the writes that the Store has and that are not bulk by themselves. Those of thousands of
// connections are together, and the chat is to pass them. Any goroutine may call it.
type crowdScale struct{ weight atomic.Int64 }

// join is told of requests that are about to go to the Store: all bulk, or none. leave is to be
// called with what it gives when they have their results.
func (c *crowdScale) join(reqs []command.Request) (weight int64) {
	if reqs[0].Bulk {
		return 0
	}
	if weight = int64(volumeOfRequests(reqs).weight()); c.weight.Add(weight) > crowdWeight {
		letOthersPass(reqs)
	}
	return weight
}

func (c *crowdScale) leave(weight int64) { c.weight.Add(-weight) }

// tryBulkTurn says whether so much may go to the Store now. If so, endBulkTurn is to be called.
func (s *session) tryBulkTurn(v volume) bool {
	if !v.bulk() {
		return true
	}
	if s.bulkTurn = s.server.bulk.try(0, v.weight()); s.bulkTurn == nil {
		return false
	}
	s.server.bulk.complete(s.bulkTurn, v.weight())
	return true
}

// awaitBulkTurn is tryBulkTurn for who waits. If the turn does not come, it gives the reply.
func (s *session) awaitBulkTurn(v volume) (refusal *command.Error) {
	if s.leaderless || s.tryBulkTurn(v) {
		return nil
	}
	gate := s.server.bulk
	turn := gate.join(0, v.weight())
	if !s.waitInBulkLine(turn) || s.guard.broken() || s.server.bulkLeaderless() {
		gate.leave(turn)
		return s.missedTurn()
	}
	gate.complete(turn, v.weight())
	s.bulkTurn = turn
	return nil
}

// waitInBulkLine says whether a turn has come. After the time that a request has it waits on only while the bulk of
// others gets done, and the client is still there: one that has given up and asks again would make the line longer each time.
func (s *session) waitInBulkLine(turn *claim) bool {
	srv := s.server
	srv.stats.HeldBack.Add(1)
	defer srv.stats.HeldBack.Add(-1)
	select {
	case <-turn.in:
		return true
	case <-s.guard.ended:
		return false
	case <-srv.requests.context().Done():
	}
	if s.tracker.Load() != nil { // he hears of no change meanwhile, and his cache grows stale
		return false
	}
	hangup, stop := s.guard.watchHangup()
	defer stop()
	for srv.bulkPatience() > 0 {
		select {
		case <-time.After(srv.bulkPatience()):
			continue
		case <-turn.in:
			return true
		case <-hangup:
		case <-s.guard.ended:
		case <-srv.stop:
		}
		break
	}
	return false
}

// bulkPatience is in how much time the line counts as stuck, unless something gets done.
func (s *Server) bulkPatience() time.Duration {
	return time.Duration(s.bulkDone.Load()) + s.config.RequestTimeout - s.stopwatch()
}

// bulkLeaderless says whether turns come because those before have waited for a leader in vain. The next would, as long again.
func (s *Server) bulkLeaderless() bool {
	return s.bulkPatience() < s.config.RequestTimeout/2 && s.store.Leader() == ""
}

// endBulkTurn makes room for others, if the connection has a turn. It is told the results; nil: there are none.
func (s *session) endBulkTurn(results []command.Result) {
	if s.bulkTurn == nil {
		return
	}
	if len(results) > 0 && results[len(results)-1].Err == nil {
		s.server.bulkDone.Store(int64(s.server.stopwatch()))
	}
	s.server.bulk.leave(s.bulkTurn)
	s.bulkTurn = nil
}
