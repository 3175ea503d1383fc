package resp

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// viewReads is how many short reads share one View: it holds up writers, so
// it must not grow with the pipeline.
const viewReads = 32

// viewTime is after how much time a View takes no further read.
const viewTime = 200 * time.Microsecond

// run collects neighbouring commands of a pipeline that go the same way:
// writes, to be proposed in one call, or reads, to share one ReadIndex. A transaction is one
// or the other. Reads between writes go with them if they are short (ride.go). Their replies come out
// in the order in which the commands came in.
type run struct {
	s     *session
	write bool // there are writes
	reads bool // there are reads
	items []item
	// current says that a read of this batch needs no ReadIndex: this node has
	// said that its state holds everything, the group was asked since the batch
	// arrived, or a write of it was applied here, and whatever was committed before
	// the batch arrived stands before that write in the log.
	current bool
	began   time.Duration // by the stopwatch, when the writes were sent
	vain    int           // the last so many times writes changed nothing; at most tryAfter
	done    int           // so many of the reads have their replies
	emitted int           // so many of these the client has been sent
	held    int           // bytes that the others come to
	wants   int           // bytes that the next ones are expected to come to, if they have to pass the exit first
	long    bool          // the next takes long

	answered int // bytes that a write has answered with data, of late
	worked   int // work that a laborious command has been, of late

	// What readShort and View tell each other, kept so that a read needs no
	// memory for it.
	reading []item
	ran     int // of them
	onView  func(*keyspace.Tx) error
}

// item is one command of a run, or the reply to one.
type item struct {
	entry   *entry // nil: there is only the reply
	db      uint8  // database that it runs in
	args    [][]byte
	reply   command.Reply
	took    time.Duration
	work    int64          // of its request in the log
	found   keyspace.Tally // of a read: for countLookups, if its reply stands
	expects int            // bytes that a read which goes with writes has answered when it was tried; 0: few
	tx      *transaction   // of an EXEC

	tracked   bool // what it reads is remembered
	untried   bool // it is a read in a transaction that writes, and nobody knows what it will answer
	begins    bool // it is the first command of a request
	rehearsed bool // what it needs of the disk was asked for (cold.go)
}

func (it *item) writes() bool {
	if it.tx != nil {
		return !it.tx.onlyReads
	}
	return it.entry.writes(it.args)
}

// argBytes is how long the arguments of a command are.
func (it *item) argBytes() (n int) {
	for _, arg := range it.args {
		n += len(arg)
	}
	return n
}

// add takes a command for the Store.
func (r *run) add(e *entry, args [][]byte) {
	if e.blocks(args) {
		r.flush()
		r.s.runBlocking(e, args)
		return
	}
	write := e.writes(args)
	if write && e.spec.Prepare != nil {
		prepared, err := r.s.prepare(e.spec, args)
		if err != nil {
			r.s.reject(e, err)
			return
		}
		args = prepared
	}
	r.join(item{entry: e, db: r.s.dbIndex(), args: args, tracked: r.s.tracks()}, write)
}

// join puts an item behind the others.
func (r *run) join(it item, write bool) {
	r.write, r.reads = r.write || write, r.reads || !write
	r.items = append(r.items, it)
}

// answer puts a reply after those of the commands before it.
func (r *run) answer(reply command.Reply) {
	if reply.Kind == command.KindError {
		r.s.server.stats.Failed.Add(1)
		r.s.server.failures.add(reply.Str)
	}
	r.keep(reply)
}

// keep is answer for a reply that has been counted.
func (r *run) keep(reply command.Reply) { r.items = append(r.items, item{reply: reply}) }

// flush carries out what was collected and emits the replies.
func (r *run) flush() {
	if len(r.items) == 0 {
		return
	}
	if r.write {
		r.inParts(r.items)
		return
	}
	r.readAndEmit(r.items)
}

// readAndEmit carries out reads that do not go with writes.
func (r *run) readAndEmit(items []item) {
	r.s.keepPace(0)
	r.read(items)
	r.emit(items)
}

// emit emits the replies of what was carried out.
func (r *run) emit(items []item) {
	for i := range items {
		it := &items[i]
		r.emitOne(it)
		items[i] = item{}
	}
	r.items, r.write, r.reads = items[:0], false, false
	r.s.depart()
	r.s.tellInvalidations()
}

func (r *run) emitOne(it *item) {
	if it.reply.Kind == kindNoReply {
		return
	}
	if it.tx != nil {
		it.reply = r.s.conclude(it.tx, it.reply)
	}
	if it.entry != nil {
		r.s.note(it.entry, it.args, it.took, it.reply)
	}
	r.s.emit(it.reply)
}

