package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// Workers that wait for one list get its elements in the order in which they
// came, each one.
func TestWorkersAreServedInTheirOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		wait, push []string
		reply      string // of the i-th element
	}{
		{[]string{"BLPOP", "q", "0"}, []string{"RPUSH", "q"}, `["q" "%d"]`},
		{[]string{"BRPOP", "other", "q", "0"}, []string{"LPUSH", "q"}, `["q" "%d"]`},
		{[]string{"BLMOVE", "q", "done", "LEFT", "RIGHT", "0"}, []string{"RPUSH", "q"}, `"%d"`},
		{[]string{"BLMPOP", "0", "2", "other", "q", "LEFT"}, []string{"RPUSH", "q"}, `["q" ["%d"]]`},
	} {
		t.Run(c.wait[0], func(t *testing.T) {
			srv := startServer(t, Config{}, newFakeStore())
			producer := dial(t, srv.Addr())
			var workers []*testClient
			for i := range 8 {
				w := dial(t, srv.Addr())
				w.write(frame(c.wait...))
				waitBlocked(t, srv, int64(i+1))
				workers = append(workers, w)
			}
			producer.do(append(slices.Clone(c.push), "0")...)
			producer.do(append(slices.Clone(c.push), "1", "2", "3", "4")...)
			for i, w := range workers[:5] {
				if got, want := w.read(), fmt.Sprintf(c.reply, i); got != want {
					t.Errorf("worker %d got %s, want %s", i, got, want)
				}
			}
			waitBlocked(t, srv, 3)
			// A newcomer stands behind them.
			late := dial(t, srv.Addr())
			late.write(frame(c.wait...))
			waitBlocked(t, srv, 4)
			producer.do(append(slices.Clone(c.push), "5", "6", "7", "8", "9")...)
			for i, w := range append(workers[5:], late) {
				if got, want := w.read(), fmt.Sprintf(c.reply, i+5); got != want {
					t.Errorf("worker %d got %s, want %s", i+5, got, want)
				}
			}
			producer.want(":1", "LLEN", "q")
			noQueues(t, srv)
		})
	}
}

// Workers of one list do not wait for each other's writes, and what is there goes out in
// their order all the same.
func TestWorkersRemoveTogether(t *testing.T) {
	store := newFakeStore()
	const workers = 5
	var under sync.WaitGroup
	store.disk = func(first command.Args) {
		if string(first[0]) == "BLPOP" { // none is carried out before all are on their way
			under.Done()
			under.Wait()
		}
	}
	srv := startServer(t, Config{}, store)
	producer := dial(t, srv.Addr())
	for round := range 3 {
		var waiting []*testClient
		for i := range workers {
			w := dial(t, srv.Addr())
			w.write(frame("BLPOP", "q", "0"))
			waitBlocked(t, srv, int64(i+1))
			waiting = append(waiting, w)
		}
		under.Add(workers)
		producer.want(fmt.Sprint(":", workers), "RPUSH", "q", "0", "1", "2", "3", "4")
		for i, w := range waiting {
			if got, want := w.read(), fmt.Sprintf(`["q" "%d"]`, i); got != want {
				t.Errorf("round %d: worker %d got %s, want %s", round, i, got, want)
			}
		}
	}
	noQueues(t, srv)
}

// Workers at a follower do not each ask the leader, before they remove something, whether the
// group is led: what it has answered to one just now holds for all.
func TestWorkersAskTheLeaderOnce(t *testing.T) {
	store := newFakeStore()
	store.follower = true
	srv := startServer(t, Config{}, store)
	srv.ledFor = time.Hour
	producer := dial(t, srv.Addr())
	var workers []*testClient
	for i := range 5 {
		w := dial(t, srv.Addr())
		w.write(frame("BLPOP", "q", "0"))
		waitBlocked(t, srv, int64(i+1))
		workers = append(workers, w)
	}
	before := store.asked.Load()
	producer.want(":5", "RPUSH", "q", "0", "1", "2", "3", "4")
	for i, w := range workers {
		if got, want := w.read(), fmt.Sprintf(`["q" "%d"]`, i); got != want {
			t.Errorf("worker %d got %s, want %s", i, got, want)
		}
	}
	producer.want(":1", "RPUSH", "q", "5")
	workers[0].want(`["q" "5"]`, "BLPOP", "q", "0")
	if asked := store.asked.Load() - before; asked != 0 {
		t.Errorf("the leader was asked %d times more", asked)
	}
	store.leaderless.Store(true) // nobody counts on an answer from before
	workers[0].want("nil-array", "BLPOP", "q", "0.01")
	if asked := store.asked.Load() - before; asked != 1 {
		t.Errorf("when nobody seems to lead, the leader was asked %d times", asked)
	}
	noQueues(t, srv)
}

