package resp

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/resp/wire"
	"github.com/parlorchat/parlor/testdata/long"
)

// An operator lowers and raises the number of clients while they come.
func TestMaxClientsChangesAtRuntime(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	admin := dial(t, srv.Addr())
	admin.want("+OK", "CONFIG", "SET", "maxclients", "2")
	second := dial(t, srv.Addr())
	second.want("+PONG", "PING")
	late := dial(t, srv.Addr())
	if got := late.read(); got != "-ERR max number of clients reached" {
		t.Errorf("the third of two clients was told %s", got)
	}
	admin.want("+OK", "CONFIG", "SET", "maxclients", "3")
	dial(t, srv.Addr()).want("+PONG", "PING")
	if n := srv.Stats().Refused.Load(); n != 1 {
		t.Errorf("%d clients are counted as refused, want 1", n)
	}
}

// A timeout that is set later holds for who was idle already, and for nobody
// who listens or waits.
func TestTimeoutChangesAtRuntime(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	idle, listener, waiting := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
	idle.want("+PONG", "PING")
	listener.want(`["subscribe" "c" :1]`, "SUBSCRIBE", "c")
	waiting.write(frame("BLPOP", "l", "0"))
	waitBlocked(t, srv, 1)
	admin := dial(t, srv.Addr())
	admin.want("+OK", "CONFIG", "SET", "timeout", "1")
	idle.wantClosed()
	if err := srv.Configure("timeout", "0"); err != nil { // from here on nobody is too slow
		t.Fatal(err)
	}
	again := dial(t, srv.Addr())
	again.want(":1", "PUBLISH", "c", "still here")
	if got := listener.read(); got != `["message" "c" "still here"]` {
		t.Errorf("the listener got %s", got)
	}
	again.want(":1", "RPUSH", "l", "v")
	if got := waiting.read(); got != `["l" "v"]` {
		t.Errorf("who waited got %s", got)
	}
}

// Clients that do not read use more memory together than is allowed: those that
// use most go, who asked to stay stays, and the others do not notice.
func TestClientsAreEvicted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const limit = 24 << 20
	srv := startServer(t, Config{ClientMemory: limit}, newFakeStore())
	admin := dial(t, srv.Addr())
	admin.want("+OK", "SET", "k", strings.Repeat("v", 1<<20))
	protected := dial(t, srv.Addr())
	protected.want("+OK", "CLIENT", "SETNAME", "protected")
	protected.want("+OK", "CLIENT", "NO-EVICT", "ON")
	if got := protected.do("CLIENT", "INFO"); !strings.Contains(got, " flags=e ") {
		t.Errorf("an operator is not told that he is: %s", got)
	}
	greedy := []*testClient{protected}
	for range 5 {
		greedy = append(greedy, dial(t, srv.Addr()))
	}
	for _, c := range greedy {
		c.write(strings.Repeat(frame("GET", "k"), 16)) // and never reads
	}
	waitFor(t, "somebody to be evicted", func() bool { return srv.Stats().Evicted.Load() > 0 })
	waitFor(t, "memory to be within the limit", func() bool { return srv.backlog.bytes.Load() <= limit })
	admin.want("+PONG", "PING")
	if got := admin.do("CLIENT", "LIST"); !strings.Contains(got, "name=protected") {
		t.Errorf("who asked not to be evicted is gone:\n%s", got)
	}
	if got := admin.do("INFO", "stats"); strings.Contains(got, "evicted_clients:0") {
		t.Error("INFO does not count who was evicted")
	}
	// Who stayed gets all that it asked for.
	for range 16 {
		if got := protected.read(); len(got) != 1<<20+2 {
			t.Fatalf("a reply of %d bytes", len(got))
		}
	}
}