// mostHeld is after how many bytes of replies to the reads of a pipeline the client
// is sent them before the next is read. Until then nobody counts them, and each of
// thousands of clients may have as much.
const mostHeld = 256 << 10

// relieve emits the replies that there are, and returns when more may be made for the client.
func (r *run) relieve(items []item) {
	for ; r.emitted < r.done; r.emitted++ {
		r.emitOne(&items[r.emitted])
		items[r.emitted] = item{reply: noReply}
	}
	r.s.keepPace(r.wants)
	r.held, r.wants = 0, 0
}

// propose sends all writes in one call. taken, unless it is nil, may be called once when
// they are on their way, before there are any results.
func (r *run) propose(items []item, taken func()) {
	var p proposal
	if p.add(items) == 0 {
		return
	}
	r.s.remember(items)
	if r.seemVain(items) {
		var caughtUp error
		if !r.current {
			caughtUp = r.s.readIndex()
		}
		if r.inVain(items, caughtUp) {
			return
		}
	}
	r.began = r.s.server.stopwatch()
	results := r.s.proposeThen(p.requests, taken)
	r.take(items, results)
	r.s.server.settle(results)
}

// proposal is what is to be proposed in one call.
type proposal struct {
	requests []command.Request
	commands []command.Args // of all of them
}

// add takes each write as a request by itself, with the reads that stand behind it, and each
// transaction without. It says how many that are.
func (p *proposal) add(items []item) (n int) {
	p.requests, p.commands = slices.Grow(p.requests, len(items)), slices.Grow(p.commands, len(items))
	first, open, written, db := 0, false, false, uint8(0)
	for i := range items {
		it := &items[i]
		if it.entry == nil {
			continue
		}
		if it.tx != nil {
			if it.tx.onlyReads { // most of these never get here
				it.tx.compose()
			}
			p.requests = append(p.requests, it.tx.request)
			it.begins, open = true, false
			n++
			continue
		}
		write := it.writes()
		if it.begins = !open || write && written; it.begins {
			p.requests = append(p.requests, command.Request{DB: it.db})
			first, open, written, db = len(p.commands), true, false, it.db
			n++
		}
		req := &p.requests[len(p.requests)-1]
		if it.db != db {
			req.Selects = append(req.Selects, command.Select{Before: len(p.commands) - first, DB: it.db})
			db = it.db
		}
		p.commands = append(p.commands, it.args)
		req.Commands = slices.Clip(p.commands[first:])
		written = written || write
	}
	if volumeOf(items).bulk() {
		letOthersPass(p.requests[len(p.requests)-n:])
	}
	return n
}

// reset empties it, when its requests have their results.
func (p *proposal) reset() {
	clear(p.requests)
	clear(p.commands)
	p.requests, p.commands = p.requests[:0], p.commands[:0]
}

// take gives what was proposed its replies.
func (r *run) take(items []item, results []command.Result) {
	r.s.server.noteCommit(r.s.server.stopwatch() - r.began)
	r.s.server.pipelining.note(len(results))
	r.s.noteOwn(results)
	r.noteChanged(results)
	var res command.Result
	var took time.Duration
	for i := range items {
		it := &items[i]
		if it.entry == nil {
			continue
		}
		if it.begins {
			res, results = results[0], results[1:]
			r.current = r.current || res.Err == nil
			r.s.server.stats.looked(res.Looked)
			took = res.Took / time.Duration(max(1, len(res.Replies)))
		}
		if it.work = res.Work + res.FreeWork; it.tx != nil {
			it.reply, it.took = it.tx.take(res), res.Took
			continue
		}
		it.took = took
		it.reply, res.Replies = nextReply(res, it.writes())
	}
	r.learn(items)
	r.learnLabour(items)
}

// nextReply gives the first of the replies that a request still has, and the others.
func nextReply(res command.Result, write bool) (reply command.Reply, others []command.Reply) {
	switch {
	case res.Err != nil:
		return command.Fail(requestError(res.Err, write)), nil
	case len(res.Replies) == 0:
		return command.Fail(command.Errorf("ERR", "internal error: no reply")), nil
	}
	return res.Replies[0], res.Replies[1:]
}

// requestError gives the reply to a write or a read whose request has failed.
func requestError(err error, write bool) *command.Error {
	if !write && (errors.Is(err, command.ErrNoLeader) || errors.Is(err, command.ErrUnknownOutcome)) {
		return command.ErrUnconfirmed // whatever became of the writes beside it
	}
	return storeError(err, command.ErrUnknownOutcome)
}

