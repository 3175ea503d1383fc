package resp

import (
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// An attacker announces sizes and sends nothing: memory must follow the bytes
// that arrived, not the promises.
func TestAnnouncedSizesCostNothing(t *testing.T) {
	for name, tc := range map[string]struct {
		config  Config
		opening string
	}{
		"before the password": {Config{Password: "pw"}, "*10\r\n$16384\r\n"},
		"one large argument":  {Config{}, "*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$16777216\r\nx"},
		"many arguments":      {Config{MaxElements: 1 << 20}, "*1048576\r\n$1\r\nx\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			srv := startServer(t, tc.config, newFakeStore())
			const clients = 200
			before := heapInUse()
			for range clients {
				dial(t, srv.Addr()).write(tc.opening)
			}
			waitFor(t, "all bytes to arrive", func() bool {
				return srv.Stats().BytesIn.Load() == int64(clients*len(tc.opening))
			})
			perClient := (int64(heapInUse()) - int64(before)) / clients
			if perClient > 128<<10 {
				t.Errorf("a client that announced and sent %d bytes costs %d bytes", len(tc.opening), perClient)
			}
		})
	}
}

func heapInUse() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// An attacker sends commands and never reads the replies.
func TestUnreadRepliesAreBounded(t *testing.T) {
	t.Parallel()
	t.Run("before the password the connection is dropped", func(t *testing.T) {
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		client, conn := net.Pipe()
		srv := NewOn(pipeListener{ln, onlyOne(conn)}, Config{Password: "pw", WriteTimeout: time.Hour}, newFakeStore(), nil)
		served := make(chan error, 1)
		go func() { served <- srv.Serve() }()
		flood(t, client, strings.Repeat(frame("PING"), 1000), 100)
		waitFor(t, "the connection to go", func() bool { return srv.Stats().Clients.Load() == 0 })
		if err := errors.Join(srv.Close(t.Context()), <-served); err != nil {
			t.Error(err)
		}
	})
	t.Run("afterwards the client is read no further, then dropped", func(t *testing.T) {
		srv := startServer(t, Config{OutputLimit: 1 << 20, WriteTimeout: 300 * time.Millisecond}, newFakeStore())
		dial(t, srv.Addr()).want("+OK", "SET", "k", strings.Repeat("v", 100<<10))
		c := dialNarrow(t, srv.Addr())
		var most int
		done := make(chan struct{})
		go func() {
			defer close(done)
			flood(t, c.conn, strings.Repeat(frame("GET", "k"), 100), 1<<20)
		}()
		waitFor(t, "the connection to go", func() bool {
			for _, s := range srv.clients() {
				most = max(most, s.guard.out.waiting())
			}
			return srv.Stats().Clients.Load() == 1
		})
		<-done
		if most > 2<<20 {
			t.Errorf("%d bytes of replies waited for one client, the limit is %d", most, 1<<20)
		}
	})
}

// A subscriber stands still while short messages come one by one. They cost about their bytes, which is
// what is counted and limited, and he gets them in their order when he reads on.
func TestShortMessagesThatWaitCostTheirBytes(t *testing.T) {
	const messages, long = 3000, 256 << 10
	srv := startServer(t, Config{}, newFakeStore())
	subscriber, publisher := dialNarrow(t, srv.Addr()), dial(t, srv.Addr())
	subscriber.do("SUBSCRIBE", "news")
	for range moreThanSocketsHold / long {
		publisher.want(":1", "PUBLISH", "news", strings.Repeat("x", long))
	}
	before := int64(heapInUse())
	for i := range messages {
		publisher.want(":1", "PUBLISH", "news", strconv.Itoa(i))
	}
	if each := (int64(heapInUse()) - before) / messages; each > 400 {
		t.Errorf("a message of some 40 bytes that waits costs %d", each)
	}
	for range moreThanSocketsHold / long {
		subscriber.read()
	}
	for i := range messages {
		if got, want := subscriber.read(), fmt.Sprintf(`["message" "news" "%d"]`, i); got != want {
			t.Fatalf("%.60s came, want %s", got, want)
		}
	}
}

// pipeListener accepts a connection that is no socket first. A socket stalls now and
// then, for tens of seconds, when it is flooded with short replies that nobody reads.
type pipeListener struct {
	net.Listener
	first <-chan net.Conn
}

func onlyOne(conn net.Conn) <-chan net.Conn {
	c := make(chan net.Conn, 1)
	c <- conn
	return c
}

func (l pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.first:
		return conn, nil
	default:
		return l.Listener.Accept()
	}
}

