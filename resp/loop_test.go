//go:build linux

package resp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/resp/eventloop"
	"github.com/parlorchat/parlor/storage/command"
)

// watchedStore tells which way commands took to it.
type watchedStore struct {
	*fakeStore
	busy bool // Submit takes nothing

	mu                           sync.Mutex
	submitted, proposed, current int
	behind                       bool // it is never current
	caughtUp                     int
}

func (w *watchedStore) count(n *int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	*n++
}

func (w *watchedStore) counted() (submitted, proposed, current int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	submitted, proposed, current = w.submitted, w.proposed, w.current
	w.submitted, w.proposed, w.current = 0, 0, 0
	return submitted, proposed, current
}

func (w *watchedStore) Submit(reqs []command.Request, limit time.Duration, done func([]command.Result), after func()) (giveUp func()) {
	if w.busy {
		return nil
	}
	w.count(&w.submitted)
	return w.fakeStore.Submit(reqs, limit, done, after)
}

func (w *watchedStore) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	w.count(&w.proposed)
	return w.fakeStore.Propose(ctx, reqs)
}

func (w *watchedStore) Current() bool {
	w.count(&w.current)
	return w.fakeStore.Current() && !w.behind
}

func (w *watchedStore) CatchUp(limit time.Duration, done func(error), after func()) (giveUp func()) {
	if w.busy {
		return nil
	}
	w.count(&w.caughtUp)
	return w.fakeStore.CatchUp(limit, done, after)
}

// Whoever sends a message right after another one has asked for it, and before
// that one was answered, is heard by it. That is a matter of the order in which the
// system tells of two connections, which now and then is not that of their clients
// (with Redis for one message in thirty); left to goroutines it is a matter of
// chance.
func TestAMessageAfterASubscriptionIsHeard(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	listener := dial(t, srv.Addr())
	listener.want("+PONG", "PING")
	for range loopsFor(runtime.GOMAXPROCS(0)) - 1 { // the next one is on the same loop
		dial(t, srv.Addr()).want("+PONG", "PING")
	}
	speaker := dial(t, srv.Addr())
	speaker.want("+PONG", "PING")
	waitFor(t, "all to rest", func() bool {
		return !slices.ContainsFunc(srv.connected(), func(s *session) bool { return !s.guard.socket.Resting() })
	})
	const messages = 300
	missed := 0
	for i := range messages {
		channel := fmt.Sprint("channel", i)
		listener.write(frame("SUBSCRIBE", channel))
		heard := speaker.do("PUBLISH", channel, "hello")
		if got := listener.read(); !strings.Contains(got, `"subscribe"`) {
			t.Fatalf("SUBSCRIBE was answered %s", got)
		}
		if heard == ":0" {
			missed++
			continue
		}
		if got := listener.read(); heard != ":1" || got != `["message" "`+channel+`" "hello"]` {
			t.Fatalf("PUBLISH was answered %s, and after the subscription came %s", heard, got)
		}
	}
	if missed > messages/20 {
		t.Errorf("%d of %d messages were not heard", missed, messages)
	}
}

// However many hear a message and by whatever way it goes to them, all hear it,
// and the answer is how many they are.
func TestMessagesToFewAndToMany(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	speaker := dial(t, srv.Addr())
	var hearers []*testClient
	publish := func(text string) {
		t.Helper()
		speaker.want(fmt.Sprint(":", len(hearers)), "PUBLISH", "news", text)
		for i, h := range hearers {
			if got := h.read(); !strings.HasSuffix(got, `"news" "`+text+`"]`) {
				t.Fatalf("number %d of %d heard %s", i, len(hearers), got)
			}
		}
	}
	few := func() bool { return srv.pubsub.few(byChannel, []byte("news")) }
	for _, n := range []int{1, 2, flushedInTurn, flushedInTurn + 1, 2 * flushedInTurn} {
		for len(hearers) < n {
			c := dial(t, srv.Addr())
			if len(hearers)%5 == 4 {
				c.do("PSUBSCRIBE", "new?")
			} else {
				c.do("SUBSCRIBE", "news")
			}
			hearers = append(hearers, c)
		}
		waitFor(t, "the subscription to be over", few)
		publish(fmt.Sprint("to ", n))
	}
	other := []string{"PSUBSCRIBE"}
	for i := range fewSteps / len("news") / maxPattern {
		other = append(other, strings.Repeat("*", maxPattern-2)+fmt.Sprintf("%02d", i))
	}
	dial(t, srv.Addr()).do(other...)
	if few() {
		t.Error("a message is compared with long patterns by the way")
	}
	publish("beside long patterns")
}

