package resp

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/resp/eventloop"
	"github.com/tidwall/redcon"
)

// Server serves clients of the Redis protocol from one Store.
type Server struct {
	config     Config
	store      Store
	log        *slog.Logger
	catalog    *catalog
	stats      Stats
	live       *settings
	slow       *slowlog
	latency    latency
	failures   failures
	backlog    *backlog
	batches    longBatches
	turnstiles turnstiles
	gate       *gate
	exit       *gate        // of replies
	labour     *gate        // of work for the state machine
	longKeys   *longKeys    // for which that is claimed
	preparing  *gate        // of commands whose Prepare is costly
	bulk       *gate        // of what the Store is given
	bulkDone   atomic.Int64 // by the stopwatch, when some was carried out last
	crowd      crowdScale
	pipelining pipelining
	rates      rates
	memory     memoryPeak
	census     shared[census]
	counting   shared[keyCounts]
	counted    atomic.Value // the last []keyCount
	paused     pause
	hub        *hub
	ledAt      atomic.Int64 // when the group was asked last, by the stopwatch, what it has answered
	ledFor     time.Duration
	pubsub     *pubsub
	tracking   *tracking
	events     *keyEvents
	acl        *acl
	monitors   monitors
	implied    *aclUser // default, where nobody has defined it
	started    time.Time
	sentAway   time.Time // when subscribers last were, as the node was stale; the housekeeper's

	loopback bool // only this machine can reach the listener
	listener net.Listener
	loops    *eventloop.Group // nil: each connection has its goroutine only
	flusher  *flusher
	told     turn      // of who tells what became of writes, and that reads have caught up
	endTold  func()    // ends that, made once
	trials   sync.Pool // of *keyspace.Tx, to try writes out with
	unwatch  func()
	unhear   func() // messages of other nodes
	unmiss   func() // … that have been lost

	lanes       []lane        // of the event loops
	longestStep time.Duration // the constant, but for tests
	convoys     sync.Pool     // that have ended

	stop     chan struct{} // closed when Close is called
	stopOnce sync.Once
	ctx      context.Context // of requests; ends when Close has waited enough
	cancel   context.CancelFunc
	requests patience
	conns    sync.WaitGroup // goroutines that let clients in and serve them
	drained  chan struct{}  // closed when they have ended

	runID    string // another one with each start
	mu       sync.Mutex
	sessions map[int64]*session
	lastID   atomic.Int64
}

// New makes a server and opens its listener. It serves nobody until Serve is
// called. log may be nil.
func New(config Config, store Store, log *slog.Logger) (*Server, error) {
	config = config.withDefaults()
	ln, err := net.Listen("tcp", config.Addr)
	if err != nil {
		return nil, fmt.Errorf("listening for RESP clients on %s: %w", config.Addr, err)
	}
	return NewOn(ln, config, store, log), nil
}

// NewOn is New on a listener that is open already; the server closes it.
func NewOn(ln net.Listener, config Config, store Store, log *slog.Logger) *Server {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	config = config.withDefaults()
	s := &Server{
		config:   config,
		store:    store,
		log:      log,
		catalog:  newCatalog(store.Table()),
		live:     newSettings(&config),
		hub:      newHub(),
		ledFor:   ledFor,
		started:  time.Now(),
		listener: ln,
		loopback: listensOnLoopback(ln.Addr().String()),
		sessions: map[int64]*session{},
		runID:    fortyDigits(rand.Text()),
	}
	s.slow, s.backlog, s.flusher = newSlowlog(s.live), newBacklog(&s.live.clientMemory), newFlusher()
	s.batches.limit, s.turnstiles = &s.live.clientMemory, newTurnstiles()
	s.gate, s.exit = newGate(config.LongBytes, 1, &s.stats), newGate(0, exitPeriods, &s.stats)
	s.labour, s.bulk = newGate(labourWidth, 1, &s.stats), newGate(bulkWidth, 1, &s.stats)
	s.longKeys, s.preparing = newLongKeys(), newGate(preparersFor(runtime.GOMAXPROCS(0)), 1, &s.stats)
	s.endTold = func() { s.told.end(s.flusher) }
	s.lanes, s.longestStep = s.newLanes(loopsFor(runtime.GOMAXPROCS(0))), longestStep
	s.lastID.Store(firstClientID())
	s.memory.atStart = readMemory().heap
	s.stop, s.drained = make(chan struct{}), make(chan struct{})
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.requests.parent, s.requests.limit = s.ctx, config.RequestTimeout
	s.pubsub = newPubsub(s.live, &s.stats.Lagged)
	s.tracking = newTracking(s)
	s.events = newKeyEvents(s)
	s.acl = newACL()
	s.implied = impliedDefault(config.Password)
	s.implied.compile(s.catalog)
	s.unwatch = store.Watch(s.changed)
	s.acl.doubted.Store(!store.Current())
	s.loadACL(nil)
	s.conns.Go(s.followACL)
	s.conns.Go(s.keepHouse)
	if config.Pipelining != nil {
		s.conns.Go(func() { s.pipelining.watch(s.stop, config.Pipelining) })
	}
	s.conns.Go(func() { s.flusher.run(s.stop) })
	s.unhear = store.OnBroadcast(broadcastTopic, s.hear)
	s.unmiss = store.OnMissed(broadcastTopic, s.missed)
	return s
}