// Subscribers do not read, and the housekeeper does not come. What waits for them stays near the limit
// all the same. Who has asked to stay stays, and so does who has little waiting.
func TestAFloodOfMessagesEvictsByItself(t *testing.T) {
	t.Parallel()
	const limit, crowd, size = 8 << 20, 20, 30 << 10
	store := &heldUpKeeper{fakeStore: newFakeStore(), came: make(chan struct{}, 1), until: t.Context().Done()}
	srv := startServer(t, Config{ClientMemory: limit}, store)
	publisher, protected, modest := dial(t, srv.Addr()), dialNarrow(t, srv.Addr()), dial(t, srv.Addr())
	protected.want("+OK", "CLIENT", "NO-EVICT", "ON")
	protected.do("SUBSCRIBE", "flood")
	modest.do("SUBSCRIBE", "trickle")
	for i := range crowd {
		dialNarrow(t, srv.Addr()).do("PSUBSCRIBE", fmt.Sprintf("floo[d%d]", i)) // so each has messages of his own
	}
	store.holds.Store(true)
	<-store.came
	const messages = limit / size * 3 / 4
	for range messages {
		publisher.do("PUBLISH", "flood", strings.Repeat("m", size))
		publisher.want(":1", "PUBLISH", "trickle", "m")
		if waits := srv.backlog.bytes.Load(); waits > limit*5/4+crowd*size {
			t.Fatalf("%d KB wait", waits>>10)
		}
	}
	waitFor(t, "those who have gone to be counted", func() bool {
		gone := crowd - srv.pubsub.size(byPattern)
		return gone > crowd/2 && srv.Stats().Evicted.Load() == gone
	})
	for range messages {
		protected.read()
		modest.read()
	}
}

// heldUpKeeper holds the housekeeper up when he asks whether the node is stale.
type heldUpKeeper struct {
	*fakeStore
	holds atomic.Bool
	came  chan struct{}
	until <-chan struct{}
}

func (s *heldUpKeeper) Stale() bool {
	if s.holds.Load() {
		nudge(s.came)
		<-s.until
	}
	return false
}

// Clients that send much and never all of it are evicted too, before they have
// given a password.
func TestIncompleteCommandsAreEvicted(t *testing.T) {
	t.Parallel()
	const clients, limit = 40, 2 << 20
	srv := startServer(t, Config{Password: "pw", ClientMemory: limit}, newFakeStore())
	part := "*10\r\n" + strings.Repeat("$16384\r\n"+strings.Repeat("x", 16384)+"\r\n", 9) + "$16384\r\n"
	for range clients {
		c := dial(t, srv.Addr())
		_, _ = io.WriteString(c.conn, part)
	}
	waitFor(t, "somebody to be evicted", func() bool { return srv.Stats().Evicted.Load() > 0 })
	waitFor(t, "memory to be within the limit", func() bool {
		total := int64(0)
		for _, c := range srv.clients() {
			total += c.memory()
		}
		return total <= limit
	})
	c := dial(t, srv.Addr())
	c.want("+OK", "AUTH", "pw")
}

// Whatever a client has the server keep for it, the operator sees who it is; it is forgotten with its
// cause; and one who does not stop is evicted. Each command is short, or its bytes are the least of it.
func TestWhatIsKeptForAClientCounts(t *testing.T) {
	const limit = 4 << 20
	numbers := func(n, size int) (all []string) {
		for i := range n {
			all = append(all, fmt.Sprintf("%-*d", size, i))
		}
		return all
	}
	each := func(size int, command ...string) func(n int) string {
		return func(n int) string {
			var frames strings.Builder
			for _, name := range numbers(n*nameOverhead/size, size) {
				frames.WriteString(frame(append(command, name)...))
			}
			return frames.String()
		}
	}
	for _, tc := range []struct {
		what string
		keep func(n int) string // commands that cost what n short names do
		end  string             // "": the client is unblocked
	}{
		{"prefixes", each(8000, "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX"), frame("CLIENT", "TRACKING", "OFF")},
		{"channels", each(8000, "SUBSCRIBE"), frame("RESET")},
		{"patterns", func(n int) string { return each(1000, "PSUBSCRIBE")(n / 2) }, frame("RESET")},
		{"watched keys", each(8000, "WATCH"), frame("UNWATCH")},
		{"a transaction", func(n int) string { return frame("MULTI") + each(8000, "GET")(n) }, frame("DISCARD")},
		{"lists", func(n int) string { return frame(slices.Concat([]string{"BLPOP"}, numbers(n, 5), []string{"0"})...) }, ""},
		{"streams", func(n int) string {
			return frame(slices.Concat([]string{"XREAD", "BLOCK", "0", "STREAMS"}, numbers(n, 5), slices.Repeat([]string{"0"}, n))...)
		}, ""},
	} {
		t.Run(tc.what, func(t *testing.T) {
			t.Parallel()
			srv := startServer(t, Config{ClientMemory: limit}, newFakeStore())
			admin, c := dial(t, srv.Addr()), dial(t, srv.Addr())
			id := strings.TrimPrefix(c.do("CLIENT", "ID"), ":")
			go func() { _, _ = io.Copy(io.Discard, c.conn) }()
			total := regexp.MustCompile(`tot-mem=(\d+)`)
			shown := func() int {
				found := total.FindStringSubmatch(admin.do("CLIENT", "LIST", "ID", id))
				if found == nil {
					t.Fatal("the client is gone")
				}
				n, _ := strconv.Atoi(found[1])
				return n
			}
			c.write(tc.keep(limit / nameOverhead / 4))
			waitFor(t, "its memory to be shown", func() bool { return shown() > limit/5 })
			if c.write(tc.end); tc.end == "" {
				waitBlocked(t, srv, 1)
				admin.want(":1", "CLIENT", "UNBLOCK", id)
			}
			waitFor(t, "its memory to be free", func() bool { return shown() < limit/10 })
			_, _ = io.WriteString(c.conn, tc.keep(limit/nameOverhead*5/4)) // it may not get to the end
			waitFor(t, "it to be evicted", func() bool { return srv.Stats().Evicted.Load() == 1 })
			waitFor(t, "all to be given back", func() bool { return srv.Stats().Clients.Load() == 1 && srv.backlog.names.Load() == 0 })
			admin.want("+PONG", "PING")
		})
	}
}

