package resp

import (
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// A node makes replies faster than a network carries them. If it answered a crowd at once, their outboxes would
// pass maxmemory-clients, and clients who read as fast as they can would be ended. So what comes to much passes a gate
// of its own, the exit, and counts there until it is written:
//
//   - A long reply, when it has been made. The Store lets only a few read much at a time, and who waits at the
//     exit keeps his seat among them: those behind him have read next to nothing yet.
//   - Short reads that come to more than a few bytes. Thousands cannot each keep a megabyte while they wait, so a
//     reply for which there is no room is thrown away, and made again.
//   - Whatever is to be made for a client who has not read the replies before.
//   - Writes that answer with data, before they are carried out (forecast.go).

const (
	// longReply is from how many bytes on a reply is long. A short read comes to no more.
	longReply = 1 << 20
	// fewReplies is how many bytes of replies never wait: about what a socket takes at once.
	fewReplies = 16 << 10
	// exitShare is the part of maxmemory-clients that may be in the exit, and crowdShare how
	// much of it waits in outboxes before the event loop leaves more than fewReplies to goroutines.
	exitShare, crowdShare = 3, 8
	// exitPeriods is for how many gatePeriods replies may stand still. Sockets hold megabytes, and take
	// more only when a third of that has been read.
	exitPeriods = 5
)

// walk runs reads that take long, which fn may have to begin again, and returns when there is
// room for the replies that it has left in items.
func (s *session) walk(items []item, fn func(tx *keyspace.Tx) error) error {
	s.depart() // those who have seats may need the room
	awaitRoom := func() {
		bytes := 0
		for i := range items {
			bytes += items[i].reply.Size()
		}
		if bytes >= longReply {
			s.awaitExit(bytes)
		}
	}
	return s.certainly(func(fn func(*keyspace.Tx) error) error { return s.server.store.WalkInLine(s.awaitSeat, fn, awaitRoom) }, fn)
}

// awaitSeat waits behind others who read much, for as long as the client does: one that has
// given up and asks again would make the line longer each time.
func (s *session) awaitSeat(seat chan<- struct{}) error {
	var hangup <-chan struct{}
	if s.unblock.Load() == nil { // else await watches, and there can be one only
		var stop func()
		hangup, stop = s.guard.watchHangup()
		defer stop()
	}
	select {
	case seat <- struct{}{}:
		return nil
	case <-s.server.stop:
		return command.ErrClosing
	case <-hangup:
	case <-s.guard.ended:
	}
	s.end()
	return errConnClosed
}

// keepPace is called before replies are made, and waits until they may be; the event loop does
// not. It is told their bytes if tryExit has refused these, else 0.
func (s *session) keepPace(bytes int) {
	s.depart()
	switch {
	case s.guard.hurried:
	case bytes > 0:
		s.pushReplies() // those before need not wait
		s.awaitExit(bytes)
	case s.guard.out.waiting() >= fewReplies:
		s.awaitExit(longReply)
	}
}

// tryExit says whether so many bytes of replies may be made now. If so, depart is to be called when they are emitted.
func (s *session) tryExit(bytes int) bool {
	limit := s.server.live.clientMemory.Load()
	switch {
	case s.leaving.claim != nil || limit == 0:
		return true
	case s.guard.hurried: // one at a time, and the replies are not written before the end of the turn
		return s.server.backlog.bytes.Load() <= limit/crowdShare
	}
	exit := s.server.exit
	exit.resize(int(limit / exitShare))
	s.leaving = departure{exit: exit, claim: exit.try(0, bytes)}
	return s.leaving.claim != nil
}

// awaitExit is tryExit for who waits: until there is room, or the connection has ended.
func (s *session) awaitExit(bytes int) {
	if s.tryExit(bytes) {
		return
	}
	if s.leaving.claim = s.server.exit.await(0, bytes, s.guard.ended); s.leaving.claim == nil {
		s.broken = true
	}
}

// joinLine is awaitExit for a call that blocks, which waits for exitTurn among other things.
func (s *session) joinLine(bytes int) {
	if s.inLine == nil {
		s.inLine = s.server.exit.join(0, bytes)
		s.server.stats.HeldBack.Add(1)
	}
}

// exitTurn is closed when it is the turn of who stands in line; nil: he does not.
func (s *session) exitTurn() <-chan struct{} {
	if s.inLine == nil {
		return nil
	}
	return s.inLine.in
}

// enterExit is called when it is his turn.
func (s *session) enterExit() {
	s.depart()
	s.leaving, s.inLine = departure{exit: s.server.exit, claim: s.inLine}, nil
	s.server.stats.HeldBack.Add(-1)
}

// leaveLine is called when a call that blocks has ended.
func (s *session) leaveLine() {
	if s.inLine != nil {
		s.server.exit.leave(s.inLine)
		s.server.stats.HeldBack.Add(-1)
		s.inLine = nil
	}
}

// depart leaves the claim at the exit, if there is one, to the outbox.
func (s *session) depart() {
	if s.leaving.claim != nil {
		s.pushReplies()
		s.guard.out.carry(s.leaving)
		s.leaving = departure{}
	}
}

// departure is replies that have been let into the exit together.
type departure struct {
	exit  *gate
	claim *claim // nil: there are none
	bytes int    // that they have come to
	left  int    // bytes in the outbox, up to their last one
}

// carry ends a departure's claim when what waits now has been written, or never will be.
func (o *outbox) carry(d departure) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if n := len(o.departures) - 1; n >= 0 && o.departures[n].bytes < mostHeld { // else there could be millions
		d.bytes += o.departures[n].bytes
		d.exit.leave(o.departures[n].claim)
		o.departures = o.departures[:n]
	}
	d.left = o.size
	d.exit.progress(d.claim, 0, d.bytes)
	o.departures = append(o.departures, d)
	o.departedLocked(0)
}

// departedLocked is told that so many bytes wait no longer.
func (o *outbox) departedLocked(n int) {
	rest := o.departures[:0]
	for _, d := range o.departures {
		if d.left -= n; d.left > 0 {
			rest = append(rest, d)
		} else {
			d.exit.leave(d.claim)
		}
	}
	o.departures = rest
}