// What need not wait goes past the goroutine of the connection, all else does
// not, and the answers are the same.
func TestWaysToTheStore(t *testing.T) {
	t.Parallel()
	many := func(n int, args ...string) string { return strings.Repeat(frame(args...), n) }
	long := strings.Repeat("x", fewReplies)
	for _, tc := range []struct {
		name                         string
		before                       []string // commands, their arguments separated by spaces
		send                         string
		replies                      string
		submitted, proposed, current int
	}{
		{"a write", nil, frame("SET", "k", "v"), "+OK", 1, 0, 0},
		{"a read", []string{"SET k v"}, frame("GET", "k"), `"v"`, 0, 0, 1},
		{"writes in a pipeline", nil, many(3, "INCR", "n"), ":1 :2 :3", 1, 0, 0},
		{"reads in a pipeline", []string{"SET k v"}, many(3, "GET", "k"), `"v" "v" "v"`, 0, 0, 1},
		{"many reads in a pipeline", []string{"SET k v"}, many(viewReads, "GET", "k"), strings.TrimSpace(strings.Repeat(`"v" `, viewReads)), 0, 0, 1},
		{"a read after a write", nil, frame("SET", "k", "v") + frame("GET", "k"), `+OK "v"`, 1, 0, 0},
		{"a write between reads", []string{"SET k v"}, frame("GET", "k") + frame("SET", "k", "w") + frame("GET", "k"), `"v" +OK "w"`, 1, 0, 0},
		{"a read of many after a write", nil, frame("RPUSH", "l", "a") + frame("LRANGE", "l", "0", "-1"), `:1 ["a"]`, 1, 0, 0},
		{"a read of what a write may have filled", []string{"RPUSH m a"}, frame("RENAME", "m", "l") + frame("LRANGE", "l", "0", "-1"), `+OK ["a"]`, 0, 1, 0},
		{"a read of a long value after a write", []string{"SET k " + long}, frame("SET", "l", "v") + frame("GET", "k"), `+OK "` + long + `"`, 0, 1, 0},
		{"a read after a long write", nil, frame("SET", "k", strings.Repeat("x", lightCalls)) + frame("STRLEN", "k"), fmt.Sprint("+OK :", lightCalls), 0, 1, 0},
		{"a long pipeline", nil, many(viewReads+1, "SET", "k", "v"), strings.TrimSpace(strings.Repeat("+OK ", viewReads+1)), 0, 1, 0},
		{"a write that is refused", []string{"SET k v"}, frame("HSET", "k", "f"), "-ERR wrong number of arguments for 'hset' command", 0, 0, 0},
		{"a write that fails", []string{"SET k v"}, frame("INCR", "k"), "-ERR value is not an integer or out of range", 1, 0, 0},
		{"a command of the connection", nil, frame("PING"), "+PONG", 0, 0, 0},
		{"in a transaction", []string{"MULTI"}, frame("SET", "k", "v"), "+QUEUED", 0, 0, 0},
		{"a transaction", nil, frame("MULTI") + frame("INCR", "n") + frame("GET", "n") + frame("exec"), `+OK +QUEUED +QUEUED [:1 "1"]`, 1, 0, 0},
		{"one that reads", nil, frame("MULTI") + frame("GET", "k") + frame("EXEC"), "+OK +QUEUED [nil]", 0, 0, 1},
		{"one that watches", []string{"WATCH k"}, frame("SET", "l", "v") + frame("MULTI") + frame("INCR", "n") + frame("EXEC") + frame("GET", "n"), `+OK +OK +QUEUED [:1] "1"`, 0, 2, 0},
		{"one that is not whole yet", nil, frame("GET", "k") + frame("MULTI") + frame("INCR", "n"), "nil +OK +QUEUED", 0, 0, 1},
		{"EXEC without MULTI", nil, frame("INCR", "n") + frame("EXEC"), ":1 -ERR EXEC without MULTI", 0, 1, 0},
		{"in another database", []string{"SET n 5"}, frame("INCR", "n") + frame("SELECT", "1") + frame("INCR", "n"), ":6 +OK :1", 1, 0, 0},
		{"one that would wait", []string{"RPUSH l a"}, frame("BLPOP", "l", "0"), `["l" "a"]`, 1, 0, 1},
		{"a read of many", []string{"RPUSH l a b"}, frame("LRANGE", "l", "0", "-1"), `["a" "b"]`, 0, 0, 1},
		{"a write of who caches", []string{"CLIENT TRACKING on"}, frame("SET", "k", "w") + frame("GET", "l"), "+OK nil", 1, 0, 0},
		{"his read of what he has written", []string{"CLIENT TRACKING on"}, frame("SET", "k", "w") + frame("GET", "k"), `+OK "w"`, 0, 1, 0},
		{"in RESP3", []string{"HELLO 3"}, frame("HGET", "h", "f"), "null", 0, 0, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			store := &watchedStore{fakeStore: newFakeStore()}
			srv := startServer(t, Config{}, store)
			c := dial(t, srv.Addr())
			c.do("PING") // so it has been let in
			for _, before := range tc.before {
				c.do(strings.Fields(before)...)
			}
			awaitRest(t, srv)
			store.counted()
			c.write(tc.send)
			var got []string
			for len(got) < strings.Count(tc.send, "*") {
				got = append(got, c.read())
			}
			if all := strings.Join(got, " "); all != tc.replies {
				t.Errorf("answered %s, want %s", all, tc.replies)
			}
			if s, p, r := store.counted(); s != tc.submitted || p != tc.proposed || r != tc.current {
				t.Errorf("submitted %d, proposed %d, asked %d times whether it is current; want %d, %d, %d", s, p, r, tc.submitted, tc.proposed, tc.current)
			}
		})
	}
}

