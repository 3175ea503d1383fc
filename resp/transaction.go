package resp

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/parlorchat/parlor/resp/wire"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

var (
	errNestedMulti  = command.Errorf("ERR", "MULTI calls can not be nested")
	errWatchInside  = command.Errorf("ERR", "WATCH inside MULTI is not allowed")
	errExecAlone    = command.Errorf("ERR", "EXEC without MULTI")
	errDiscardAlone = command.Errorf("ERR", "DISCARD without MULTI")
	errExecAbort    = command.Errorf("EXECABORT", "Transaction discarded because of previous errors.")
	errManyDomain   = command.Errorf("LIMIT", fmt.Sprintf("a transaction may have %d of the chat's writes, nothing of this one will be carried out: "+
		"send them in a pipeline, or in several transactions", maxDomainWrites))
)

// maxDomainWrites is how many of the domain's writes a transaction may have. The state machine never ends these for
// their time, and some take milliseconds; so many are in a log entry of a pipeline, too.
const maxDomainWrites = 1024

// execAborted is the answer to an EXEC that is refused for a reason of its own.
func execAborted(reason error) error {
	return command.Errorf("EXECABORT", "Transaction discarded because of: "+strings.TrimPrefix(reason.Error(), "ERR "))
}

// transaction is what MULTI and WATCH keep of a connection.
type transaction struct {
	open    bool
	spoilt  bool // a command was refused: EXEC must refuse too
	queue   []item
	bytes   int // that the arguments in queue take
	domain  int // writes of the domain in queue
	watches []command.Watch
	known   map[watchedKey]uint64 // revisions of what watches holds
	keys    int                   // bytes that both take, roughly
	stale   bool                  // a watched key was another one when it was read, or could not be looked at

	// After EXEC:
	onlyReads bool            // so it is carried out as a read is
	request   command.Request // if it goes to the log
	sent      []*item         // whose commands that has
}

// watchedKey is a key of a database.
type watchedKey struct {
	db  uint8
	key string
}

// watchOverhead is what a watched key costs besides its bytes, which are there
// twice.
const watchOverhead = 128

func (t *transaction) clear() { *t = transaction{} }

func transactionCommands() []local {
	return []local{
		{
			spec: command.Spec{Name: "MULTI", Arity: 1, Flags: command.Fast, Group: "transactions", Since: "1.2.0",
				Categories: []string{"fast", "transaction"}, Summary: "Starts a transaction."},
			run: (*session).multi, immediate: true, along: true,
		},
		{
			spec: command.Spec{Name: "EXEC", Arity: 1, Group: "transactions", Since: "1.2.0",
				Categories: []string{"slow", "transaction"}, Summary: "Carries out all commands of a transaction as one step."},
			run: (*session).exec, immediate: true,
		},
		{
			spec: command.Spec{Name: "DISCARD", Arity: 1, Flags: command.Fast, Group: "transactions", Since: "2.0.0",
				Categories: []string{"fast", "transaction"}, Summary: "Gives a transaction up."},
			run: (*session).discard, immediate: true,
		},
		{
			spec: command.Spec{Name: "WATCH", Arity: -2, Flags: command.Fast, Group: "transactions", Since: "2.2.0",
				Categories: []string{"fast", "transaction"}, First: 1, Last: -1, Step: 1,
				Summary: "Makes the next EXEC do nothing if one of the keys has changed.",
				Args:    []command.Arg{{Name: "key", Type: "key", Multiple: true}}},
			run: (*session).watch, immediate: true,
		},
		{
			spec: command.Spec{Name: "UNWATCH", Arity: 1, Flags: command.Fast, Group: "transactions", Since: "2.2.0",
				Categories: []string{"fast", "transaction"}, Summary: "Forgets the watched keys."},
			run: (*session).unwatch,
		},
	}
}

func (s *session) multi([][]byte) (command.Reply, error) {
	if s.tx.open {
		return command.Reply{}, errNestedMulti
	}
	s.tx.open = true
	s.guard.beginMulti()
	s.queued.Store(0)
	return command.OK, nil
}

func (s *session) discard([][]byte) (command.Reply, error) {
	if !s.tx.open {
		return command.Reply{}, errDiscardAlone
	}
	s.closeTx()
	return command.OK, nil
}