// stopwatch is for how long the server has been there, whatever becomes of the
// machine's clock. To look at it takes half as long as to ask for the time, which
// counts where a command is looked at three times.
func (s *Server) stopwatch() time.Duration { return time.Since(s.started) }

// Addr is the address that clients connect to.
func (s *Server) Addr() net.Addr { return s.listener.Addr() }

// Stats gives the counters, which go on counting.
func (s *Server) Stats() *Stats { return &s.stats }

// CommandStats gives what was counted of the commands that were called at
// least once, in order of their names.
func (s *Server) CommandStats() []CommandStats { return s.catalog.stats() }

// Serve serves clients until Close is called, then returns nil, also if that was
// before.
func (s *Server) Serve() error {
	if !s.open() {
		return nil
	}
	loops, err := eventloop.New(len(s.lanes), eventloop.Hooks{
		Turned: func(loop int) { s.lanes[loop].turned() },
		Lull:   func(loop int) bool { return s.lanes[loop].lull() },
		HeldUp: func() bool { return s.config.HeldUp() != "" },
	})
	switch {
	case err == nil:
		s.loops = loops
		defer loops.Close()
	case !errors.Is(err, errors.ErrUnsupported):
		s.log.Warn("RESP clients are served without an event loop, which takes more of the processor", "error", err)
	}
	err = redcon.Serve(newGuardListener(s.listener, s), s.handle, s.welcome, s.goodbye)
	if err != nil && !s.stopping() {
		return fmt.Errorf("serving RESP clients: %w", err)
	}
	return nil
}

// open has Close wait until nobody else can come in, unless it has begun.
func (s *Server) open() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping() {
		return false
	}
	s.conns.Add(1)
	return true
}

// Close stops listening, ends all connections and waits for them. Commands
// that are being carried out are answered if they end within ctx.
func (s *Server) Close(ctx context.Context) error {
	s.stopOnce.Do(func() {
		s.mu.Lock()
		close(s.stop)
		s.mu.Unlock()
		go func() { s.conns.Wait(); close(s.drained) }()
	})
	err := s.listener.Close()
	if errors.Is(err, net.ErrClosed) {
		err = nil
	}
	for _, c := range s.connected() {
		if c.idle() > lingerTime && !c.serving.Load() && !c.guard.out.busy() {
			c.guard.kill() // the client has read its last reply long ago
		} else {
			c.guard.stopReading()
		}
	}
	select {
	case <-s.drained:
	case <-ctx.Done():
		s.cancel()
		for _, c := range s.connected() {
			c.guard.kill()
			c.giveUp()
		}
		<-s.drained
	}
	s.cancel()
	s.unwatch()
	s.unhear()
	s.unmiss()
	s.events.stop()
	return err
}

