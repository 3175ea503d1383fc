package resp

import (
	"bytes"
	"context"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/testdata/long"
)

// crowdedStore has every long read wait in line, until the test takes from seat.
type crowdedStore struct {
	*fakeStore
	seat    chan struct{}
	waiting atomic.Int32
}

func (s *crowdedStore) WalkInLine(await func(chan<- struct{}) error, fn func(*keyspace.Tx) error, then func()) error {
	s.waiting.Add(1)
	err := await(s.seat)
	if s.waiting.Add(-1); err != nil {
		return err
	}
	return s.fakeStore.WalkInLine(nil, fn, then)
}

func TestALongReadWaitsInLineForAsLongAsItsClient(t *testing.T) {
	t.Parallel()
	store := &crowdedStore{fakeStore: newFakeStore(), seat: make(chan struct{})}
	srv := startServer(t, Config{}, store)
	admin := dial(t, srv.Addr())
	admin.do("SETRANGE", "large", "2000000", "v")
	waiting := func(n int32) {
		t.Helper()
		waitFor(t, "a line of "+strconv.Itoa(int(n)), func() bool { return store.waiting.Load() == n })
	}
	inLine := func(commands string) *testClient {
		t.Helper()
		c := dial(t, srv.Addr())
		c.want("+OK", "CLIENT", "SETNAME", "reader")
		c.write(commands)
		waiting(1)
		return c
	}
	answered := func(c *testClient, replies ...string) {
		t.Helper()
		for _, want := range replies {
			if got := c.read(); !strings.HasPrefix(got, want) {
				t.Errorf("the reader gets %.80s, want %s", got, want)
			}
		}
	}
	read := frame("BITCOUNT", "large")

	t.Log("he is served when it is his turn, and so is what he has sent meanwhile")
	c := inLine(read)
	c.write(frame("ECHO", "later"))
	<-store.seat
	answered(c, ":5", `"later"`)
	c.want("+PONG", "PING")

	t.Log("so is a transaction")
	c = inLine(frame("MULTI") + read + frame("EXEC"))
	<-store.seat
	answered(c, "+OK", "+QUEUED", "[:5]")

	t.Log("and a call that blocks")
	c = dial(t, srv.Addr())
	c.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "0"))
	waitFor(t, "the call to block", func() bool { return srv.Stats().Blocked.Load() == 1 })
	admin.do("XADD", "s", "1-1", "f", strings.Repeat("v", 2<<20))
	waiting(1)
	c.write(frame("ECHO", "later"))
	<-store.seat
	answered(c, `[["s" [["1-1"`, `"later"`)

	t.Log("who has left does not keep his place")
	_ = inLine(read).conn.Close()
	waiting(0)

	t.Log("nor who is thrown out")
	inLine(read)
	admin.do("CLIENT", "KILL", "TYPE", "normal")
	waiting(0)

	t.Log("a node that stops does not wait for the line")
	c = inLine(read)
	closed := make(chan error, 1)
	go func() { closed <- srv.Close(context.Background()) }()
	answered(c, "-CLUSTERDOWN the node is stopping")
	_, _ = c.conn.Close(), admin.conn.Close()
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

// offerApart sends a command again and again, each time when the server is through with the one before.
func (c *testClient) offerApart(srv *Server, command string, times int) {
	id, err := strconv.ParseInt(c.do("CLIENT", "ID")[1:], 10, 64)
	if err != nil {
		c.t.Fatal(err)
	}
	s, ctx := srv.session(id), c.t.Context()
	go func() {
		for range times {
			before := s.lastUsed.Load()
			_, _ = io.WriteString(c.conn, command) // who reads the reply notices
			for ctx.Err() == nil && (s.lastUsed.Load() == before || s.serving.Load()) {
				time.Sleep(50 * time.Microsecond) // between two looks
			}
		}
	}()
}

// Together they ask for several times what clients may use, and for a while the network takes
// nothing. Nobody is ended, and short replies go on.
func TestACrowdGetsItsRepliesInTurn(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const clients, each = 6, 2 * moreThanSocketsHold
	get := frame("GET", "k")
	for name, asks := range map[string]struct {
		size    int // of the value
		command string
		before  string // in its answer
		apart   bool   // each command comes by itself
	}{
		"long values":               {size: each / 4, command: get},
		"values in a pipeline":      {size: 100_000, command: get},
		"short ones in a pipeline":  {size: 8000, command: get},
		"short ones, one at a time": {size: 16000, command: get, apart: true},
		"long transactions":         {size: each / 4, command: frame("MULTI") + get + frame("EXEC"), before: "+OK\r\n+QUEUED\r\n*1\r\n"},
		"short transactions":        {size: 100_000, command: frame("MULTI") + get + frame("EXEC"), before: "+OK\r\n+QUEUED\r\n*1\r\n"},
		"writes, one at a time":     {size: 100_000, command: frame("GETEX", "k", "EX", "1000"), apart: true},
		"values between writes":     {size: 100_000, command: frame("SET", "short", "v") + get, before: "+OK\r\n"},
		"writes in a pipeline":      {size: 100_000, command: frame("GETEX", "k", "EX", "1000")},
	} {
		t.Run(name, func(t *testing.T) {
			srv := startServer(t, Config{ClientMemory: 3 * each / 2}, newFakeStore())
			neverLook(srv)
			admin, value := dial(t, srv.Addr()), strings.Repeat("v", asks.size)
			admin.do("SET", "k", value)
			admin.do("SET", "short", "v")
			times := each / asks.size
			var crowd []*testClient
			for range clients {
				c := dialNarrow(t, srv.Addr())
				crowd = append(crowd, c)
				if asks.apart {
					c.offerApart(srv, asks.command, times)
				} else {
					c.offer(strings.Repeat(asks.command, times))
				}
			}
			waitFor(t, "most to be held back", func() bool { return srv.Stats().HeldBack.Load() >= clients-2 })
			admin.want(`"v"`, "GET", "short")
			want := []byte(asks.before + "$" + strconv.Itoa(asks.size) + "\r\n" + value + "\r\n")
			var reading sync.WaitGroup
			for _, c := range crowd {
				reading.Go(func() {
					got := make([]byte, len(want))
					for i := range times {
						_ = c.conn.SetReadDeadline(time.Now().Add(time.Minute))
						if _, err := io.ReadFull(c.r, got); err != nil || !bytes.Equal(got, want) {
							t.Errorf("reply %d is %.40q: %v", i, got, err)
							return
						}
					}
				})
			}
			reading.Wait()
		})
	}
}