// flood writes again and again until the server has had enough, which it must have
// after so many times.
func flood(t *testing.T, conn net.Conn, data string, most int) {
	t.Helper()
	for range most {
		// A busy machine may take long to fill the buffers on the way; only a
		// server that takes nothing at all for so long has failed.
		_ = conn.SetWriteDeadline(time.Now().Add(20 * time.Second))
		if _, err := io.WriteString(conn, data); err != nil {
			if netErr, ok := err.(net.Error); ok && netErr.Timeout() {
				t.Error("the server neither read on nor hung up")
			}
			return
		}
	}
	t.Error("the server took all of a flood whose replies nobody reads")
}

// An attacker sends a byte now and then, to keep connections busy.
func TestSlowSendersAreDropped(t *testing.T) {
	for name, tc := range map[string]struct {
		config Config
		bytes  string
	}{
		"in the middle of a command": {Config{CommandTimeout: 50 * time.Millisecond}, "*2\r\n$3\r\nGET\r\n$1\r\n"},
		"in the middle of a line":    {Config{CommandTimeout: 50 * time.Millisecond}, "PIN"},
		"before the password":        {Config{Password: "pw", AuthTimeout: 50 * time.Millisecond}, ""},
		"idle":                       {Config{IdleTimeout: 50 * time.Millisecond}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := startServer(t, tc.config, newFakeStore())
			c := dial(t, srv.Addr())
			c.write(tc.bytes)
			c.wantClosed()
			if n := srv.Stats().TimedOut.Load(); n != 1 {
				t.Errorf("%d connections are counted as timed out, want 1", n)
			}
		})
	}
}

// A client that trickles within the time for a command is served.
func TestTricklingClientIsServed(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	for _, b := range []byte(frame("SET", "k", "v") + frame("GET", "k")) {
		c.write(string(b))
	}
	if got := c.read() + c.read(); got != `+OK"v"` {
		t.Errorf("the replies are %s", got)
	}
}

// More connections than maxclients are told so, and others are let in when one
// leaves.
func TestTooManyClients(t *testing.T) {
	srv := startServer(t, Config{MaxClients: 2}, newFakeStore())
	first, second := dial(t, srv.Addr()), dial(t, srv.Addr())
	first.want("+PONG", "PING")
	second.want("+PONG", "PING")
	third := dial(t, srv.Addr())
	if got := third.read(); got != "-ERR max number of clients reached" {
		t.Errorf("the third client is told %s", got)
	}
	third.wantClosed()
	third.conn.Close()
	first.want("+OK", "QUIT")
	first.wantClosed()
	first.conn.Close()
	waitFor(t, "room", func() bool { return srv.Stats().Clients.Load() == 1 })
	dial(t, srv.Addr()).want("+PONG", "PING")
}

// Whatever bytes a client puts into names and arguments, it gets exactly one
// reply frame, so that a proxy between cannot be made to confuse clients.
func TestRepliesCannotBeSplit(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore(domainSpecs()...))
	evil := "x\r\n+OK\r\n\x00\xff"
	for _, proto := range []string{"2", "3"} {
		c := dial(t, srv.Addr())
		c.do("HELLO", proto)
		for _, args := range [][]string{
			{evil}, {evil, evil}, {"GET", evil}, {"SET", evil, evil}, {"SET", "k", "v", evil}, {"CLIENT", evil}, {"CLIENT", "SETNAME", evil},
			{"CLIENT", "SETINFO", evil, "x"}, {"CLIENT", "SETINFO", "lib-name", evil}, {"CLIENT", "KILL", evil}, {"CLIENT", "KILL", "USER", evil},
			{"CLIENT", "LIST", "TYPE", evil}, {"HELLO", evil}, {"HELLO", proto, evil}, {"HELLO", proto, "SETNAME", evil}, {"AUTH", evil, evil},
			{"ACL", "CAT", evil}, {"CONFIG", "GET", evil}, {"COMMAND", "INFO", evil}, {"COMMAND", "DOCS", evil}, {"COMMAND", "LIST", "FILTERBY", "PATTERN", evil},
			{"INFO", evil}, {"OBJECT", evil}, {"XADD", evil, evil, evil, evil}, {"VISITOR.CREATE", evil, evil}, {"HGETALL", "visitor:" + evil},
			{"SET", "visitor:" + evil, "x"}, {"MEMORY", "USAGE", evil}, {"SLOWLOG", evil}, {"ECHO", evil}, {"PING", evil}, {"HSET", evil, evil, evil}, {"KEYS", "*"},
		} {
			c.do(args...)
			if got := c.do("ECHO", "mark"); got != `"mark"` {
				t.Fatalf("protocol %s: after %q the next reply is %s", proto, args, got)
			}
		}
	}
}