func (s *Server) stopping() bool { return isClosed(s.stop) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// nudge wakes who receives from a channel of capacity 1, unless that is done already.
func nudge(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// pause waits for d, or until the server closes.
func (s *Server) pause(d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-s.stop:
	}
}

// loopsFor is how many event loops a machine is to have: one has enough to do
// for two processors with what it leads to.
func loopsFor(processors int) int { return min(max(processors/2, 1), 8) }

// looped gives the connection to an event loop, if it is one that can be, and puts TLS on it where that is spoken.
func (s *Server) looped(conn net.Conn) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok || s.loops == nil {
		return s.secured(conn)
	}
	own, err := s.loops.Take(tcp)
	switch {
	case err != nil:
		s.log.Warn("a RESP client is served without an event loop", "error", err)
		return s.secured(conn)
	case s.config.TLS == nil:
		return own
	}
	return own.Secure(func(below net.Conn) eventloop.Session { return s.config.TLS.Server(below) })
}

// secured gives the connection over which a client who has just come speaks RESP.
func (s *Server) secured(conn net.Conn) net.Conn {
	if s.config.TLS == nil {
		return conn
	}
	return s.config.TLS.Server(conn)
}

// admit puts a guard before a client that is let in.
func (s *Server) admit(conn net.Conn) *guardConn {
	s.stats.Accepted.Add(1)
	s.stats.Clients.Add(1)
	s.live.keep(conn)
	g := newGuardConn(conn, &s.config, s.live, &s.stats, s.backlog, s.gate, &s.batches)
	s.conns.Go(func() {
		defer s.stats.Clients.Add(-1)
		g.serveOutbox()
	})
	return g
}

// welcome makes the session of a new connection.
func (s *Server) welcome(conn redcon.Conn) bool {
	s.conns.Add(1)
	s.backlog.clients.Add(1)
	guard := conn.NetConn().(*guardConn)
	c := newSession(s, guard, s.lastID.Add(1))
	conn.SetContext(c)
	s.mu.Lock()
	s.sessions[c.id] = c
	s.mu.Unlock()
	c.enter()
	if s.stopping() {
		guard.stopReading()
	}
	return true
}

// goodbye is told of a connection that has ended. redcon lets nobody in until it
// returns, and who has subscribed may have to wait for a message that is compared with
// many patterns.
func (s *Server) goodbye(conn redcon.Conn, _ error) {
	c := conn.Context().(*session)
	if c.subscriptions() > 0 {
		go s.forget(c)
		return
	}
	s.forget(c)
}

// forget ends what is left of a connection.
func (s *Server) forget(c *session) {
	defer s.conns.Done()
	defer s.backlog.clients.Add(-1)
	if errors.Is(c.guard.out.failed(), errCrowdedOut) {
		c.evict() // which counts it, and says so
	}
	c.guard.leaveGate()
	c.guard.endBatch()
	c.stopListening()
	c.stopTracking()
	s.monitors.leave(c)
	s.mu.Lock()
	delete(s.sessions, c.id)
	s.mu.Unlock()
}

// connected gives the sessions in no order.
func (s *Server) connected() []*session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.AppendSeq(make([]*session, 0, len(s.sessions)), maps.Values(s.sessions))
}

// clients gives them in the order in which they connected.
func (s *Server) clients() []*session {
	all := s.connected()
	slices.SortFunc(all, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
	return all
}

// session gives the connection of a number, nil if there is none.
func (s *Server) session(id int64) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sessions[id]
}

// handle carries out the batch that a ticket stands for.
func (s *Server) handle(conn redcon.Conn, _ redcon.Command) {
	c := conn.Context().(*session)
	defer func() {
		if p := recover(); p != nil {
			c.contain(p)
		}
	}()
	if c.guard.begun {
		c.guard.begun = false
		c.answer()
		return
	}
	if batch := c.guard.take(); len(batch) > shortBatch {
		c.serveLong(batch)
	} else {
		c.serve(batch)
	}
}

// contain is called of a panic. It costs the client its connection, because it
// is not known which of its commands were answered, and nobody else anything.
func (s *session) contain(p any) {
	s.server.log.Error("a RESP command panicked", "client", s.id, "panic", p, "stack", string(debug.Stack()))
	s.fail(fmt.Sprintf("ERR internal error, in the node's log under client=%d; the connection is closed", s.id))
}

// port is the TCP port that clients connect to; 0 if there is none.
func (s *Server) port() int {
	if a, ok := s.Addr().(*net.TCPAddr); ok {
		return a.Port
	}
	return 0
}
