package resp

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

// popForm describes a command that removes elements and waits if there is
// none. The Store answers null then and does not wait.
type popForm struct {
	typ     keyspace.Type // of the keys that it removes from
	timeout int           // place of the timeout; negative: from the end
	source  bool          // it removes from the first key only
	// simple says that nothing can be wrong with the other arguments of a
	// call, so that it need not be tried to know.
	simple func(args [][]byte) bool
}

// popFormOf gives nil for a command of another form.
func popFormOf(name string) *popForm {
	always := func([][]byte) bool { return true }
	switch name {
	case "BLPOP", "BRPOP":
		return &popForm{typ: keyspace.List, timeout: -1, simple: always}
	case "BRPOPLPUSH":
		return &popForm{typ: keyspace.List, timeout: -1, source: true, simple: always}
	case "BLMOVE":
		return &popForm{typ: keyspace.List, timeout: -1, source: true,
			simple: func(args [][]byte) bool { return isListEnd(args[3]) && isListEnd(args[4]) }}
	case "BLMPOP":
		return &popForm{typ: keyspace.List, timeout: 1, simple: func([][]byte) bool { return false }}
	case "BZPOPMIN", "BZPOPMAX":
		return &popForm{typ: keyspace.ZSet, timeout: -1, simple: always}
	case "BZMPOP":
		return &popForm{typ: keyspace.ZSet, timeout: 1, simple: func([][]byte) bool { return false }}
	}
	return nil
}

func isListEnd(arg []byte) bool {
	return bytes.EqualFold(arg, []byte("LEFT")) || bytes.EqualFold(arg, []byte("RIGHT"))
}

// limit reads how long a call is to wait; 0: for ever.
func (f *popForm) limit(args [][]byte) (time.Duration, error) {
	at := f.timeout
	if at < 0 {
		at += len(args)
	}
	ms, err := redis.ParseWait(args[at], time.Now().UnixMilli())
	if err != nil {
		return 0, err
	}
	return waitOf(ms), nil
}

// keys gives those that the call waits for.
func (f *popForm) keys(e *entry, args [][]byte) [][]byte {
	keys := e.keys(args)
	if f.source {
		keys = keys[:min(len(keys), 1)]
	}
	return keys
}

// blockPop carries out a command that removes elements. Those of this node
// who wait for one key get its elements in the order in which they came: each
// waits for its turn, and lets the next one look when its removal is on its way, or
// when it leaves.
func (s *session) blockPop(e *entry, args [][]byte) command.Reply {
	limit, err := e.pop.limit(args)
	if err != nil {
		return command.Fail(err)
	}
	hub, keys := s.server.hub, e.pop.keys(e, args)
	if !s.mayKeep(&s.names.keys, namesBytes(keys)) {
		return noReply
	}
	w := hub.queue(s.dbIndex(), keys, e.pop.typ, nil)
	defer s.endWait(w)
	if reply := s.popSeen(e, args, w); !reply.IsNull() && !happenedNot(reply) {
		return reply
	}
	return s.await(blockedCall{e: e, w: w, limit: limit, try: func(first bool) command.Reply {
		due := args
		if !first || e.pop.simple(args) && !hub.isFirst(w) {
			due = s.duePop(e, args, w, first) // others may wait for the same keys: they come first
		}
		if due == nil {
			return command.Null()
		}
		items := s.itemOf(e, due)
		if s.run.inVain(items, nil) {
			s.tried += items[0].took
			return items[0].reply
		}
		return s.remove(w, items)
	}})
}

// popSeen removes what this node sees at the key although its state may be older than the call: the log
// tells whether it is still there. So who finds something has not asked the group before. Of
// several keys another one may have got something first.
func (s *session) popSeen(e *entry, args [][]byte, w *waiter) command.Reply {
	if len(w.keys) > 1 || !s.server.isLed() {
		return command.Null()
	}
	due := s.duePop(e, args, w, false)
	if due == nil {
		return command.Null()
	}
	return s.remove(w, s.itemOf(e, due))
}

// remove sends a removal to the log. Null: there was nothing any more.
func (s *session) remove(w *waiter, items []item) command.Reply {
	s.proposeIfRoom(items, func() { s.server.hub.removing(w) })
	s.tried += items[0].took
	reply := items[0].reply
	if reply.IsNull() || happenedNot(reply) {
		s.server.hub.returned(w)
	}
	return reply
}

// duePop gives the call with those keys only that have elements, in this node's
// state, which it is the waiter's turn to remove: what is at the others is for who
// came before. Where there are none it gives nil. Keys of another type, which the Store
// answers, count for who has just come; who waits already does not look at them.
func (s *session) duePop(e *entry, args [][]byte, w *waiter, comes bool) [][]byte {
	due := map[string]bool{}
	_ = s.server.store.View(func(tx *keyspace.Tx) error {
		tx.PresumeNothing() // the log tells whether it has expired
		tx.Select(s.dbIndex())
		for _, key := range w.keys {
			switch tx.Type([]byte(key)) {
			case keyspace.None:
			case e.pop.typ:
				before, its := s.server.hub.turn(w, key)
				due[key] = its && (before == 0 || length(tx, key, e.pop.typ) > int64(before))
			default:
				due[key] = comes
			}
		}
		return nil
	})
	return e.pop.only(args, due)
}

func length(tx *keyspace.Tx, key string, typ keyspace.Type) (n int64) {
	if typ == keyspace.List {
		n, _ = tx.LLen([]byte(key))
	} else {
		n, _ = tx.ZLen([]byte(key))
	}
	return n
}

// only gives a call with some of its keys; nil: with none.
func (f *popForm) only(args [][]byte, some map[string]bool) [][]byte {
	first, last := 1, len(args)-1
	switch {
	case f.source:
		last = 2
	case f.timeout > 0: // and the number of keys behind it
		first = f.timeout + 2
		last = first + len(numKeys(args, first-1))
	}
	keys := slices.DeleteFunc(slices.Clone(args[first:last]), func(key []byte) bool { return !some[string(key)] })
	if len(keys) == 0 {
		return nil
	}
	call := slices.Concat(args[:first], keys, args[last:])
	if f.timeout > 0 {
		call[first-1] = strconv.AppendInt(nil, int64(len(keys)), 10)
	}
	return call
}

// retryDelay is how long a waiting command lets the group choose a leader
// before it tries again.
const retryDelay = 100 * time.Millisecond

// happenedNot says whether a reply tells that nothing was done and that trying
// again may help.
func happenedNot(r command.Reply) bool {
	if r.Kind != command.KindError {
		return false
	}
	text := string(r.Str)
	return text == command.ErrBusy.Error() || strings.HasPrefix(text, "CLUSTERDOWN ") && !isClosing(r)
}

// isClosing says whether a reply tells that the node is stopping.
func isClosing(r command.Reply) bool {
	return r.Kind == command.KindError && string(r.Str) == command.ErrClosing.Error()
}