// Subscribers stand in line at a lock, and so do those who leave. Not more are let into that line than there is
// memory for; who wants little is, and who must not be evicted. Those who are turned away keep nobody from connecting.
func TestACrowdOfSubscribersIsNotLetInLine(t *testing.T) {
	t.Parallel()
	const crowd, fit, channels = 12, 4, 1000
	srv := startServer(t, Config{ClientMemory: (fit*channels + channels*3/4) * nameOverhead}, newFakeStore())
	modest, protected := dial(t, srv.Addr()), dial(t, srv.Addr())
	protected.want("+OK", "CLIENT", "NO-EVICT", "ON")
	modest.want("+PONG", "PING")
	many := []string{"SUBSCRIBE"}
	for i := range channels {
		many = append(many, strconv.Itoa(i))
	}
	srv.pubsub.mu.RLock()
	unlock := sync.OnceFunc(srv.pubsub.mu.RUnlock)
	defer unlock()
	each := namesBytes(many[1:])
	for i := range int64(crowd) {
		dial(t, srv.Addr()).write(frame(many...))
		waitFor(t, "him to be in line or gone", func() bool {
			return srv.backlog.names.Load() == min(i+1, fit)*each && srv.Stats().Evicted.Load() >= i+1-fit
		})
	}
	protected.write(frame(many...))
	waitFor(t, "who is protected to be in line", func() bool { return srv.backlog.names.Load() == (fit+1)*each })
	modest.write(frame("SUBSCRIBE", "news"))
	waitFor(t, "who is modest to be in line", func() bool { return srv.backlog.names.Load() == (fit+1)*each+namesBytes([]string{"news"}) })
	unlock()
	for _, c := range []*testClient{modest, protected} {
		if got := c.read(); !strings.Contains(got, "subscribe") {
			t.Errorf("he is told %s", got)
		}
	}
}

// A second is long enough for a gigabyte to come.
func TestLongCommandsCallForALookAtTheMemory(t *testing.T) {
	var limit atomic.Int64
	limit.Store(8 << 20)
	b := newBacklog(&limit)
	if b.comes(1 << 19); len(b.over) > 0 {
		t.Error("a sixteenth of the limit has called for one")
	}
	b.comes(-1 << 19) // it was carried out
	if b.comes(1 << 20); len(b.over) == 0 {
		t.Error("more than an eighth has not")
	}
}

// A hard limit for normal clients ends who lets more wait; a soft one ends who
// does so for long.
func TestOutputLimitsOfNormalClients(t *testing.T) {
	for name, limit := range map[string]string{"hard": "normal 2mb 0 0", "soft": "normal 0 1mb 1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := startServer(t, Config{}, newFakeStore())
			admin := dial(t, srv.Addr())
			admin.want("+OK", "SET", "k", strings.Repeat("v", 1<<20))
			admin.want("+OK", "CONFIG", "SET", "client-output-buffer-limit", limit)
			c := dial(t, srv.Addr())
			c.want("+PONG", "PING") // it is there, and counted
			c.write(strings.Repeat(frame("GET", "k"), 40))
			waitFor(t, "the client to go", func() bool { return srv.Stats().Clients.Load() == 1 })
			admin.want(fmt.Sprintf("%q", strings.Repeat("v", 1<<20)), "GET", "k")
		})
	}
}

