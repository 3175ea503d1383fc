package resp

import (
	"github.com/parlorchat/parlor/resp/wire"
	"github.com/parlorchat/parlor/storage/command"
)

// invalidateChannel is where clients of RESP2 hear of keys that changed.
const invalidateChannel = "__redis__:invalidate"

// invalidation is one message to caches: keys, or everything. Any number of them may be told the same
// one, which is not changed once the first was. It is guarded by tracking.mu.
type invalidation struct {
	keys       []string
	requests   []uint64 // that changed the keys, of this node; only for NOLOOP
	everything bool

	messages [wire.RESP3 + 1]message // by protocol, as far as they are made
}

// invalidationOf is the message of one key.
func invalidationOf(key string, request uint64) *invalidation {
	return &invalidation{keys: []string{key}, requests: []uint64{request}}
}

// add puts a key into it, unless that is the last one's.
func (m *invalidation) add(key string, request uint64) {
	if n := len(m.keys); n == 0 || m.keys[n-1] != key || m.requests[n-1] != request {
		m.keys, m.requests = append(m.keys, key), append(m.requests, request)
	}
}

// weight is its keys, a long one counting for each heldKeyBytes of it.
func (m *invalidation) weight() (n int) {
	for _, key := range m.keys {
		n += 1 + len(key)/heldKeyBytes
	}
	return n
}

// without leaves out the keys that some requests have changed; nil: nothing is left.
func (m *invalidation) without(requests map[uint64]uint64) *invalidation {
	if len(requests) == 0 || m.everything {
		return m
	}
	rest := &invalidation{}
	for i, key := range m.keys {
		if _, own := requests[m.requests[i]]; !own {
			rest.keys = append(rest.keys, key)
		}
	}
	switch len(rest.keys) {
	case 0:
		return nil
	case len(m.keys):
		return m
	}
	return rest
}

// message gives it as a push, or for RESP2 as a message of invalidateChannel. It must not be changed.
func (m *invalidation) message(proto int) message {
	if m.messages[proto].frame == nil {
		words := []command.Reply{command.BulkString("invalidate"), m.keyList()}
		if proto == wire.RESP2 {
			words = []command.Reply{command.BulkString("message"), command.BulkString(invalidateChannel), words[1]}
		}
		m.messages[proto] = messageOf(wire.AppendPush(make([]byte, 0, 64), words, proto))
	}
	return m.messages[proto]
}

// keyList is each key once, or null.
func (m *invalidation) keyList() command.Reply {
	if m.everything {
		return command.Null()
	}
	list, seen := make([]command.Reply, 0, len(m.keys)), make(map[string]bool, len(m.keys))
	for _, key := range m.keys {
		if !seen[key] {
			seen[key] = true
			list = append(list, command.BulkString(key))
		}
	}
	return command.Array(list...)
}