// A list and a sorted set under one name do not stand in each other's way, and
// waiting costs no log entries.
func TestWaitingForTypes(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	lists, sets, p := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
	lists.write(frame("BLPOP", "k", "0"))
	waitBlocked(t, srv, 1)
	sets.write(frame("BZPOPMAX", "k", "0"))
	waitBlocked(t, srv, 2)
	p.want(":2", "ZADD", "k", "1", "a", "2", "b")
	if got := sets.read(); got != `["k" "b" "2"]` {
		t.Errorf("who waits for a sorted set got %s", got)
	}
	store.mu.Lock()
	before := len(store.proposals)
	store.mu.Unlock()
	p.want("+OK", "SET", "k", "x")
	p.want(":1", "DEL", "k")
	p.want(":1", "RPUSH", "other", "y")
	store.mu.Lock()
	if n := len(store.proposals) - before; n != 3 {
		t.Errorf("three writes that concern nobody made %d proposals", n)
	}
	store.mu.Unlock()
	p.want("+OK", "RENAME", "other", "k")
	if got := lists.read(); got != `["k" "y"]` {
		t.Errorf("who waits for a list got %s", got)
	}
}

// Workers wait for some lists in common. Where several are filled at once each gets
// an element of one where it is his turn; what else has come to be at a key does not
// concern who waits already.
func TestWorkersOfSeveralQueues(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ one, both, fill, first, second string }{
		{"BLPOP a 0", "BLPOP a b 0", "RPUSH %s v", `["a" "v"]`, `["b" "v"]`},
		{"BZPOPMIN a 0", "BZPOPMAX a b 0", "ZADD %s 1 v", `["a" "v" "1"]`, `["b" "v" "1"]`},
		{"BLMOVE a done LEFT LEFT 0", "BLMPOP 0 3 none a b LEFT COUNT 2", "RPUSH %s v", `"v"`, `["b" ["v"]]`},
	} {
		srv := startServer(t, Config{}, newFakeStore())
		one, both, p := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
		for range 20 {
			one.write(frame(strings.Fields(c.one)...))
			waitBlocked(t, srv, 1)
			both.write(frame(strings.Fields(c.both)...))
			waitBlocked(t, srv, 2)
			p.want("+OK", "SET", "none", "a string")
			p.want("+OK", "MULTI")
			for _, key := range []string{"a", "b"} {
				p.want("+QUEUED", strings.Fields(fmt.Sprintf(c.fill, key))...)
			}
			p.want("[:1 :1]", "EXEC")
			if got := both.read(); got != c.second {
				t.Fatalf("%s gives %s", c.both, got)
			}
			if got := one.read(); got != c.first {
				t.Fatalf("%s gives %s", c.one, got)
			}
			p.do("FLUSHALL")
		}
		noQueues(t, srv)
	}
}

// A wait ends by CLIENT UNBLOCK, by its time, and with its client, and then
// the next one in the queue is served.
func TestWorkersThatLeave(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	admin := dial(t, srv.Addr())
	var workers []*testClient
	var ids []string
	for i := range 5 {
		w := dial(t, srv.Addr())
		ids = append(ids, strings.TrimPrefix(w.do("CLIENT", "ID"), ":"))
		timeout := "0"
		if i == 2 {
			timeout = "0.01"
		}
		w.write(frame("BLPOP", "q", timeout))
		if i == 2 {
			if got := w.read(); got != "nil-array" {
				t.Errorf("after its time a worker gets %s", got)
			}
		} else {
			waitBlocked(t, srv, int64(min(i+1, 5)-i/3))
		}
		workers = append(workers, w)
	}
	admin.want(":1", "CLIENT", "UNBLOCK", ids[0], "ERROR")
	if got := workers[0].read(); got != "-UNBLOCKED client unblocked via CLIENT UNBLOCK" {
		t.Errorf("an unblocked worker gets %s", got)
	}
	workers[1].conn.Close()
	waitFor(t, "its connection to go", func() bool { return srv.Stats().Clients.Load() == 5 })
	admin.want(":1", "CLIENT", "UNBLOCK", ids[3])
	if got := workers[3].read(); got != "nil-array" {
		t.Errorf("an unblocked worker gets %s", got)
	}
	admin.want(":1", "RPUSH", "q", "x")
	if got := workers[4].read(); got != `["q" "x"]` {
		t.Errorf("the one that is left gets %s", got)
	}
	noQueues(t, srv)
	workers[0].want("+PONG", "PING")
}

// A worker that waits while the group has no leader goes on waiting.
func TestWaitOutlivesALeader(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	worker, p := dial(t, srv.Addr()), dial(t, srv.Addr())
	worker.write(frame("BLPOP", "q", "0"))
	waitBlocked(t, srv, 1)
	refused := make(chan struct{}, 100)
	store.mu.Lock()
	store.refuse = func(args command.Args) error {
		if string(args[0]) != "BLPOP" || len(refused) > 0 {
			return nil
		}
		refused <- struct{}{}
		return command.ErrNoLeader
	}
	store.mu.Unlock()
	p.want(":1", "RPUSH", "q", "x")
	if got := worker.read(); got != `["q" "x"]` {
		t.Errorf("the worker got %s", got)
	}
	if len(refused) != 1 {
		t.Error("it was not refused once")
	}
}

