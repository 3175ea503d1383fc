package resp

import (
	"bytes"

	"github.com/parlorchat/parlor/resp/eventloop"
	"github.com/parlorchat/parlor/storage/command"
)

// What need not wait is served without the goroutine of the connection: what
// concerns only the connection, and reads when this node may answer at once and
// they turn out to be short, by the event loop, in the order in which connections
// send it; otherwise reads and writes in two halves, of which the second is done by
// whoever knows that the node has caught up, or the results. All else is handed to
// the goroutine, which begins where the loop has left off.

// loopBatches is how many batches of a connection are served at a time before
// it is handed to its goroutine, so that one client does not keep the others of
// its loop waiting.
const loopBatches = 8

// ready serves the connection, which rested, when there is input. It must not
// wait. loop is that which calls; -1: none does.
func (s *session) ready(loop int) {
	s.lane, s.turn = nil, nil
	if loop >= 0 {
		s.lane = &s.server.lanes[loop]
		s.turn = &s.lane.turn
	}
	s.hurry()
}

// hurry serves the connection without waiting.
func (s *session) hurry() {
	s.guard.hurried = true
	for range loopBatches {
		switch s.step() {
		case stepDone:
			return
		case stepHand:
			s.handOver()
			return
		}
	}
	s.handOver()
}

// handOver has the goroutine of the connection go on.
func (s *session) handOver() {
	if s.lane != nil {
		s.lane.send() // writes that came before it go before it
		s.lane.breakStep()
	}
	s.guard.hurried, s.lane, s.turn = false, nil, nil
	s.guard.hand()
}

// step is what comes of serving a connection some.
type step uint8

const (
	stepMore step = iota
	stepDone      // it rests again, or a second half is to come: it is no longer the caller's
	stepHand      // its goroutine is needed
)

// briefArgs is how many arguments a brief command has at most.
const briefArgs = 64

// step serves one batch, if there is one.
func (s *session) step() (next step) {
	defer func() {
		if p := recover(); p != nil {
			s.contain(p)
			next = stepHand
		}
	}()
	g := s.guard
	if s.broken || g.ending.Load() || g.out.busy() {
		return stepHand
	}
	g.parseBuffered()
	if len(g.batch) == 0 && g.failure == nil {
		return s.stepInput()
	}
	if g.failure != nil || len(g.batch) > shortBatch {
		return stepHand
	}
	if !s.mayHurry(g.batch) {
		return stepHand
	}
	s.run.current = false
	if !s.collect(g.take()) {
		return stepHand
	}
	if s.run.write {
		return s.startWrites()
	}
	if s.lane != nil {
		s.lane.breakStep()
	}
	return s.startReads()
}

// stepInput reads what has come, or lets the connection rest.
func (s *session) stepInput() step {
	g := s.guard
	if g.socket.Pending() {
		switch err := g.fill(false); err {
		case nil, eventloop.ErrAgain:
			return stepMore
		default:
			return stepHand
		}
	}
	switch {
	case g.midway(): // which must not take for ever
		return stepHand
	case g.socket.Rest():
		return stepDone
	}
	return stepMore
}

// mayHurry says whether a batch can be collected without waiting: it has either what is brief or commands of the
// Store, of which nothing need be known before they are done. Whether an EXEC would wait is seen by collect.
func (s *session) mayHurry(batch [][][]byte) bool {
	srv := s.server
	if !s.authenticated() || s.tx.open || s.replies != replyOn || srv.paused.on.Load() {
		return false
	}
	brief, stored := false, false
	for _, args := range batch {
		switch e, err := srv.catalog.lookup(args); {
		case err != nil:
			return false
		case e.along, isExec(args):
		case e.brief != nil && len(args) <= briefArgs && e.spec.ArityOK(len(args)) && e.brief(s, args):
			brief = true
		case e.local != nil, e.subs != nil, e.refusal != nil, e.spec.Prepare != nil, e.blocks(args):
			return false
		default:
			stored = true
		}
	}
	return !stored || !brief && !s.onlyListens() && !srv.acl.doubted.Load()
}

