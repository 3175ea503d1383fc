package resp

import (
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

// What a read in a pipeline gives depends on the writes before it, and must not on
// those behind it. If each went its own way, a pipeline would wait for the disks of
// the group whenever it turns from writing to reading. So reads that are short go
// into the log with the writes that they stand beside, and this node's state machine
// carries them out when it comes to them. Others pass over them.

// rides says whether a read may go with writes: it looks at one key, for little, and
// nobody need know of it but the client.
func (s *session) rides(e *entry) bool {
	spec := e.spec
	return spec.First > 0 && spec.First == spec.Last && isFast(e) && !spec.Is(command.Module) &&
		len(s.tx.known) == 0 && s.tracker.Load() == nil && s.server.events.chosen()&redis.EventMiss == 0
}

// lightReply is how many bytes a read that goes with writes answers at most: they
// are all in memory before the client is sent the first.
const lightReply = 4 << 10

// lightCalls is how many bytes the arguments of writes and reads that go together have
// at most: a request has a limit, which a write alone may come close to.
const lightCalls = 1 << 20

// light says whether the reads among items may go with the writes, by what they
// would answer now.
func (r *run) light(items []item) (yes bool) {
	bytes := 0
	for i := range items {
		for _, arg := range items[i].args {
			bytes += len(arg)
		}
	}
	if bytes > lightCalls {
		return false
	}
	err := r.s.server.store.View(func(tx *keyspace.Tx) error {
		for i := range items {
			it := &items[i]
			if it.entry == nil || it.writes() {
				continue
			}
			tx.Forget()
			tx.Select(it.db)
			var reply command.Reply
			if !tx.Within(shortWalk, func() { reply = r.s.call(tx, it.entry, it.args) }) || reply.Size() > lightReply {
				return nil
			}
		}
		yes = true
		return nil
	})
	return yes && err == nil
}

// rideTransaction takes MULTI, or the EXEC of a transaction that may go with the writes around
// it, into the run, and says whether it has. A client that shares one connection among all that
// it does would else wait for the disks once for each transaction.
func (s *session) rideTransaction(e *entry, args [][]byte) bool {
	switch {
	case e.spec.Name == "MULTI" && !s.tx.open:
		reply, _ := s.multi(args)
		s.note(e, args, 0, reply)
		s.run.answer(reply)
	case e.spec.Name == "EXEC" && s.transactionRides():
		tx, err := s.endTx()
		if err != nil {
			s.run.flush()
			s.note(e, args, 0, command.Fail(err))
			s.emitAlone(command.Fail(err))
			break
		}
		tx.compose()
		s.run.join(item{entry: e, args: args, tx: tx}, true)
	default:
		return false
	}
	return true
}

// transactionRides says whether the open transaction writes, and is all of what would go
// with writes by itself.
func (s *session) transactionRides() bool {
	tx := &s.tx
	if !tx.open || tx.spoilt || len(tx.known) > 0 || s.tracker.Load() != nil {
		return false
	}
	writes, reads := false, false
	for i := range tx.queue {
		it := &tx.queue[i]
		write := it.writes()
		if it.entry.local != nil || it.entry.spec.Prepare != nil || it.entry.blocks(it.args) || !write && !s.rides(it.entry) {
			return false
		}
		writes, reads = writes || write, reads || !write
	}
	tx.placeCommands(s.dbIndex())
	return writes && (!reads || s.run.light(tx.queue))
}

// inTurn carries out reads and writes one kind after the other.
func (r *run) inTurn(items []item) {
	for rest := items; len(rest) > 0; {
		n, known, write := 0, false, false
		for ; n < len(rest); n++ {
			it := &rest[n]
			if it.entry == nil {
				continue
			}
			if known && it.writes() != write {
				break
			}
			known, write = true, it.writes()
		}
		if write {
			r.propose(rest[:n])
		} else {
			r.read(rest[:n])
		}
		r.emit(rest[:n])
		rest = rest[n:]
	}
	r.items = items[:0]
}