// A store that cannot take writes at once has them proposed, and nothing of them
// is done twice.
func TestWritesThatCannotBeTakenAtOnce(t *testing.T) {
	store := &watchedStore{fakeStore: newFakeStore(), busy: true}
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	for i := 1; i <= 20; i++ {
		awaitRest(t, srv)
		c.write(frame("INCR", "n") + frame("INCRBY", "n", "nonsense") + frame("INCR"))
		if got, want := c.read(), fmt.Sprintf(":%d", i); got != want {
			t.Fatalf("answered %s, want %s", got, want)
		}
		for range 2 {
			if got := c.read(); !strings.HasPrefix(got, "-ERR") {
				t.Fatalf("answered %s", got)
			}
		}
	}
	if _, proposed, _ := store.counted(); proposed != 20 {
		t.Errorf("proposed %d times, want 20", proposed)
	}
}

// Reads of a node that must ask others first are answered when it has, with what
// it holds then, or with the reason why not.
func TestReadsThatWaitForTheGroup(t *testing.T) {
	for _, busy := range []bool{false, true} {
		store := &watchedStore{fakeStore: newFakeStore(), behind: true, busy: busy}
		srv := startServer(t, Config{}, store)
		c := dial(t, srv.Addr())
		for i := range 20 {
			c.want("+OK", "SET", "k", fmt.Sprint(i))
			awaitRest(t, srv)
			c.write(frame("GET", "k") + frame("GET") + frame("STRLEN", "k"))
			if got, want := c.read(), fmt.Sprintf("%q", fmt.Sprint(i)); got != want {
				t.Fatalf("answered %s, want %s", got, want)
			}
			if got := c.read(); !strings.HasPrefix(got, "-ERR wrong number") {
				t.Fatalf("answered %s", got)
			}
			if got, want := c.read(), fmt.Sprintf(":%d", len(fmt.Sprint(i))); got != want {
				t.Fatalf("answered %s, want %s", got, want)
			}
		}
		awaitRest(t, srv)
		c.write(frame("GET")) // nothing of which needs the store
		if got := c.read(); !strings.HasPrefix(got, "-ERR wrong number") {
			t.Fatalf("answered %s", got)
		}
		store.mu.Lock()
		asked := store.caughtUp
		store.mu.Unlock()
		store.failReads(command.ErrUnconfirmed)
		if want := map[bool]int{false: 20, true: 0}[busy]; asked != want {
			t.Errorf("waited %d times, want %d", asked, want)
		}
		awaitRest(t, srv)
		if got := c.do("GET", "k"); !strings.HasPrefix(got, "-CLUSTERDOWN no leader, or this node is behind: this read") {
			t.Errorf("a read that nobody confirms is answered %s", got)
		}
	}
}