// An operator holds up writers, and everybody.
func TestPause(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	admin, writer, reader := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
	admin.want("+OK", "SET", "k", "before")
	admin.want("+OK", "CLIENT", "PAUSE", "1000000", "WRITE")
	writer.write(frame("GET", "k") + frame("SET", "k", "after") + frame("GET", "k"))
	if got := writer.read(); got != `"before"` {
		t.Errorf("what stands before a write in a pipeline was answered with %s", got)
	}
	tx := dial(t, srv.Addr())
	tx.want("+OK", "MULTI")
	tx.want("+QUEUED", "SET", "k2", "v")
	tx.write(frame("EXEC"))
	waitBlocked(t, srv, 2)
	if got := admin.do("CLIENT", "LIST"); !strings.Contains(got, "flags=b ") || !strings.Contains(got, "flags=xb ") {
		t.Errorf("CLIENT LIST does not show who is held up: %s", got)
	}
	for range 10 {
		reader.want(`"before"`, "GET", "k")
	}
	admin.want("+OK", "CLIENT", "UNPAUSE")
	if got := writer.read() + writer.read(); got != `+OK"after"` {
		t.Errorf("after the pause the writer got %s", got)
	}
	if got := tx.read(); got != "[+OK]" {
		t.Errorf("after the pause the transaction got %s", got)
	}
	began := time.Now()
	admin.want("+OK", "CLIENT", "PAUSE", "50", "ALL")
	reader.want(`"after"`, "GET", "k")
	if took := time.Since(began); took < 50*time.Millisecond {
		t.Errorf("a read was answered %v after the beginning of a pause of 50 ms", took)
	}
	admin.want("+OK", "CLIENT", "PAUSE", "1000000", "ALL")
	reader.write(frame("GET", "k"))
	waitBlocked(t, srv, 1)
	admin.want("+OK", "CLIENT", "UNPAUSE")
	if got := reader.read(); got != `"after"` {
		t.Errorf("after the pause of all the reader got %s", got)
	}
}

// Who goes while a pause holds its write up, is sent away, or may not write any
// more, has written nothing.
func TestPauseCarriesOutNothingOfThoseWhoAreGone(t *testing.T) {
	srv := startServer(t, Config{Password: "pw"}, newFakeStore())
	admin := dial(t, srv.Addr())
	admin.want("+OK", "AUTH", "pw")
	for name, leave := range map[string]func(c *testClient){
		"closes":  func(c *testClient) { c.conn.Close() },
		"killed":  func(*testClient) { admin.want(":1", "CLIENT", "KILL", "USER", "killed") },
		"deleted": func(*testClient) { admin.want(":1", "ACL", "DELUSER", "deleted") },
		"reader": func(c *testClient) {
			admin.want("+OK", "ACL", "SETUSER", "reader", "-set")
			admin.want("+OK", "CLIENT", "UNPAUSE")
			if got := c.read(); !strings.HasPrefix(got, "-NOPERM") {
				t.Errorf("who may not write any more is told %s", got)
			}
		},
	} {
		admin.want("+OK", "ACL", "SETUSER", name, "on", ">p", "~*", "+@all")
		admin.want("+OK", "CLIENT", "PAUSE", "1000000", "WRITE")
		c := dial(t, srv.Addr())
		c.want("+OK", "AUTH", name, "p")
		c.write(frame("SET", name, "v"))
		waitBlocked(t, srv, 1)
		leave(c)
		waitBlocked(t, srv, 0)
		admin.want("nil", "GET", name)
		admin.want("+OK", "CLIENT", "UNPAUSE")
	}
	admin.want("+OK", "CLIENT", "PAUSE", "1000000", "ALL")
	other := dial(t, srv.Addr())
	other.want("+OK", "AUTH", "pw")
	other.want("+OK", "CLIENT", "UNPAUSE")
}