// Who asks for much while the exit is full waits with empty hands, and gets what is there then.
func TestAReplyWithoutRoomIsMadeAgain(t *testing.T) {
	t.Parallel()
	const limit = 8 << 20
	srv := startServer(t, Config{ClientMemory: limit}, newFakeStore())
	neverLook(srv)
	writer, reader, together := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
	writer.do("MSET", "short", "v", "k", strings.Repeat("a", 100_000))
	crowd := srv.exit.try(0, limit/exitShare)
	srv.backlog.add(limit / exitShare)
	reader.write(frame("GET", "short") + frame("GET", "k") + frame("GET", "short"))
	together.write(frame("MULTI") + frame("GET", "short") + frame("GET", "k") + frame("EXEC"))
	if got := reader.read(); got != `"v"` {
		t.Errorf("before he waits he gets %.20s", got)
	}
	awaitHeldBack(t, srv, 2)
	writer.want("+OK", "SET", "k", "b")
	srv.backlog.add(-limit / exitShare)
	srv.exit.leave(crowd)
	if got := together.read() + together.read() + together.read() + together.read(); got != `+OK+QUEUED+QUEUED["v" "b"]` {
		t.Errorf("a transaction gets %.40s", got)
	}
	if got := reader.read() + reader.read(); got != `"b""v"` || srv.Stats().Hits.Load() != 5 {
		t.Errorf("afterwards he gets %.20s, and %d keys are counted as found", got, srv.Stats().Hits.Load())
	}
}

// Reads that go with writes cannot be made again: all wait for room before the log.
func TestReadsAmongWritesWaitForRoom(t *testing.T) {
	t.Parallel()
	const limit = 8 << 20
	srv := startServer(t, Config{ClientMemory: limit}, newFakeStore())
	neverLook(srv)
	c, other, page := dial(t, srv.Addr()), dial(t, srv.Addr()), strings.Repeat("p", 100_000)
	other.do("SET", "page", page)
	crowd := srv.exit.try(0, limit/exitShare)
	c.write(frame("INCR", "n") + frame("GET", "page") + frame("INCR", "n"))
	awaitHeldBack(t, srv, 1)
	other.want("nil", "GET", "n")
	srv.exit.leave(crowd)
	if got := c.read() + c.read() + c.read(); got != `:1"`+page+`":2` {
		t.Errorf("afterwards he gets %.20s", got)
	}
}

// Who does not read holds up neither others nor himself: some send all of a pipeline before they read.
func TestWhoDoesNotReadHoldsNobodyUpAtTheExit(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{ClientMemory: 16 << 20 * exitShare}, newFakeStore())
	other, deaf := dial(t, srv.Addr()), dialNarrow(t, srv.Addr())
	value := strings.Repeat("v", 7<<20)
	other.do("SET", "k", value)
	deaf.write(strings.Repeat(frame("GET", "k"), 3) + frame("SET", "sent", "all"))
	waitFor(t, "all of the pipeline to be carried out", func() bool { return other.do("EXISTS", "sent") == ":1" })
	for _, got := range []string{other.do("GET", "k"), deaf.read(), deaf.read(), deaf.read()} {
		if len(got) < len(value) {
			t.Errorf("a reply is %.40s", got)
		}
	}
}

// Replies that are written keep their room, however many wait for it.
func TestTheExitSeesRepliesLeave(t *testing.T) {
	t.Parallel()
	here, there := net.Pipe()
	defer there.Close()
	var written, limit atomic.Int64
	o, exit := newOutbox(here, time.Minute, &written, newBacklog(&limit)), newHandGate(4*gatePace)
	go func() { _ = o.run() }() // until fail
	depart := func(bytes int) {
		t.Helper()
		d := departure{exit: exit.gate, claim: exit.try(0, 1), bytes: bytes}
		if err := o.push(make([]byte, bytes), 1<<30); err != nil {
			t.Fatal(err)
		}
		o.carry(d)
	}
	for range 1024 {
		depart(gatePace / 1024)
	}
	if o.mu.Lock(); len(o.departures) > gatePace/mostHeld {
		t.Errorf("%d departures are kept for a megabyte", len(o.departures))
	}
	o.mu.Unlock()
	depart(3 * gatePace)
	next := exit.join(0, 2*gatePace)
	if _, err := io.CopyN(io.Discard, there, 2*gatePace); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "what was read to be counted", func() bool { return o.waiting() == 2*gatePace })
	if exit.period(); isClosed(next.in) {
		t.Error("the next one is let in while replies leave at a good pace")
	}
	if o.drop(errConnClosed); !isClosed(next.in) {
		t.Error("the next one is not let in when the client has gone")
	}
	exit.leave(next)
	wantEmpty(t, exit.gate)
}