func isExec(args [][]byte) bool {
	return len(args[0]) == len("EXEC") && bytes.EqualFold(args[0], []byte("EXEC"))
}

// startReads answers what was collected, which are no writes, or has it wait for this node to catch up.
func (s *session) startReads() step {
	if items := s.run.items; needsStore(items) {
		if s.run.current = s.localReads || s.server.store.Current(); !s.run.current {
			return s.startWhenCurrent()
		}
		if !s.run.readHere(items, false) {
			return s.leave()
		}
	}
	s.run.emit(s.run.items)
	s.answer()
	return stepMore
}

// startWrites sends the writes that were collected on their way.
func (s *session) startWrites() step {
	if _, work := s.run.labour(s.run.items); work > 0 || s.run.reads && s.run.light(s.run.items, false) < len(s.run.items) || s.run.forecast(s.run.items) >= fewReplies {
		return s.leave()
	}
	s.remember(s.run.items)
	if s.run.seemVain(s.run.items) {
		if !s.server.store.Current() {
			return s.startWhenCurrent()
		}
		if s.run.inVain(s.run.items, nil) {
			s.run.emit(s.run.items)
			s.answer()
			return stepMore
		}
	}
	v := volumeOf(s.run.items)
	if !s.tryBulkTurn(v) {
		return s.leave()
	}
	if s.lane != nil {
		s.lane.gather(s, v)
	} else {
		alone := s.server.newConvoy()
		alone.join(s)
		alone.send()
	}
	return stepDone
}

// startWhenCurrent has what was collected, reads or writes that seem to be in vain,
// wait for this node to catch up.
func (s *session) startWhenCurrent() step {
	if s.begin(func() func() {
		return s.server.store.CatchUp(s.server.config.RequestTimeout, s.onCaughtUp, s.server.endTold)
	}) {
		return stepDone
	}
	return s.leave()
}

// begin begins what has a second half, and says whether it could. It holds mu, so
// that the second half comes after underWay is set.
func (s *session) begin(first func() (giveUp func())) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.underWay = first()
	return s.underWay != nil
}

// leave leaves what was collected to the goroutine of the connection.
func (s *session) leave() step {
	s.guard.begun = true
	return stepHand
}

// halfDone is called when the second half begins.
func (s *session) halfDone() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.underWay = nil
}

// carriedOut is called with the results of what startWrites has sent.
func (s *session) carriedOut(results []command.Result) {
	s.endBulkTurn(results)
	s.finish(&s.server.told, func(items []item) bool {
		s.run.take(items, results)
		return true
	})
}

// caughtUp is called when what waits in startWhenCurrent can be carried out.
func (s *session) caughtUp(err error) {
	s.halfDone()
	s.finish(&s.server.told, func(items []item) bool {
		s.run.current = err == nil
		switch {
		case s.run.write:
			return s.run.inVain(items, err)
		case err != nil:
			failReads(items, err)
			return true
		}
		return s.run.readHere(items, false)
	})
}

// finish answers what has got its replies by last, and looks for more. If last
// says that something takes long, it leaves that to the goroutine. The caller ends
// the turn; nil: there is none.
func (s *session) finish(t *turn, last func([]item) bool) {
	s.lane, s.turn = nil, t
	if s.finished(last) {
		s.hurry()
	} else {
		s.handOver()
	}
}

func (s *session) finished(last func([]item) bool) (ok bool) {
	defer func() {
		if p := recover(); p != nil {
			s.contain(p)
			ok = false
		}
	}()
	items := s.run.items
	if !last(items) {
		s.leave()
		return false
	}
	s.run.emit(items)
	s.answer()
	return true
}

// giveUp ends what nobody waits for.
func (s *session) giveUp() {
	s.mu.Lock()
	stop := s.underWay
	s.mu.Unlock()
	if stop != nil {
		stop()
	}
}
