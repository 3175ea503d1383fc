package resp

import (
	"slices"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

// What a read in a pipeline gives depends on the writes before it, and must not on
// those behind it. If each went its own way, a pipeline would wait for the disks of
// the group whenever it turns from writing to reading. So reads that are short go
// into the log with the writes that they stand beside, and this node's state machine
// carries them out when it comes to them. Others pass over them.

// rides says whether a read is of a kind that may go with writes: it names its keys, and
// nobody need know of it but the client. None does while it would be refused with them.
func (s *session) rides(e *entry) bool {
	spec := e.spec
	return (spec.First > 0 || e.movable != nil) && !spec.Is(command.Write) && !spec.Is(command.Module) &&
		len(s.tx.known) == 0 && s.server.events.chosen()&redis.EventMiss == 0 && !s.server.store.RefusesWrites()
}

// Whether a read is short is found out by running it on the state as it is before the writes.
// Another client's write may come in between and make it long; then it holds up this node's
// state machine, once, as a long read in a transaction does.
const (
	// lightRows is how many rows a read that goes with writes looks at at most. All replies are in memory before
	// the client is sent the first: those of more than lightReply bytes are forecast, and come to a longReply at most.
	lightRows  = 256
	lightReply = 4 << 10

	// lightCalls is how many bytes the arguments of writes and reads that go together have
	// at most: a request has a limit, which a write alone may come close to.
	lightCalls = 1 << 20

	// lightGrowth is by how many bytes at most the writes may lengthen the replies to all
	// the reads behind them.
	lightGrowth = 4 << 20
)

// ride is what is known of the commands that go together, from the first on.
type ride struct {
	s      *session
	reads  int
	bytes  int  // of all arguments
	large  int  // bytes of the replies that are forecast
	growth int  // if each read of several elements were to answer all those before it
	fills  bool // a write may put more into a key than its arguments hold, as RENAME does

	// Of a client who caches:
	written map[string]bool // the keys of the writes
	unnamed bool            // these may change others too
}

// wrote notes the keys of a write.
func (d *ride) wrote(it *item) {
	if d.written == nil {
		return
	}
	keys := it.entry.keys(it.args)
	d.unnamed = d.unnamed || len(keys) == 0 || it.entry.spec.Is(command.Module)
	for _, key := range keys {
		d.written[string(key)] = true
	}
}

// rereads says whether a read is remembered for a cache, and a write before it may change what it reads. Keys are
// remembered before all go to the log: he would be told to forget a value that is true, or with NOLOOP not be told again.
func (d *ride) rereads(it *item) bool {
	return it.tracked && (d.unnamed || slices.ContainsFunc(it.entry.keys(it.args), func(key []byte) bool { return d.written[string(key)] }))
}

// takes says whether a command, or all of a transaction, may go with those before it.
func (d *ride) takes(tx *keyspace.Tx, it *item) bool {
	if it.tx != nil {
		for i := range it.tx.queue {
			if !d.takes(tx, &it.tx.queue[i]) {
				return false
			}
		}
		return true
	}
	e := it.entry
	d.bytes += it.argBytes()
	if it.writes() {
		d.fills = d.fills || mayFill(e)
		d.wrote(it)
		return d.reads == 0 || d.bytes <= lightCalls
	}
	d.reads++
	if !e.spec.Is(command.Fast) || e.spec.Is(command.Walks) {
		if d.growth += d.bytes; d.fills || d.growth > lightGrowth {
			return false
		}
	}
	if d.bytes > lightCalls || d.rereads(it) || !d.s.rides(e) {
		return false
	}
	tx.Forget()
	tx.Select(it.db)
	var reply command.Reply
	if !tx.Within(lightRows, func() { reply = d.s.call(tx, e, it.args) }) {
		return false
	}
	if it.expects = reply.Size(); it.expects <= lightReply {
		it.expects = 0
	}
	d.large += it.expects
	return d.large <= longReply
}

// mayFill says whether a write may give a key many elements that others have.
func mayFill(e *entry) bool {
	switch e.spec.Name {
	case "DEL", "UNLINK", "MSET", "MSETNX", "LMPOP", "ZMPOP", "XREADGROUP", "LMOVE", "RPOPLPUSH", "SMOVE":
		return false
	}
	return e.movable != nil || e.spec.First == 0 || e.spec.First != e.spec.Last
}

// light says how many items, from the first on, may go into the log together. A read that would
// wait for the disk may not; who is patient does that for it here.
func (r *run) light(items []item, patient bool) (n int) {
	d := ride{s: r.s}
	if r.s.tracker.Load() != nil {
		d.written = map[string]bool{}
	}
	for more := true; more && n < len(items); {
		cold := false
		err := r.s.server.store.View(func(tx *keyspace.Tx) error {
			for enough := d.reads + viewReads; n < len(items) && d.reads < enough; n++ {
				with := d
				if more = items[n].entry == nil || with.takes(tx, &items[n]); !more {
					cold = tx.Cold()
					break
				}
				d = with
			}
			return nil
		})
		if cold && patient && !items[n].rehearsed {
			more, err = true, r.s.loadReads(items[n:])
		}
		more = more && err == nil
	}
	return n
}

// transactionRides says whether there is an open transaction that may join the commands around it. A client that
// shares one connection among all that it does would else wait for the group once for each. One that watches
// keys does not, nor one that writes and is remembered for a cache: see rememberInLog.
func (s *session) transactionRides() bool {
	tx := &s.tx
	if !tx.open || tx.spoilt || tx.stale || len(tx.known) > 0 {
		return false
	}
	writes, reads := false, false
	for i := range tx.queue {
		it := &tx.queue[i]
		if it.entry.local != nil || it.entry.spec.Prepare != nil {
			return false
		}
		write := it.writes()
		writes, reads = writes || write, reads || !write
	}
	if writes && reads {
		return !s.tracks()
	}
	return writes || reads
}

// rideTransaction takes the EXEC of one that does into the run.
func (s *session) rideTransaction(e *entry, args [][]byte) {
	tx, err := s.endTx()
	if err != nil {
		s.note(e, args, 0, command.Fail(err))
		s.run.keep(command.Fail(err))
		return
	}
	if !tx.onlyReads {
		tx.compose()
	}
	s.run.join(item{entry: e, args: args, tx: tx}, !tx.onlyReads)
	s.run.reads = s.run.reads || slices.ContainsFunc(tx.queue, func(it item) bool { return !it.writes() })
}

// inParts carries out writes, and the reads among them, in as few steps as they allow.
func (r *run) inParts(items []item) {
	tried := false // a laborious command was among them
	for rest, mixed := items, r.reads; len(rest) > 0; {
		n, write := r.affordable(rest[:r.oneTurn(rest, tried)]), true
		if mixed {
			n, write = r.nextPart(rest[:n])
		}
		part := rest[:n]
		if !write {
			r.readAndEmit(part)
			rest = rest[n:]
			continue
		}
		if refusal := r.inTurn(part, part, func() { r.propose(part, nil) }); refusal != nil {
			part = rest // each further one would wait as long
			answerAll(part, command.Fail(refusal))
		}
		eachLaborious(part, func(*item) { tried = true })
		r.emit(part)
		rest = rest[len(part):]
	}
	r.items = items[:0]
}

// nextPart says how many items go together, from the first on, and whether through the log.
// Reads behind the last write of a part have nothing to gain there, nor have many before the first.
func (r *run) nextPart(items []item) (n int, write bool) {
	first := slices.IndexFunc(items, isWrite)
	switch {
	case first < 0:
		return len(items), false
	case first > viewReads:
		return first, false
	}
	n = r.light(throughLastWrite(items), true)
	switch {
	case n > first:
		return len(throughLastWrite(items[:n])), true
	case needsStore(items[:first]):
		return first, false
	}
	if tx := items[first].tx; tx != nil { // with long reads
		tx.forecastReads()
	}
	return first + 1, true
}

func isWrite(it item) bool { return it.entry != nil && it.writes() }

// throughLastWrite cuts off what stands behind the last write.
func throughLastWrite(items []item) []item {
	for !isWrite(items[len(items)-1]) {
		items = items[:len(items)-1]
	}
	return items
}