func (s *session) closeTx() {
	s.tx.clear()
	s.guard.endMulti()
	s.queued.Store(-1)
	s.txBytes.Store(0)
}

func (s *session) weighTx() {
	bytes := int64(s.tx.bytes + s.tx.keys)
	s.server.backlog.comes(bytes - s.txBytes.Swap(bytes))
}

// queue keeps a command for EXEC, unless EXEC will refuse anyway.
func (s *session) queue(e *entry, args [][]byte) {
	if s.tx.spoilt {
		s.run.answer(command.Simple("QUEUED"))
		return
	}
	size := wire.SizeOf(args)
	s.tx.bytes += size
	s.guard.queued(size)
	if e.spec.Is(command.Module | command.Write) {
		s.tx.domain++
	}
	if err := s.tx.excess(&s.server.config); err != nil {
		s.tx.queue = nil
		s.reject(e, err)
		return
	}
	s.tx.queue = append(s.tx.queue, item{entry: e, args: args})
	s.queued.Store(int32(len(s.tx.queue)))
	s.weighTx()
	s.run.answer(command.Simple("QUEUED"))
}

// excess says why the command that was counted last has no room in the queue, or nil.
func (t *transaction) excess(cfg *Config) error {
	switch {
	case t.bytes > cfg.QueuedBytes || len(t.queue) >= cfg.QueuedCommands:
		return errBusyTx
	case t.domain > maxDomainWrites:
		return errManyDomain
	}
	return nil
}

// watch notes at which revision the keys are, as the group knows them. If the group cannot be asked, that is
// the answer, and they are watched as this node knows them: Redis's WATCH does not fail, so many a client does not look.
func (s *session) watch(args [][]byte) (command.Reply, error) {
	if s.tx.open {
		return command.Reply{}, errWatchInside
	}
	unconfirmed := s.catchUp()
	if unconfirmed != nil && s.server.config.HeldUp() != "" { // a look at them would wait as well
		s.tx.stale = true
		return command.Reply{}, storeError(unconfirmed, command.ErrUnconfirmed)
	}
	look := s.server.store.View
	if len(args) > viewReads {
		look = s.server.store.Walk
	}
	err := look(func(tx *keyspace.Tx) error {
		db := s.dbIndex()
		tx.Select(db)
		for i, key := range args[1:] {
			tx.LoadKeys(i, keyspace.Each(args[1:]))
			s.tx.watch(db, key, tx)
		}
		return nil
	})
	s.weighTx()
	s.tx.stale = s.tx.stale || err != nil
	if err := cmp.Or(unconfirmed, err); err != nil {
		return command.Reply{}, storeError(err, command.ErrUnconfirmed)
	}
	return command.OK, nil
}

// watch takes a key once: what counts is how it was when it was first watched.
func (t *transaction) watch(db uint8, key []byte, tx *keyspace.Tx) {
	if _, ok := t.known[watchedKey{db, string(key)}]; ok {
		return
	}
	if t.known == nil {
		t.known = map[watchedKey]uint64{}
	}
	revision := tx.Revision(key)
	t.known[watchedKey{db, string(key)}] = revision
	t.keys += 2*len(key) + watchOverhead
	t.watches = append(t.watches, command.Watch{DB: db, Key: key, Revision: revision})
}

// reads is told of what the client reads before MULTI. That a watched key did not
// exist, came and went again is not to be seen in its revision, and does no harm to
// who has seen nothing of it. Who has read the key meanwhile goes by what is true no
// more.
func (t *transaction) reads(tx *keyspace.Tx, it *item) {
	if len(t.known) == 0 || t.stale {
		return
	}
	for _, key := range it.entry.keys(it.args) {
		if revision, ok := t.known[watchedKey{tx.DB(), string(key)}]; ok && tx.Revision(key) != revision {
			t.stale = true
			return
		}
	}
}

func (s *session) unwatch([][]byte) (command.Reply, error) {
	s.tx.watches, s.tx.known, s.tx.keys, s.tx.stale = nil, nil, 0, false
	s.weighTx()
	return command.OK, nil
}