// Slow commands are noted where a threshold was set.
func TestLatencyMonitor(t *testing.T) {
	srv := startServer(t, Config{Debug: true}, newFakeStore())
	c := dial(t, srv.Addr())
	c.want("+OK", "DEBUG", "SLEEP", "0.002")
	c.want("[]", "LATENCY", "LATEST")
	c.want("+OK", "CONFIG", "SET", "latency-monitor-threshold", "2")
	c.want("+OK", "DEBUG", "SLEEP", "0.002")
	c.want("+OK", "CONFIG", "SET", "latency-monitor-threshold", "3600000")
	if got := c.do("LATENCY", "LATEST"); !strings.HasPrefix(got, `[["command" :`) {
		t.Errorf("LATENCY LATEST gives %s", got)
	}
	if got := c.do("LATENCY", "HISTORY", "command"); !strings.HasPrefix(got, "[[:") {
		t.Errorf("LATENCY HISTORY gives %s", got)
	}
	if got := c.do("LATENCY", "GRAPH", "command"); !strings.Contains(got, "#") {
		t.Errorf("LATENCY GRAPH gives %s", got)
	}
	if got := c.do("LATENCY", "DOCTOR"); !strings.Contains(got, "command: ") || !strings.Contains(got, "SLOWLOG GET") {
		t.Errorf("LATENCY DOCTOR says %s", got)
	}
	c.want(":1", "LATENCY", "RESET")
	c.want("[]", "LATENCY", "LATEST")
}

// What CONFIG RESETSTAT forgets, and what it does not.
func TestResetStats(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	c.want("+PONG", "PING")
	c.want("-ERR unknown command 'NOSUCH', with args beginning with: ", "NOSUCH")
	c.want("+OK", "CONFIG", "RESETSTAT")
	info := c.do("INFO", "everything")
	for _, gone := range []string{"cmdstat_ping", "errorstat_ERR", "latency_percentiles_usec_ping"} {
		if strings.Contains(info, gone) {
			t.Errorf("INFO still tells of %s", gone)
		}
	}
	if !strings.Contains(info, "connected_clients:1") {
		t.Error("the connection is not counted any more")
	}
}

// INFO has the percentiles that were asked for.
func TestLatencyPercentiles(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	c.do("PING")
	c.want(`["latency-tracking-info-percentiles" "50 99 99.9"]`, "CONFIG", "GET", "latency-tracking-info-percentiles")
	if got := c.do("INFO", "latencystats"); !regexp.MustCompile(`latency_percentiles_usec_ping:p50=\d+\.000,p99=\d+\.000,p99\.9=\d+\.000`).MatchString(got) {
		t.Errorf("INFO latencystats says %s", got)
	}
	c.want("-ERR CONFIG SET failed (possibly related to argument 'latency-tracking-info-percentiles') - latency-tracking-info-percentiles must be between 0.0 and 100.0",
		"CONFIG", "SET", "latency-tracking-info-percentiles", "50 100.1")
	c.want("+OK", "CONFIG", "SET", "latency-tracking-info-percentiles", "0.0 100.0")
	if got := c.do("INFO", "latencystats"); !regexp.MustCompile(`latency_percentiles_usec_ping:p0=\d+\.000,p100=\d+\.000\\r`).MatchString(got) {
		t.Errorf("INFO latencystats says %s", got)
	}
}

// timeout is for clients that do nothing: not for one that is in the midst of
// sending a command or of taking a reply, that waits for one, or has just done so.
func TestWhoIsBusyIsNotIdle(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	other, c := dial(t, srv.Addr()), dial(t, srv.Addr())
	large := strings.Repeat("x", 15<<20) // more than sockets hold
	other.want("+PONG", "PING")
	c.want("+PONG", "PING")
	session := srv.clients()[1]
	look := func() { // an hour after the client has sent its last command
		session.lastUsed.Store(int64(srv.stopwatch() - time.Hour))
		srv.endIdle()
	}
	other.want("+OK", "CONFIG", "SET", "timeout", "600")

	set := frame("SET", "large", large)
	c.write(set[:len(set)/2])
	waitFor(t, "half of the command", func() bool { return session.guard.held.Load() > 1<<20 })
	look()
	c.write(set[len(set)/2:])
	if got := c.read(); got != "+OK" {
		t.Errorf("SET answered %s", got)
	}
	look()
	c.write(frame("GET", "large"))
	waitFor(t, "the reply to wait", func() bool { return session.guard.out.waiting() > 1<<20 })
	look()
	if got := c.read(); got != strconv.Quote(large) {
		t.Errorf("GET answered %.40s", got)
	}
	look()
	c.write(frame("BLPOP", "jobs", "0"))
	waitBlocked(t, srv, 1)
	look()
	other.want(":1", "RPUSH", "jobs", "job")
	if got := c.read(); got != `["jobs" "job"]` {
		t.Errorf("BLPOP answered %s", got)
	}
	look()
	c.want("+PONG", "PING")

	waitFor(t, "the client to be ended", func() bool {
		session.restFor(time.Hour)
		srv.endIdle()
		return session.expelled.Load()
	})
	c.wantClosed()
}

