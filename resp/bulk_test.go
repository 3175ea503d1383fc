package resp

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// bulkStore tells of each request whether it is bulk.
type bulkStore struct {
	*fakeStore
	seen chan bool
}

func (s bulkStore) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	for _, r := range reqs {
		s.seen <- r.Bulk
	}
	return s.fakeStore.Propose(ctx, reqs)
}

func (s bulkStore) Submit(reqs []command.Request, limit time.Duration, done func([]command.Result), after func()) func() {
	return startBy(s.Propose, reqs, limit, done, after)
}

func TestWhoSendsMuchLetsOthersPass(t *testing.T) {
	set := frame("SET", "k", "v")
	transaction := func(n int) string { return frame("MULTI") + strings.Repeat(set, n) + frame("EXEC") }
	for name, c := range map[string]struct {
		sends    string
		requests int
		bulk     bool
	}{
		"a write":                      {set, 1, false},
		"a short pipeline":             {strings.Repeat(set, bulkCommands-1), bulkCommands - 1, false},
		"a long one":                   {strings.Repeat(set, bulkCommands), bulkCommands, true},
		"a large value":                {frame("SET", "k", strings.Repeat("v", bulkyWrites)), 1, true},
		"a read of one between writes": {set + frame("GET", "large") + set, 2, true},
		"a short transaction":          {transaction(2), 1, false},
		"a long transaction":           {transaction(bulkCommands), 1, true},
		"… that watches":               {frame("WATCH", "k") + transaction(bulkCommands), 1, true},
	} {
		store := bulkStore{newFakeStore(), make(chan bool, c.requests)}
		client := dial(t, startServer(t, Config{}, store).Addr())
		client.want("+OK", "SET", "large", strings.Repeat("v", bulkyWrites))
		<-store.seen
		client.write(c.sends)
		for range strings.Count(c.sends, "*") {
			client.read()
		}
		if len(store.seen) != c.requests {
			t.Fatalf("%s: %d requests", name, len(store.seen))
		}
		for i := range c.requests {
			if got := <-store.seen; got != c.bulk {
				t.Errorf("%s: request %d is bulk: %v", name, i, got)
			}
		}
	}
}

// While there is no leader, one client after the other sends a little.
func TestTheShortWritesOfACrowdAreBulk(t *testing.T) {
	t.Parallel()
	const bytes = bulkyWrites / 2
	set := frame("SET", "k", strings.Repeat("v", bytes-len("SETk")))
	for name, sends := range map[string]string{"in convoys": set, "by themselves": frame("MULTI") + set + frame("EXEC")} {
		t.Run(name, func(t *testing.T) {
			store := bulkStore{newFakeStore(), make(chan bool)}
			srv := startServer(t, Config{RequestTimeout: time.Hour}, store)
			var clients []*testClient
			store.leaderless.Store(true)
			for i := range crowdWeight/bytes + 1 {
				c := dial(t, srv.Addr())
				c.want(`"ready"`, "ECHO", "ready")
				c.write(sends)
				if bulk := <-store.seen; bulk != (i == crowdWeight/bytes) {
					t.Errorf("write %d is bulk: %v", i, bulk)
				}
				clients = append(clients, c)
			}
			store.leaderless.Store(false)
			for _, c := range clients {
				c.wantLast("OK", sends)
			}
			if clients[0].write(sends); <-store.seen {
				t.Error("so is one when the crowd has gone")
			}
		})
	}
}

// In a convoy each connection counts by itself, and a short write does not pass the long one before it.
func TestAllOfAConnectionIsBulkOrNone(t *testing.T) {
	set := startServer(t, Config{}, newFakeStore()).catalog.find([]byte("SET"))
	short := item{entry: set, args: command.New("SET", "k", "v")}
	long := item{entry: set, args: command.New("SET", "k", strings.Repeat("v", bulkyWrites))}
	var p proposal
	for _, items := range [][]item{{short}, {short, long, short}, {short}} {
		p.add(items)
	}
	for i, want := range []bool{false, true, true, true, false} {
		if p.requests[i].Bulk != want {
			t.Errorf("request %d is bulk: %v", i, !want)
		}
	}
}

// bulkWays each count up once, as the last thing that they do.
func bulkWays() map[string]string {
	set, count := frame("SET", "k", "v"), frame("INCR", "n")
	multi := frame("MULTI") + strings.Repeat(set, bulkCommands) + count + frame("EXEC")
	return map[string]string{
		"a pipeline that the event loop serves": strings.Repeat(set, bulkCommands) + count,
		"a longer one":                          strings.Repeat(set, 2*shortBatch) + count,
		"a large value":                         frame("HINCRBY", "h", strings.Repeat("f", bulkyWrites), "1"),
		"a transaction":                         multi,
		"a watched one":                         frame("WATCH", "w") + multi,
	}
}

// fillBulkGate is others, whose bulk lasts until the test says.
func fillBulkGate(srv *Server) (done func()) {
	turn := srv.bulk.await(0, bulkWidth, nil)
	srv.bulk.complete(turn, bulkWidth)
	return func() { srv.bulk.leave(turn) }
}

func (c *testClient) wantLast(want, commands string) {
	c.t.Helper()
	if got := c.lastReply(commands); !strings.Contains(got, want) {
		c.t.Fatalf("answered %s, want %s", got, want)
	}
}