// read runs reads on this node, up to date with the group.
func (r *run) read(items []item) {
	if !needsStore(items) {
		return
	}
	if err := r.s.catchUp(); err != nil {
		failReads(items, err)
		return
	}
	r.readHere(items, true)
}

// readHere runs reads on the state that this node has: if the caller is not patient,
// only until one takes long, or all together do. It goes on where it was last,
// and says whether all have their replies.
func (r *run) readHere(items []item, patient bool) (all bool) {
	if r.done == 0 {
		r.s.remember(items)
	}
	for r.done < len(items) {
		if r.held > mostHeld || r.wants > 0 {
			r.relieve(items)
			if r.s.broken {
				answerAll(items[r.done:], noReply)
				break
			}
		}
		r.s.giveWay(len(items))
		n, err := 0, error(nil)
		if !r.long {
			n, err = r.readShort(items[r.done:])
			r.long = err == nil && n == 0 && r.wants == 0
		}
		if r.long && patient {
			n, err = 1, r.readLong(items[r.done:])
			r.long = false
		}
		if err != nil {
			failReads(items[r.done:], err)
			break
		}
		if r.done += n; r.done < len(items) && !patient {
			return false
		}
	}
	r.done, r.emitted, r.held = 0, 0, 0
	return true
}

// catchUp waits until this node's state holds all that was committed before
// the batch arrived, unless the client has asked for local reads.
func (s *session) catchUp() error {
	if s.localReads || s.run.current {
		return nil
	}
	began := time.Now()
	defer func() { s.waited += time.Since(began) }()
	return s.readIndex()
}

// readIndex and propose are those of the Store. Commands that came together wait for a
// leader together: without that each of a pipeline would wait in its turn.
func (s *session) readIndex() error { return s.awaitGroup(s.server.store.ReadIndex) }

func (s *session) awaitGroup(catchUp func(context.Context) error) error {
	if s.leaderless {
		return command.ErrUnconfirmed
	}
	began, doubted := s.server.stopwatch(), s.server.acl.doubted.Load()
	err := catchUp(s.server.requests.context())
	s.noteWait(began, err)
	if err == nil && doubted {
		err = s.settleDoubt()
	}
	s.run.current = err == nil
	return err
}

func (s *session) propose(reqs []command.Request) []command.Result {
	if volumeOfRequests(reqs).bulk() {
		letOthersPass(reqs)
	}
	return s.proposeThen(reqs, nil)
}

func (s *session) proposeThen(reqs []command.Request, taken func()) []command.Result {
	if err := s.mayPropose(); err != nil {
		results := make([]command.Result, len(reqs))
		for i := range results {
			results[i].Err = err
		}
		return results
	}
	began := s.server.stopwatch()
	var results []command.Result
	if taken != nil { // those who block are served in order, so none may be passed for a crowd's sake
		results = s.submit(reqs, taken)
	} else {
		defer s.server.crowd.leave(s.server.crowd.join(reqs))
	}
	if results == nil {
		results = s.server.store.Propose(s.server.requests.context(), reqs)
	}
	s.endBulkTurn(results)
	s.noteWait(began, results[len(results)-1].Err)
	return results
}

// submit gives nil if the Store cannot take the requests at once.
func (s *session) submit(reqs []command.Request, taken func()) []command.Result {
	done := make(chan []command.Result, 1)
	if s.server.store.Submit(reqs, s.server.config.RequestTimeout, func(results []command.Result) { done <- results }, func() {}) == nil {
		return nil
	}
	taken()
	return <-done
}

// noteWait is told what came of waiting for the group since began.
func (s *session) noteWait(began time.Duration, err error) {
	if err == nil || s.server.stopwatch()-began <= s.server.config.RequestTimeout/2 {
		return
	}
	if code := storeError(err, command.ErrUnknownOutcome).Code; code != "BUSY" && code != "OOM" && code != "TOOSLOW" { // a leader says that
		s.leaderless = true
	}
}

func needsStore(items []item) bool {
	for i := range items {
		if items[i].entry != nil {
			return true
		}
	}
	return false
}

// failReads answers reads for which the Store gave no state.
func failReads(items []item, err error) {
	answerAll(items, command.Fail(storeError(err, command.ErrUnconfirmed)))
}

func answerAll(items []item, reply command.Reply) {
	for i := range items {
		if items[i].entry != nil {
			items[i].reply = reply
		}
	}
}

// readShort runs items in one View up to the first that would take long, and
// tells how many it ran.
func (r *run) readShort(items []item) (n int, err error) {
	if r.onView == nil {
		r.onView = r.readViewed
	}
	r.reading, r.ran = items, 0
	err = r.s.server.store.View(r.onView)
	r.reading = nil
	return r.ran, err
}

