package resp

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// housePeriod is how often connections are looked at.
const housePeriod = time.Second

// backlog counts the bytes that all outboxes keep, and calls for eviction
// when they become too many.
type backlog struct {
	bytes   atomic.Int64
	came    atomic.Int64  // of long commands, since they last called for a look
	names   atomic.Int64  // that all connections wait for: names.go
	clients atomic.Int64  // those that have ended count until they have given all back
	limit   *atomic.Int64 // 0: any
	over    chan struct{} // capacity 1
}

func newBacklog(limit *atomic.Int64) *backlog {
	return &backlog{limit: limit, over: make(chan struct{}, 1)}
}

func (b *backlog) add(n int) {
	if total, limit := b.bytes.Add(int64(n)), b.limit.Load(); n > 0 && limit > 0 && total > limit {
		b.tell()
	}
}

// comes is told of bytes that a connection has sent, or has the server keep. On a fast line many times the limit
// would come between two looks of the housekeeper.
func (b *backlog) comes(n int64) {
	if limit := b.limit.Load(); n > 0 && limit > 0 && b.came.Add(n) > limit/8 {
		b.came.Store(0)
		b.tell()
	}
}

// share is what each connection has of the limit.
func (b *backlog) share() int64 { return b.limit.Load() / max(b.clients.Load(), 1) }

// overrun says whether the housekeeper has not kept up: there is a quarter more than the limit.
func (b *backlog) overrun() bool {
	limit := b.limit.Load()
	return limit > 0 && b.bytes.Load()-limit > limit/4
}

// tell makes the housekeeper look now.
func (b *backlog) tell() {
	nudge(b.over)
}

// keepHouse looks at all connections now and then: those that are idle for too
// long, that let too much wait, or that together use too much memory are
// ended.
func (s *Server) keepHouse() {
	tick := time.NewTicker(housePeriod)
	defer tick.Stop()
	for {
		select {
		case <-s.stop:
			return
		case <-s.backlog.over:
		case now := <-tick.C:
			s.rates.sample(now, &s.stats)
			s.watchGroup(now)
			s.endIdle()
			s.endSlow(now)
			s.shrink()
		}
		s.evict()
	}
}

// endIdle ends connections that have done nothing for so long as timeout says
// now: those that wait for their next command know the timeout as it was.
func (s *Server) endIdle() {
	limit := time.Duration(s.live.idleTimeout.Load())
	if limit <= 0 {
		return
	}
	for _, c := range s.connected() {
		if c.busy() {
			c.busyAt.Store(int64(s.stopwatch()))
		}
		idle := min(c.idle(), s.stopwatch()-time.Duration(c.busyAt.Load()))
		if idle > limit && c.class() == classNormal && !c.monitoring.Load() && !c.expelled.Swap(true) {
			s.stats.TimedOut.Add(1)
			c.guard.kill()
		}
	}
}

// busy says whether a command is on its way here or is carried out, or replies are
// on their way to the client. Each of these has limits of its own.
func (s *session) busy() bool {
	return s.serving.Load() || s.guard.held.Load() > 0 || s.guard.out.waiting() > 0
}

// endSlow ends connections that have let more than the soft limit wait for
// longer than is granted.
func (s *Server) endSlow(now time.Time) {
	for _, c := range s.connected() {
		limit := s.live.limit(c.class())
		if limit.soft == 0 || int64(c.guard.out.waiting()) <= limit.soft {
			c.slowSince.Store(0)
			continue
		}
		since := c.slowSince.Load()
		if since == 0 {
			c.slowSince.Store(now.UnixMilli())
		} else if now.UnixMilli()-since >= limit.patience.Milliseconds() && !c.expelled.Swap(true) {
			s.stats.Lagged.Add(1)
			c.guard.kill()
		}
	}
}

// shrink takes the room for long pipelines away from clients who have sent nothing
// for a while: thousands who rest would keep it.
func (s *Server) shrink() {
	for _, c := range s.connected() {
		if c.guard.room.Load() > minReadBuffer && c.idle() > housePeriod && c.guard.socket != nil && c.guard.socket.Resting() {
			c.guard.socket.Wake() // who finds nothing to read then
		}
	}
}

// evict ends connections, those that use most memory first, until what all use
// is within maxmemory-clients. Those that asked not to be are left.
func (s *Server) evict() {
	limit := s.live.clientMemory.Load()
	if limit <= 0 {
		return
	}
	type user struct {
		*session
		bytes int64
	}
	var users []user
	total := int64(0)
	for _, c := range s.connected() {
		n := c.memory()
		if total += n; !c.guard.out.noEvict.Load() {
			users = append(users, user{c, n})
		}
	}
	if total <= limit {
		return
	}
	slices.SortFunc(users, func(a, b user) int { return cmp.Or(cmp.Compare(b.bytes, a.bytes), cmp.Compare(b.id, a.id)) })
	for ; total > limit && len(users) > 0; users = users[1:] {
		total -= users[0].bytes
		users[0].evict()
	}
}

// evict ends the connection for the memory that it uses, from any goroutine.
func (s *session) evict() {
	if !s.expelled.Swap(true) {
		s.server.stats.Evicted.Add(1)
		s.server.log.Warn("a RESP client was evicted: all together use more memory than maxmemory-clients", "client", s.describe(0))
		s.guard.kill()
	}
}

// connectionMemory is what a connection costs that does nothing.
const connectionMemory = 16 << 10

// memory estimates what the connection uses: replies that wait, bytes of the
// command that is coming in, what MULTI and WATCH keep, and the keys, prefixes and channels that it waits for.
func (s *session) memory() int64 {
	n := connectionMemory + int64(s.guard.out.memory()) + s.guard.held.Load() + s.guard.room.Load() + s.txBytes.Load() + s.names.bytes()
	if s.guard.socket != nil {
		n += int64(s.guard.socket.Memory())
	}
	return n
}

// class says which output limits hold for the connection.
func (s *session) class() clientClass {
	if s.subscriptions() > 0 {
		return classPubsub
	}
	return classNormal
}

// rates remember counters of the last seconds, for INFO.
type rates struct {
	commands, bytesIn, bytesOut atomic.Int64 // a second
	last                        [3]int64
	at                          time.Time
}

// sample is called by one goroutine.
func (r *rates) sample(now time.Time, st *Stats) {
	current := [3]int64{st.Commands.Load(), st.BytesIn.Load(), st.BytesOut.Load()}
	if !r.at.IsZero() {
		if passed := now.Sub(r.at).Seconds(); passed > 0 {
			for i, to := range []*atomic.Int64{&r.commands, &r.bytesIn, &r.bytesOut} {
				to.Store(max(int64(float64(current[i]-r.last[i])/passed), 0))
			}
		}
	}
	r.last, r.at = current, now
}

func (r *rates) reset() {
	r.commands.Store(0)
	r.bytesIn.Store(0)
	r.bytesOut.Store(0)
}