// exec carries out what was queued: in one log entry if any of it writes, at
// one instant of this node's state if all of it reads. What concerns only the
// connection runs afterwards; the replies stand in the order of the queue.
func (s *session) exec(args [][]byte) (command.Reply, error) {
	if !s.tx.open {
		return command.Reply{}, errExecAlone
	}
	tx, err := s.endTx()
	switch {
	case err != nil:
		return command.Reply{}, err
	case tx.stale:
		return command.NullArray(), nil
	case tx.onlyReads:
		return s.conclude(tx, s.execReads(tx, args)), nil
	}
	return s.conclude(tx, s.execWrites(tx)), nil
}

// endTx closes the open transaction and gives it, ready to be carried out, or says why it must not be.
func (s *session) endTx() (*transaction, error) {
	tx, err := s.tx, error(errExecAbort)
	if !tx.spoilt {
		err = s.permitQueue(tx.queue) // while it is open: ACL LOG tells that it was one
	}
	if s.closeTx(); err != nil {
		return nil, err
	}
	tx.placeCommands(s.dbIndex())
	s.track(tx.queue)
	tx.onlyReads = true
	for i := range tx.queue {
		if it := &tx.queue[i]; it.entry.local == nil && it.writes() {
			tx.onlyReads = false
		}
	}
	return &tx, nil
}

// shortDescription is by how many bytes the reply to a command of the server may be longer than the command, and not
// count towards mostDescribed: ECHO and CLIENT ID never do, INFO and CLIENT LIST do.
const shortDescription = 256

var errDescribedInTx = command.Errorf("ERR", "what the server says of itself is too long for one transaction; ask outside of MULTI")

// conclude gives the answer to EXEC, when the Store has done its part: stored has an element for each command,
// or says why none was carried out. It counts them, and carries out those of the connection and the server.
func (s *session) conclude(tx *transaction, stored command.Reply) command.Reply {
	if stored.Kind != command.KindArray {
		return stored
	}
	replies, described := stored.Elems[:0], 0
	for i, reply := range stored.Elems {
		it := &tx.queue[i]
		if it.entry.local != nil {
			began := time.Now()
			reply = s.execLocal(it)
			it.took = time.Since(began)
			if more := reply.Size() - it.argBytes(); more > shortDescription {
				if described > mostDescribed {
					reply = command.Fail(errDescribedInTx)
				}
				described += more
			}
		}
		s.note(it.entry, it.args, it.took, reply)
		if reply.Kind != kindNoReply {
			replies = append(replies, reply)
		}
	}
	s.trackLate(tx.queue)
	return command.Array(replies...)
}

// replies are those that its commands have, for conclude.
func (t *transaction) replies() command.Reply {
	all := make([]command.Reply, len(t.queue))
	for i := range t.queue {
		all[i] = t.queue[i].reply
	}
	return command.Array(all...)
}

// trackLate is for CLIENT TRACKING in a transaction. The commands behind it were carried out before
// it, and nobody knows whether what they have read is still true.
func (s *session) trackLate(queue []item) {
	x := s.tracker.Load()
	if x == nil {
		return
	}
	if i := slices.IndexFunc(queue, func(it item) bool { return it.entry.lower == "client|tracking" }); i >= 0 && needsTx(queue[i:]) {
		s.server.tracking.forgetAll(x)
	}
}

// track says whether what the commands read is remembered. CLIENT CACHING among them
// holds for those after it, which are carried out before it is.
func (s *session) track(queue []item) {
	if s.tracker.Load() == nil {
		return
	}
	for i := range queue {
		if queue[i].entry.lower == "client|caching" {
			_, _ = clientCaching(s, queue[i].args)
		}
		queue[i].tracked = s.tracks()
	}
}

func (s *session) execLocal(it *item) (reply command.Reply) {
	var err error
	if it.entry.seats != nil {
		reply, err = s.listAtOnce(it.entry, it.args)
	} else {
		reply, err = it.entry.local(s, it.args)
	}
	s.told.flush()
	if err != nil {
		return command.Fail(err)
	}
	return reply
}