// expect has the keys of the next reads fetched together, if they are several.
func expect(tx *keyspace.Tx, items []item) {
	if len(items) < 2 {
		return
	}
	for i := range items[:min(len(items), viewReads)] {
		if it := &items[i]; len(it.args) > 1 {
			tx.Expect(it.db, it.args[1]) // most commands name a key there, or the only one
		}
	}
	tx.Fetch()
}

func (r *run) readViewed(tx *keyspace.Tx) error {
	expect(tx, r.reading)
	entered := r.s.server.stopwatch()
	began := entered
	for r.ran = 0; r.ran < len(r.reading) && r.ran < viewReads && r.held <= mostHeld && began-entered < viewTime; r.ran++ {
		it := &r.reading[r.ran]
		if it.entry == nil {
			continue
		}
		if it.tx != nil && len(it.tx.queue) > viewReads {
			return nil
		}
		tx.Forget()
		if !tx.Within(shortWalk, func() { began = r.s.read(tx, it, began) }) || r.s.presumed(tx) {
			return nil
		}
		size := it.reply.Size()
		if r.held+size >= fewReplies {
			if expected := max(size, min(size*(len(r.reading)-r.ran), mostHeld)); !r.s.tryExit(expected) {
				it.reply, r.wants = command.Reply{}, expected
				return nil
			}
		}
		r.s.countLookups(tx, it)
		r.held += size
	}
	return nil
}

// readLong runs the first of items without holding up writers. If it may have to wait for
// the disk, it does so for the next ones as well.
func (r *run) readLong(items []item) error {
	return r.s.walk(items[:1], func(tx *keyspace.Tx) error {
		if tx.Cold() {
			load(tx, items[:min(len(items), viewReads)])
		}
		it := &items[0]
		r.s.readFirst(tx, items, r.s.server.stopwatch())
		if r.s.presumed(tx) {
			return errPresumed
		}
		r.s.countLookups(tx, it)
		r.held += it.reply.Size()
		return nil
	})
}

// read runs one read command or a transaction of them, which counts from began on, and tells when it
// ended, both by the stopwatch.
func (s *session) read(tx *keyspace.Tx, it *item, began time.Duration) (ended time.Duration) {
	if it.tx != nil {
		return s.readTogether(tx, it, began)
	}
	tx.Select(it.entry.spec.Database(it.db))
	s.tx.reads(tx, it)
	tx.Tally() // of the command before
	it.reply = s.call(tx, it.entry, it.args)
	it.found = lookups(tx, it)
	ended = s.server.stopwatch()
	it.took = ended - began
	return ended
}

func (s *session) countLookups(tx *keyspace.Tx, it *item) {
	if it.tx != nil {
		s.countTogether(tx, it)
		return
	}
	s.server.stats.looked(it.found)
	s.server.events.missed(tx, it)
}

// lookups is how many of its keys a command that was just run has found, and how
// many not. What has looked at several in turn is counted anew.
func lookups(tx *keyspace.Tx, it *item) keyspace.Tally {
	n := tx.Tally()
	if all := n.Found + n.Missed; all == 0 || all == 1 && it.entry.spec.First > 0 {
		return n
	}
	keys := it.entry.keys(it.args)
	if n.Found+n.Missed <= int64(len(keys)) {
		return n
	}
	for _, key := range keys {
		tx.Type(key)
	}
	return tx.Tally()
}

// call runs a command on a read-only window.
func (s *session) call(tx *keyspace.Tx, e *entry, args [][]byte) command.Reply {
	if len(args) > fewArgs {
		tx.Work(len(args)) // they may all be about one row
	}
	tx.Keep(len(args) * command.ReplyBytes) // and each may have its answer
	c := &s.reads
	*c = command.Call{Tx: tx, Now: tx.Now(), Rand: s.rng()}
	reply, err := e.spec.Run(c, args)
	c.Tx = nil
	if err != nil {
		return command.Fail(err)
	}
	return reply
}

// fewArgs is how many arguments are no work to speak of.
const fewArgs = 64

// look runs fn on this node's state at one instant, for who cannot know how long it takes:
// in a View if it is short, else once more from its beginning in a Walk.
func (s *Server) look(fn func(tx *keyspace.Tx) error) error {
	done := false
	err := s.store.View(func(tx *keyspace.Tx) (err error) {
		done = tx.Within(shortWalk, func() { err = fn(tx) })
		return err
	})
	if done || err != nil {
		return err
	}
	return s.store.Walk(fn)
}

// shortWalk is how many rows a read may look at while it holds up writers, and
// the other connections of an event loop.
const shortWalk = 1000