// Who wants to wait for a moment only, while the group has no leader, does not wait for
// as long as the group is given to find one.
func TestAShortWaitWithoutALeader(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{RequestTimeout: time.Hour}, store)
	worker, p := dial(t, srv.Addr()), dial(t, srv.Addr())
	p.want(":1", "RPUSH", "q", "x")
	store.leaderless.Store(true)
	worker.want("nil-array", "BLPOP", "q", "0.01")
	worker.want("nil-array", "XREAD", "BLOCK", "10", "STREAMS", "s", "0")
	worker.write(frame("PING") + frame("BLPOP", "q", "1000"))
	worker.read() // what was answered before does not wait with it
	store.leaderless.Store(false)
	if got := worker.read(); got != `["q" "x"]` {
		t.Errorf("with a leader again, the worker got %s", got)
	}
}

// Of an element that may have been removed nobody is told that none came.
func TestAnElementThatMayBeGone(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{Status: func() Status { return Status{Voters: 3} }}, store)
	c := dial(t, srv.Addr())
	c.want(":1", "RPUSH", "q", "x")
	store.mu.Lock()
	store.refuse = func(command.Args) error { return command.ErrUnknownOutcome }
	store.mu.Unlock()
	if got := c.do("BLPOP", "q", "0.01"); !strings.HasPrefix(got, "-UNKNOWN ") {
		t.Errorf("the worker is told %s", got)
	}
	c.want(":0", "WAIT", "1", "0") // nor does anybody know where it is removed
	store.mu.Lock()
	store.refuse = nil
	store.mu.Unlock()
	c.want(`["q" "x"]`, "BLPOP", "q", "0.01")
	c.want(":1", "WAIT", "1", "0")
}

// Workers on three nodes share what producers on three nodes bring, while the
// leader changes: nothing comes twice, and nothing that was acknowledged to
// nobody is lost.
func TestWorkersOnThreeNodes(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
	defer cancel()
	nodes := startNodes(t, 3)
	const each = 60
	got := make(chan string, 10*each)
	var workers, producers sync.WaitGroup
	for i, n := range nodes {
		rdb := dialGoRedis(t, startServer(t, Config{}, n).Addr())
		for range 2 {
			workers.Go(func() {
				for {
					v, err := rdb.BLPop(ctx, 0, "jobs", "end").Result()
					if err != nil {
						t.Errorf("a worker of node %d: %v", i, err)
						return
					}
					if v[0] == "end" {
						return
					}
					got <- v[1]
				}
			})
		}
		producers.Go(func() {
			for k := range each {
				if err := rdb.RPush(ctx, "jobs", fmt.Sprintf("%d:%d", i, k)).Err(); err != nil {
					t.Errorf("a producer of node %d: %v", i, err)
				}
			}
		})
	}
	for _, n := range nodes {
		if n.IsLeader() {
			if err := n.TransferLeader(ctx, ""); err != nil {
				t.Logf("the leadership stayed: %v", err)
			}
		}
	}
	producers.Wait()
	seen := map[string]bool{}
	for range 3 * each {
		select {
		case v := <-got:
			if seen[v] {
				t.Errorf("%s came twice", v)
			}
			seen[v] = true
		case <-ctx.Done():
			t.Fatalf("%d of %d jobs were done", len(seen), 3*each)
		}
	}
	end := command.New("RPUSH", "end", "1", "2", "3", "4", "5", "6")
	if r := nodes[0].Propose(ctx, []command.Request{{Commands: []command.Args{end}}})[0]; r.Err != nil {
		t.Fatal(r.Err)
	}
	workers.Wait()
}

// noQueues fails the test if the hub still knows somebody who left.
func noQueues(t *testing.T, srv *Server) {
	t.Helper()
	waitFor(t, "the queues to empty", func() bool {
		srv.hub.mu.Lock()
		defer srv.hub.mu.Unlock()
		return len(srv.hub.queues) == 0
	})
}

// Databases that are exchanged bring elements to those who wait.
func TestASwapServesWhoWaits(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	waiting, other := dial(t, srv.Addr()), dial(t, srv.Addr())
	waiting.write(frame("BLPOP", "q", "0"))
	waitBlocked(t, srv, 1)
	other.want("+OK", "SELECT", "5")
	other.want(":1", "RPUSH", "q", "x")
	other.want("+OK", "SWAPDB", "5", "0")
	if got := waiting.read(); got != `["q" "x"]` {
		t.Errorf("got %s", got)
	}
	noQueues(t, srv)
}
