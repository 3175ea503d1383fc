package resp

import (
	"bytes"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

var (
	errUnblocked  = command.Errorf("UNBLOCKED", "client unblocked via CLIENT UNBLOCK")
	errStreamGone = command.Errorf("UNBLOCKED", "the stream key no longer exists")
	errGroupGone  = command.Errorf("NOGROUP", "the consumer group this client was blocked on no longer exists")
)

// blockingForm gives the function that tells whether a call of the command is
// to wait, or nil if it never is.
func blockingForm(spec *command.Spec) func(args [][]byte) bool {
	if !spec.Is(command.Blocking) {
		return func([][]byte) bool { return false }
	}
	if popFormOf(spec.Name) != nil {
		return func([][]byte) bool { return true }
	}
	return func(args [][]byte) bool {
		_, waits := redis.StreamWait(args)
		return waits
	}
}

// streamOption gives the place of a word among the options of XREAD and XREADGROUP,
// which end at STREAMS; 0: it is not there, or nothing follows it.
func streamOption(args [][]byte, word string) int {
	for i := 1; i+1 < len(args); i++ {
		switch {
		case bytes.EqualFold(args[i], []byte(word)):
			return i
		case bytes.EqualFold(args[i], []byte("STREAMS")):
			return 0
		case bytes.EqualFold(args[i], []byte("GROUP")):
			i += 2 // its name and the consumer's, whatever they are
		case bytes.EqualFold(args[i], []byte("COUNT")), bytes.EqualFold(args[i], []byte("BLOCK")):
			i++
		}
	}
	return 0
}

// maxBlock keeps the arithmetic on waiting times far from overflow.
const maxBlock = 100 * 365 * 24 * time.Hour

// waitOf gives a time that a client has named in ms.
func waitOf(ms int64) time.Duration {
	return time.Duration(min(ms, int64(maxBlock/time.Millisecond))) * time.Millisecond
}

// runBlocking carries out a command that waits for entries or elements. The
// wait is local to this node: each applied change wakes those who wait for its
// keys, and they try again. What the tries take counts as the command's time.
func (s *session) runBlocking(e *entry, args [][]byte) {
	s.tried = 0
	reply := s.block(e, args)
	s.leaveLine()
	if isClosing(reply) { // as with Redis: who loses a connection comes again, who is told an error may not
		s.end()
		reply = noReply
	}
	s.note(e, args, s.tried, reply)
	s.emitAlone(reply)
	s.depart()
}

func (s *session) block(e *entry, args [][]byte) command.Reply {
	if e.pop != nil {
		return s.blockPop(e, args)
	}
	ms, _ := redis.StreamWait(args)
	keys := e.keys(args)
	if !s.mayKeep(&s.names.keys, namesBytes(keys)) {
		return noReply
	}
	w := s.waitForEntries(keys, args)
	defer s.endWait(w)
	return s.await(blockedCall{e: e, w: w, limit: waitOf(ms), try: func(first bool) command.Reply {
		if !first {
			return s.afterLoss(e, args, s.attempt(e, args))
		}
		resolved, err := s.resolveLastIDs(e, args)
		if err != nil {
			return command.Fail(err)
		}
		args = resolved
		return s.attempt(e, args)
	}})
}

func (s *session) waitForEntries(keys, args [][]byte) *waiter {
	if group := streamOption(args, "GROUP"); group > 0 {
		return s.server.hub.queue(s.dbIndex(), keys, keyspace.Stream, args[group+1])
	}
	return s.server.hub.register(keys)
}

func (s *session) endWait(w *waiter) {
	s.server.hub.remove(w)
	s.keeps(&s.names.keys, 0)
}

// afterLoss gives the answer to one who waits where streams may have gone
// meanwhile: who reads for a group is told, who just reads waits for another
// stream of that name.
func (s *session) afterLoss(e *entry, args [][]byte, reply command.Reply) command.Reply {
	var failure *command.Error
	if !errors.As(reply.Err(), &failure) || failure.Code != "WRONGTYPE" && failure.Code != "NOGROUP" {
		return reply
	}
	if !e.spec.Is(command.Write) {
		return command.NullArray()
	}
	lost := errGroupGone
	err := s.server.store.View(func(tx *keyspace.Tx) error {
		tx.Select(s.dbIndex())
		for _, key := range e.keys(args) {
			if tx.Type(key) != keyspace.Stream {
				lost = errStreamGone
			}
		}
		return nil
	})
	if err != nil {
		return command.Fail(storeError(err, command.ErrUnconfirmed))
	}
	return command.Fail(lost)
}

// leastWait is how long a call waits at least to be told whether there is anything,
// unless nobody leads: who wants to wait for a millisecond only does not want to miss
// what is there.
const leastWait = time.Second

// blockedCall is a call that waits for entries or elements.
type blockedCall struct {
	s     *session
	e     *entry
	w     *waiter
	limit time.Duration                  // 0: none
	try   func(first bool) command.Reply // carries it out on what this node has; null: there is nothing yet

	looked bool             // it has been tried
	asked  <-chan error     // what the group answers; nil: it is not asked
	giveUp func()           // for who does not want to know that any more
	again  <-chan time.Time // when it is to be tried again although nothing has changed
}

// await tries as soon as the group has said that this node is up to date, and again each
// time the waiter is woken, until there is an answer, the time has passed, or the wait is
// given up. So a call that removes something goes to the log only if there is something,
// somebody leads, and the client is still there: an element that is removed later, when
// nobody waits for it any more, would be lost.
//
// Who waits goes on while the group has no leader, until this node is stale. Who has not been
// told once whether there is anything gets an error after the time that any command has.
func (s *session) await(b blockedCall) command.Reply {
	b.s = s
	began := time.Now()
	b.ask()
	defer func() { b.giveUp() }()
	soon := time.NewTimer(retryDelay)
	defer soon.Stop()
	select { // nearly always at once: what waiting takes is spared
	case err := <-b.asked:
		if reply := b.look(err); !reply.IsNull() {
			return reply
		}
	case <-soon.C:
	}

	s.pushReplies()       // what was answered before must not wait with this command
	s.run.current = false // and what stands behind it is to see what happens meanwhile
	s.depart()
	s.sendInvalidations()
	defer s.holdInvalidations()
	var timeout <-chan time.Time
	if b.limit > 0 {
		timeout = time.After(time.Until(began.Add(b.limit)))
	}
	unblock := make(chan bool, 1)
	s.unblock.Store(&unblock)
	s.server.stats.Blocked.Add(1)
	hangup, stop := s.guard.watchHangup()
	defer func() {
		stop()
		s.server.stats.Blocked.Add(-1)
		s.unblock.Store(nil)
	}()
	if u := s.user.Load(); u != s.judged && !u.free { // changed before anybody could see that it waits
		s.end()
		return noReply
	}
	for {
		select {
		case <-hangup: // before all else: what is removed now would be lost
			s.end()
			return noReply
		default:
		}
		select {
		case <-b.w.woken:
			if reply := b.failIfStale(); !reply.IsNull() {
				return reply
			}
			if b.asked == nil {
				b.ask()
			}
		case err := <-b.asked:
			if s.guard.broken() { // the end of the input may not have been noticed yet
				s.end()
				return noReply
			}
			s.holdInvalidations()
			if reply := b.look(err); !reply.IsNull() {
				return reply
			}
			s.depart()
			s.sendInvalidations()
		case <-s.exitTurn():
			s.enterExit()
			b.w.wake()
		case <-b.again:
			b.w.wake()
		case <-timeout:
			if left := time.Until(began.Add(leastWait)); !b.looked && left > 0 && s.server.store.Leader() != "" {
				timeout = time.After(left)
				continue
			}
			return b.failIfStale()
		case withError := <-unblock:
			if withError {
				return command.Fail(errUnblocked)
			}
			return command.NullArray()
		case <-s.server.stop:
			return command.Fail(command.ErrClosing)
		case <-hangup:
			s.end()
			return noReply
		case <-s.guard.ended: // what has been sent behind the command can hide the hangup
			s.end()
			return noReply
		}
	}
}

// ask has the group say that this node's state holds all that was committed before now,
// and thereby that somebody leads. Who has looked once need only know the latter: the changes that
// wake him are here. So who reads does not ask again, and of those who remove something, who do so
// one after the other, not each does.
func (b *blockedCall) ask() {
	s, store, answer := b.s, b.s.server.store, make(chan error, 1)
	b.asked, b.giveUp = answer, func() {}
	reads := !b.e.spec.Is(command.Write)
	switch {
	case !b.looked && s.run.current, reads && (b.looked || s.localReads), b.looked && s.server.isLed(), store.Current():
		answer <- nil
		return
	case s.leaderless:
		answer <- command.ErrUnconfirmed
		return
	}
	began := s.server.stopwatch()
	giveUp := store.CatchUp(s.server.config.RequestTimeout, func(err error) {
		if err == nil {
			s.server.ledAt.Store(int64(began))
		}
		answer <- err
	}, func() {})
	if giveUp == nil { // this node does not serve, and says why
		answer <- store.ReadIndex(s.server.requests.context())
		return
	}
	b.giveUp = giveUp
}

// ledFor is for how long after a question that the group has answered it counts as led.
const ledFor = 50 * time.Millisecond

// isLed says whether somebody has led the group just now.
func (s *Server) isLed() bool {
	asked := time.Duration(s.ledAt.Load())
	return asked > 0 && s.stopwatch()-asked < s.ledFor && s.store.Leader() != ""
}

// look tries once the group has answered. Null: there is nothing yet.
func (b *blockedCall) look(err error) (reply command.Reply) {
	b.asked = nil
	if err == nil && !b.s.localReads && b.s.server.acl.doubted.Load() {
		err = b.s.readIndex()
	}
	if err == nil {
		reply = b.try(!b.looked)
	} else if reply = command.Fail(notCaughtUp(err, b.e.spec.Is(command.Write))); !b.looked {
		return reply
	}
	if happenedNot(reply) {
		b.again = time.After(retryDelay)
		return command.Null()
	}
	b.looked = true
	return reply
}

// attempt runs the command once on what this node has. Null: there is nothing yet, which
// the state tells without the log.
func (s *session) attempt(e *entry, args [][]byte) command.Reply {
	items := s.itemOf(e, args)
	if !e.spec.Is(command.Write) {
		s.run.readHere(items, true)
	} else if !s.run.inVain(items, nil) {
		s.proposeIfRoom(items, nil)
	}
	s.tried += items[0].took
	return items[0].reply
}

func (s *session) itemOf(e *entry, args [][]byte) []item {
	return []item{{entry: e, db: s.dbIndex(), args: args, tracked: s.tracks()}}
}

// resolveLastIDs puts the last id of each stream in the place of "$", which stands
// for the moment when the command came, and of "+" where there is no entry yet.
func (s *session) resolveLastIDs(e *entry, args [][]byte) ([][]byte, error) {
	if e.spec.Is(command.Write) {
		return args, nil
	}
	keys := e.keys(args)
	ids := len(args) - len(keys)
	var out [][]byte
	err := s.certainly(s.server.store.View, func(tx *keyspace.Tx) error {
		out = slices.Clone(args)
		tx.Select(s.dbIndex())
		for i, key := range keys {
			switch string(args[ids+i]) {
			case "$":
			case redis.LatestEntry:
				if n, err := tx.XLen(key); n > 0 || err != nil {
					continue // it is served, or fails, at once
				}
			default:
				continue
			}
			last, err := tx.XLast(key)
			if err != nil {
				return err
			}
			out[ids+i] = []byte(strconv.FormatUint(last.Ms, 10) + "-" + strconv.FormatUint(last.Seq, 10))
		}
		if s.presumed(tx) {
			return errPresumed
		}
		return nil
	})
	if err != nil {
		return nil, storeError(err, command.ErrUnconfirmed)
	}
	return out, nil
}