// Clients that do not read what they asked for, or stop in the middle of a
// command, keep nobody waiting.
func TestOthersAreServedBesideClientsThatStop(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	good := dial(t, srv.Addr())
	good.want("+OK", "SET", "large", strings.Repeat("x", 1<<20))
	for range 20 { // more than there are loops
		silent := dialNarrow(t, srv.Addr())
		silent.write(strings.Repeat(frame("GET", "large"), 10))
		half := dial(t, srv.Addr())
		half.write(frame("SET", "k", "v")[:20])
	}
	for i := range 200 {
		good.want("+OK", "SET", "k", fmt.Sprint(i))
		good.want(fmt.Sprintf("%q", fmt.Sprint(i)), "GET", "k")
	}
}

// What is pushed to a client while its replies are written together with those of
// others, and what the socket had no room for, comes behind them, in its order.
func TestWhatIsPushedWhileRepliesAreOnTheirWay(t *testing.T) {
	o, socket, read := openSocketOutbox(t)
	lent := lend(t, o, "one ", "two ")
	if err := o.push([]byte("three "), 100); err != nil {
		t.Fatal(err)
	}
	if _, err := o.hold([]byte("four "), 100); err != nil {
		t.Fatal(err)
	}
	if _, again := o.lend(); again != nil {
		t.Fatalf("while some is lent, %q is", again)
	}
	o.finish()
	o.takeBack(lent, socket.TryWrite(lent[:3]))
	if all := read(); all != "one two three four " {
		t.Errorf("the client reads %q", all)
	}
}

// A large message is in the outboxes of all who hear it. What one of them is told
// next, the others do not hear.
func TestALargeMessageWhileRepliesAreOnTheirWay(t *testing.T) {
	const hard = 1 << 20
	text := strings.Repeat("m", heldBytes+1) // so there is room behind it
	message := messageOf([]byte(text))
	names := []string{"anna", "bert"}
	var ends []func() string
	for _, name := range names {
		o, socket, read := openSocketOutbox(t)
		lent := lend(t, o, name)
		if _, err := o.hold([]byte(","), hard); err != nil {
			t.Fatal(err)
		}
		if err := o.share(message, hard); err != nil {
			t.Fatal(err)
		}
		if _, err := o.hold([]byte(name), hard); err != nil {
			t.Fatal(err)
		}
		ends = append(ends, func() string {
			o.finish()
			o.takeBack(lent, socket.TryWrite(lent[:2]))
			return read()
		})
	}
	for i, name := range names {
		if all := ends[i](); all != name+","+text+name {
			t.Errorf("%s reads %d bytes that end in %q", name, len(all), all[max(0, len(all)-4):])
		}
	}
}

// openSocketOutbox gives an outbox, its socket, and what its client has read when all
// is written.
func openSocketOutbox(t *testing.T) (o *outbox, socket *eventloop.Conn, read func() string) {
	t.Helper()
	loops, err := eventloop.New(1, eventloop.Hooks{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(loops.Close)
	here, there := connected(t)
	if socket, err = loops.Take(here); err != nil {
		t.Fatal(err)
	}
	var written, limit atomic.Int64
	o = newOutbox(socket, time.Minute, &written, newBacklog(&limit))
	ended := make(chan error, 1)
	go func() {
		err := o.run()
		_ = socket.Close()
		ended <- err
	}()
	return o, socket, func() string {
		all, err := io.ReadAll(there)
		if err := errors.Join(err, <-ended); err != nil {
			t.Error(err)
		}
		return string(all)
	}
}

// lend has an outbox hold some texts and lend them.
func lend(t *testing.T, o *outbox, texts ...string) []byte {
	t.Helper()
	for _, text := range texts {
		if _, err := o.hold([]byte(text), 100); err != nil {
			t.Fatal(err)
		}
	}
	_, lent := o.lend()
	if all := strings.Join(texts, ""); string(lent) != all {
		t.Fatalf("lent %q, want %q", lent, all)
	}
	return lent
}

// connected gives both ends of a connection.
func connected(t *testing.T) (here, there *net.TCPConn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	client, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	accepted, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return accepted.(*net.TCPConn), client.(*net.TCPConn)
}