// Clients come and go in the middle of everything; nothing of them stays.
func TestDepartedClientsLeaveNothing(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	first := dial(t, srv.Addr())
	first.want("+PONG", "PING") // so all that serves is there
	first.conn.Close()
	waitFor(t, "the first client to go", func() bool { return srv.Stats().Clients.Load() == 0 })
	before := runtime.NumGoroutine()
	for i := range 300 {
		c := dial(t, srv.Addr())
		switch i % 5 {
		case 0:
			c.do("MULTI")
			c.do("SET", "k", "v")
		case 1:
			c.do("WATCH", "k")
		case 2:
			c.write("*2\r\n$3\r\nGET\r\n$5\r\nab")
		case 3:
			c.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "$"))
		case 4:
			c.write(frame("SET", "k", "v"))
		}
		c.conn.Close()
	}
	waitFor(t, "sessions to end", func() bool {
		srv.hub.mu.Lock()
		defer srv.hub.mu.Unlock()
		return len(srv.clients()) == 0 && srv.Stats().Clients.Load() == 0 && len(srv.hub.byKey) == 0
	})
	waitFor(t, "goroutines to end", func() bool { return runtime.NumGoroutine() <= before+2 })
}

// Clients that come while the server closes are ended like all others: Close
// returns when nobody is left.
func TestClientsThatComeWhileTheServerClosesAreEnded(t *testing.T) {
	t.Parallel()
	for range 20 {
		srv, err := New(Config{Addr: "127.0.0.1:0"}, newFakeStore(), nil)
		if err != nil {
			t.Fatal(err)
		}
		served := make(chan error, 1)
		go func() { served <- srv.Serve() }()
		var crowd sync.WaitGroup
		for range 4 {
			crowd.Go(func() {
				for {
					conn, err := net.Dial("tcp", srv.Addr().String())
					if err != nil {
						return
					}
					defer conn.Close()
				}
			})
		}
		waitFor(t, "a client to come in", func() bool { return srv.Stats().Clients.Load() > 0 })
		if err := srv.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if n := srv.Stats().Clients.Load(); n != 0 {
			t.Fatalf("%d clients are left after Close", n)
		}
		if err := <-served; err != nil {
			t.Fatal(err)
		}
		crowd.Wait()
	}
}

// A command that panics costs its client the connection and nobody else
// anything.
func TestPanicEndsOneConnection(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore(panickingSpec()))
	bystander := dial(t, srv.Addr())
	bystander.want("+PONG", "PING")
	c := dial(t, srv.Addr())
	c.write(frame("PING") + frame("PANIC") + frame("PING"))
	if got := c.read() + c.read(); !strings.HasPrefix(got, "+PONG-ERR internal error, in the node's log under client=") {
		t.Errorf("the replies are %s", got)
	}
	c.wantClosed()
	bystander.want("+PONG", "PING")
}

// A subscriber has thousands of patterns for one channel. A long message is too much for him after the first
// of them, and is not made for the others: nobody could subscribe meanwhile.
func TestNoMessageIsMadeForWhoWasDropped(t *testing.T) {
	const patterns, long = 2000, 256 << 10
	srv := startServer(t, Config{}, newFakeStore())
	subscriber, publisher := dialNarrow(t, srv.Addr()), dial(t, srv.Addr())
	publisher.want("+OK", "CONFIG", "SET", "client-output-buffer-limit", "pubsub 1mb 0 0")
	for i := range patterns {
		subscriber.do("PSUBSCRIBE", fmt.Sprintf("[c%d]", i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	publisher.want(":"+strconv.Itoa(patterns), "PUBLISH", "c", strings.Repeat("x", long))
	runtime.ReadMemStats(&after)
	if made := (after.TotalAlloc - before.TotalAlloc) / long; made > patterns/10 {
		t.Errorf("the message was made %d times", made)
	}
}

// A few bytes ask for the description of a command, which has thousands. Who asks for the same again and again is told so.
func TestWhatTheServerSaysOfItselfIsBounded(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	var all []string
	srv.catalog.each(func(e *entry) { all = append(all, e.lower) })
	for _, what := range []string{"DOCS", "INFO"} {
		if got := c.do(append([]string{"COMMAND", what}, all...)...); got[0] == '-' {
			t.Errorf("%s of all commands by name: %s", what, got)
		}
		c.want("-"+errDescribed.Error(), append([]string{"COMMAND", what}, slices.Repeat([]string{"client"}, 5000)...)...)
	}

	commands := frame("MULTI") + strings.Repeat(frame("COMMAND", "DOCS"), 20) + frame("ECHO", strings.Repeat("e", 10_000)) + frame("INCR", "n") + frame("EXEC")
	c.write(commands)
	got := c.lastReply(commands)
	if refused := strings.Count(got, errDescribedInTx.Error()); refused < 10 || refused > 19 || !strings.Contains(got, strings.Repeat("e", 10_000)) {
		t.Errorf("%d of 20 descriptions were refused in a transaction, whose answer ends with %s", refused, got[len(got)-200:])
	}
	c.want(`"1"`, "GET", "n")
}