func TestBulkWaitsBeforeTheStoreAndOthersPass(t *testing.T) {
	t.Parallel()
	for name, commands := range bulkWays() {
		t.Run(name, func(t *testing.T) {
			srv := startServer(t, Config{}, newFakeStore())
			patient, killed, quick := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
			patient.want("+PONG", "PING")
			awaitRest(t, srv)
			patient.write(commands)
			patient.wantLast(":1", commands)
			id := killed.do("CLIENT", "ID")[1:]

			done := fillBulkGate(srv)
			killed.write(commands)
			patient.write(commands)
			awaitHeldBack(t, srv, 2)
			quick.want("+OK", "SET", "short", "v")
			quick.want(":1", "CLIENT", "KILL", "ID", id)
			awaitHeldBack(t, srv, 1)
			done()
			patient.wantLast(":2", commands)
			mustBeFree(t, srv.bulk)
		})
	}
}

// The store does not take it at once, and from the third time on it is seen to change nothing.
func TestBulkThatDoesNotComeToTheStoreEndsItsTurn(t *testing.T) {
	t.Parallel()
	store := &heldStore{fakeStore: newFakeStore(), refuse: true}
	srv := startServer(t, Config{}, store)
	c, commands := dial(t, srv.Addr()), strings.Repeat(frame("DEL", "none"), bulkCommands)
	c.want("+PONG", "PING")
	awaitRest(t, srv)
	for range tryAfter + 1 {
		c.write(commands)
		c.wantLast(":0", commands)
		mustBeFree(t, srv.bulk)
		commands = frame("ECHO", "not for the event loop") + commands
	}
}

func mustBeFree(t *testing.T, g *gate) {
	t.Helper()
	waitFor(t, "all turns to have ended", func() bool {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.taken == 0 && len(g.waiting) == 0
	})
}

func TestBulkInALineThatIsStuckIsToldThatNothingWasDone(t *testing.T) {
	t.Parallel()
	for name, commands := range bulkWays() {
		t.Run(name, func(t *testing.T) {
			store := newFakeStore()
			srv := startServer(t, Config{RequestTimeout: 50 * time.Millisecond}, store)
			c, done := dial(t, srv.Addr()), fillBulkGate(srv)
			c.write(commands)
			c.wantLast("-BUSY ", commands)
			store.leaderless.Store(true)
			c.write(commands)
			c.wantLast("-CLUSTERDOWN ", commands)
			store.leaderless.Store(false)
			done()
			c.write(commands)
			c.wantLast(":1", commands)
			if srv.bulkDone.Load() == 0 {
				t.Error("the line does not count as moving")
			}
		})
	}
}

func TestBulkWaitsInALineThatMovesForAsLongAsItsClientDoes(t *testing.T) {
	t.Parallel()
	commands := bulkWays()["a longer one"]
	srv := startServer(t, Config{RequestTimeout: 20 * time.Millisecond}, newFakeStore())
	srv.bulkDone.Store(int64(time.Hour)) // as if some were done all the time
	patient, gone, done := dial(t, srv.Addr()), dial(t, srv.Addr()), fillBulkGate(srv)
	patient.write(commands)
	awaitHeldBack(t, srv, 1)
	gone.write(commands)
	awaitHeldBack(t, srv, 2)
	_ = gone.conn.Close()
	awaitHeldBack(t, srv, 1) // so the time of both is over
	caching := dial(t, srv.Addr())
	caching.want("+OK", "CLIENT", "TRACKING", "ON")
	caching.write(commands)
	caching.wantLast("-BUSY ", commands)
	patient.write(commands)
	done()
	patient.wantLast(":1", commands)
	patient.wantLast(":2", commands)
}

func TestBulkDoesNotWaitForALeaderAgainWhenThoseBeforeHave(t *testing.T) {
	t.Parallel()
	commands, store := bulkWays()["a longer one"], newFakeStore()
	srv := startServer(t, Config{RequestTimeout: time.Hour}, store)
	srv.bulkDone.Store(-int64(time.Hour))
	store.leaderless.Store(true)
	c, done := dial(t, srv.Addr()), fillBulkGate(srv)
	c.write(commands)
	awaitHeldBack(t, srv, 1)
	done()
	c.wantLast("-CLUSTERDOWN ", commands)
}

// hangingStore takes nothing at once. It tells the first key of each Propose, and waits until disk is closed.
type hangingStore struct {
	*fakeStore
	keys chan string
	disk chan struct{}
}

func (s hangingStore) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	s.keys <- string(reqs[0].Commands[0][1])
	<-s.disk
	return s.fakeStore.Propose(ctx, reqs)
}

func (hangingStore) Submit([]command.Request, time.Duration, func([]command.Result), func()) func() {
	return nil
}

func TestAnApplicationPassesTheLargeValuesOfAnImport(t *testing.T) {
	t.Parallel()
	const importers, sideBySide = 4, 2
	store := hangingStore{newFakeStore(), make(chan string, importers+1), make(chan struct{})}
	srv := startServer(t, Config{}, store)
	var clients []*testClient
	for range importers {
		c := dial(t, srv.Addr())
		c.offer(frame("SET", "large", strings.Repeat("v", bulkWidth)))
		clients = append(clients, c)
	}
	awaitHeldBack(t, srv, importers-sideBySide)
	for range sideBySide {
		<-store.keys
	}
	app, pipeline := dial(t, srv.Addr()), strings.Repeat(frame("INCR", "n"), bulkCommands)
	app.want("+PONG", "PING")
	app.write(pipeline)
	if next := <-store.keys; next != "n" {
		t.Errorf("%s is next", next)
	}
	close(store.disk)
	app.wantLast(fmt.Sprint(":", bulkCommands), pipeline)
	for _, c := range clients {
		if got := c.read(); got != "+OK" {
			t.Errorf("an importer is answered %s", got)
		}
	}
	mustBeFree(t, srv.bulk)
}