// compose makes one request of the transaction, without what prepareQueue has rejected.
func (t *transaction) compose() {
	req := command.Request{Watches: t.watches}
	var sent []*item
	for i := range t.queue {
		it := &t.queue[i]
		if it.entry.local != nil || it.entry.spec.Prepare != nil && it.reply.Kind == command.KindError {
			continue
		}
		switch {
		case len(req.Commands) == 0:
			req.DB = it.db
		case it.db != sent[len(sent)-1].db:
			req.Selects = append(req.Selects, command.Select{Before: len(req.Commands), DB: it.db})
		}
		req.Commands = append(req.Commands, it.args)
		sent = append(sent, it)
	}
	t.request, t.sent = req, sent
}

// take gives the commands of the request their replies, and all of them or why they have none.
func (t *transaction) take(res command.Result) command.Reply {
	switch {
	case res.Err != nil:
		return command.Fail(requestError(res.Err, !t.onlyReads))
	case len(res.Replies) != len(t.sent): // a watched key has changed
		return command.NullArray()
	}
	for i, it := range t.sent {
		it.reply, it.took = res.Replies[i], res.Took
	}
	return t.replies()
}

// execWrites proposes the transaction by itself.
func (s *session) execWrites(tx *transaction) command.Reply {
	if err := s.prepareQueue(tx.queue); err != nil {
		return command.Fail(err)
	}
	if tx.compose(); len(tx.sent) == 0 {
		return tx.replies()
	}
	tx.forecastReads()
	began, exec, res := time.Now(), []item{{tx: tx}}, command.Result{}
	refusal := s.run.inTurn(exec, tx.queue, func() {
		remembered := s.rememberInLog(tx.queue)
		sent := time.Now()
		results := s.propose([]command.Request{tx.request})
		s.server.noteCommit(time.Since(sent))
		s.noteOwn(results)
		s.server.settle(results)
		res, exec[0].work = results[0], results[0].Work+results[0].FreeWork
		remembered(res.Index)
		s.run.learnLabour(exec)
	})
	if refusal != nil {
		res.Err = refusal
	}
	s.waited += time.Since(began) - res.Took
	stored := tx.take(res)
	if stored.Kind == command.KindArray {
		s.run.current = true
		s.run.learn(tx.queue)
		s.server.stats.looked(res.Looked)
	}
	return stored
}

// execReads runs a transaction that only reads by itself.
func (s *session) execReads(tx *transaction, args [][]byte) command.Reply {
	if len(tx.watches) == 0 && !needsTx(tx.queue) {
		return tx.replies()
	}
	exec := []item{{entry: s.server.catalog.find(args[0]), args: args, tx: tx}}
	s.keepPace(0)
	s.run.read(exec)
	return exec[0].reply
}

// readTogether is read for a transaction: all of it at one instant, which is also the one at which the watched keys are looked at.
func (s *session) readTogether(view *keyspace.Tx, exec *item, began time.Duration) (ended time.Duration) {
	if !command.Unchanged(view, exec.tx.watches) {
		exec.reply = command.NullArray()
		return began
	}
	queue := exec.tx.queue
	replies, size, ended := make([]command.Reply, len(queue)), 0, began
	for i := range queue {
		view.LoadAhead(i, len(queue), func(wanted []keyspace.Wanted, i int) []keyspace.Wanted { return queue[i].wants(wanted) })
		switch it := &queue[i]; {
		case it.entry.local != nil:
		case size > keyspace.MaxReply: // the client gets all replies in one
			replies[i], it.found = command.Fail(command.ErrReplyTooLarge), keyspace.Tally{}
		default:
			view.Forget()
			ended = s.readFirst(view, queue[i:], ended)
			replies[i], it.reply = it.reply, command.Reply{} // they may be thrown away
			size += replies[i].Size()
		}
	}
	exec.reply, exec.took = command.Array(replies...), ended-began
	return ended
}

// countTogether is countLookups for a transaction.
func (s *session) countTogether(view *keyspace.Tx, exec *item) {
	for i := range exec.reply.Elems {
		if it := &exec.tx.queue[i]; it.entry.local == nil {
			view.Select(it.entry.spec.Database(it.db))
			s.countLookups(view, it)
		}
	}
}

// needsTx says whether any of the commands runs in the Store.
func needsTx(queue []item) bool {
	for i := range queue {
		if queue[i].entry.local == nil {
			return true
		}
	}
	return false
}
