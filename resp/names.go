package resp

import "sync/atomic"

// A connection is found by the names that it waits for: the keys of a call that blocks, the prefixes
// of CLIENT TRACKING, channels. A name of five bytes costs hundreds that way, and who is evicted gives
// them back only when it is his turn at a lock. So the housekeeper would come too late for a crowd:
// memory for names is asked for before it is taken.

// nameOverhead is what a name costs besides its bytes.
const nameOverhead = 384

// names is the memory that those of one connection take.
type names struct{ keys, prefixes, channels atomic.Int64 }

func (n *names) bytes() int64 { return n.keys.Load() + n.prefixes.Load() + n.channels.Load() }

func namesBytes[Name string | []byte](all []Name) (n int64) {
	for _, name := range all {
		n += int64(nameOverhead + len(name))
	}
	return n
}

// mayKeep adds bytes to a kind of the connection's names. But if names alone would be more than
// maxmemory-clients then, and these more than a connection's share of it, it ends the connection.
func (s *session) mayKeep(kind *atomic.Int64, bytes int64) bool {
	all, before := s.server.backlog, kind.Load()
	s.keeps(kind, before+bytes)
	limit := all.limit.Load()
	if limit <= 0 || all.names.Load() <= limit || s.names.bytes() <= all.share() || s.guard.out.noEvict.Load() {
		all.comes(bytes)
		return true
	}
	s.evict()
	s.keeps(kind, before)
	s.end()
	return false
}

// keeps tells what a kind of the connection's names takes now, which is no more than was asked for.
func (s *session) keeps(kind *atomic.Int64, bytes int64) {
	s.server.backlog.names.Add(bytes - kind.Swap(bytes))
}