// restFor makes it seem that the client has done nothing for so long.
func (s *session) restFor(d time.Duration) {
	since := int64(s.server.stopwatch() - d)
	s.lastUsed.Store(since)
	s.busyAt.Store(since)
}

// What MULTI and WATCH keep counts as the client's memory, with what many short
// arguments cost, until it is given up.
func TestTransactionsCountAsMemory(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	c.want("+PONG", "PING")
	session := srv.clients()[0]
	keeps := func(what string, atLeast int64) {
		t.Helper()
		if n := session.txBytes.Load(); n < atLeast || atLeast == 0 && n > 0 {
			t.Errorf("%s: %d bytes are counted, want %d", what, n, atLeast)
		}
	}
	long := strings.Repeat("k", 1<<20)
	c.want("+OK", "WATCH", long, "k")
	keeps("a long key is watched", 1<<20)
	once := session.txBytes.Load()
	c.want("+OK", "WATCH", "k", long, long)
	if n := session.txBytes.Load(); n != once {
		t.Errorf("keys that are watched again take %d bytes more", n-once)
	}
	c.want("+OK", "UNWATCH")
	keeps("no key is watched", 0)
	many := make([]string, 10_000)
	c.want("+OK", "MULTI")
	c.want("+QUEUED", append([]string{"EXISTS"}, many...)...)
	keeps("many empty arguments are queued", int64(len(many)*wire.ArgOverhead))
	c.want("+RESET", "RESET")
	keeps("the transaction was given up", 0)

	for i := range many {
		many[i] = strconv.Itoa(i)
	}
	c.want("+OK", append([]string{"WATCH"}, many...)...)
	store.mu.Lock()
	defer store.mu.Unlock()
	if store.walks == 0 {
		t.Error("writers wait while a client begins to watch many keys")
	}
}

// Who has sent a long pipeline does not keep the room for it while there is nothing
// to do.
func TestIdleClientsHaveShortBuffers(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	c.want("+PONG", "PING")
	session := srv.clients()[0]
	if session.guard.socket == nil {
		t.Skip("there is no event loop on this system")
	}
	waitFor(t, "a long buffer", func() bool {
		const n = 10_000
		c.write(strings.Repeat(frame("PING"), n))
		for range n {
			c.read()
		}
		return session.guard.room.Load() > minReadBuffer
	})
	session.lastUsed.Store(int64(srv.stopwatch() - time.Hour))
	waitFor(t, "a short buffer", func() bool {
		srv.shrink()
		return session.guard.room.Load() == minReadBuffer
	})
	c.want("+PONG", "PING")
}

// A pipeline that just fills the buffer looks as if more was to come.
func TestAClientRestsAfterAPipelineThatFillsItsBuffer(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	c.want("+PONG", "PING")
	guard := srv.clients()[0].guard
	if guard.socket == nil {
		t.Skip("there is no event loop on this system")
	}
	const ping = "PING  \r\n"
	c.write(strings.Repeat(ping, minReadBuffer/len(ping)))
	for range minReadBuffer / len(ping) {
		c.read()
	}
	waitFor(t, "a rest with a short buffer", func() bool {
		return guard.socket.Resting() && guard.room.Load() == minReadBuffer
	})
	c.want("+PONG", "PING")
}

// A client's name for itself is kept in many places.
func TestClientNamesAreBounded(t *testing.T) {
	c := dial(t, startServer(t, Config{}, newFakeStore()).Addr())
	name := strings.Repeat("n", maxClientName)
	c.want("+OK", "CLIENT", "SETNAME", name)
	c.want("-ERR Client names cannot be longer than 1024 bytes.", "CLIENT", "SETNAME", name+"n")
	c.want("-ERR Client names cannot be longer than 1024 bytes.", "HELLO", "3", "SETNAME", name+"n")
	c.want("-ERR lib-name cannot be longer than 1024 bytes.", "CLIENT", "SETINFO", "LIB-NAME", name+"n")
	c.want(`"`+name+`"`, "CLIENT", "GETNAME")
}
