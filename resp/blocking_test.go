package resp

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// waitBlocked waits until n clients wait in a command.
func waitBlocked(t *testing.T, srv *Server, n int64) {
	t.Helper()
	waitFor(t, fmt.Sprintf("%d clients to wait", n), func() bool { return srv.Stats().Blocked.Load() == n })
}

// A reader waits for what is added after its command, and gets it.
func TestReaderWaitsForEntries(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	writer, reader, other := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
	writer.do("XADD", "s", "1-1", "f", "before")
	reader.write(frame("PING") + frame("XREAD", "BLOCK", "0", "STREAMS", "s", "t", "$", "$") + frame("PING"))
	if got := reader.read(); got != "+PONG" {
		t.Errorf("what came before the wait is answered %s", got)
	}
	other.write(frame("XREAD", "BLOCK", "0", "STREAMS", "u", "0"))
	waitBlocked(t, srv, 2)
	writer.do("XADD", "s", "1-2", "f", "after")
	if got := reader.read(); got != `[["s" [["1-2" ["f" "after"]]]]]` {
		t.Errorf("the reader got %s", got)
	}
	if got := reader.read(); got != "+PONG" {
		t.Errorf("what came after the wait is answered %s", got)
	}
	waitBlocked(t, srv, 1)
	writer.do("XADD", "u", "1-1", "f", "v")
	if got := other.read(); got != `[["u" [["1-1" ["f" "v"]]]]]` {
		t.Errorf("the other reader got %s", got)
	}
}

// What is there already is given at once, in the form of the protocol.
func TestReaderDoesNotWaitInVain(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	c.do("XADD", "s", "1-1", "f", "v")
	c.want(`[["s" [["1-1" ["f" "v"]]]]]`, "XREAD", "BLOCK", "0", "STREAMS", "s", "0")
	c.want("nil-array", "XREAD", "BLOCK", "1", "STREAMS", "s", "$")
	c.want("nil-array", "XREAD", "STREAMS", "s", "$")
	c.do("HELLO", "3")
	c.want(`{"s" [["1-1" ["f" "v"]]]}`, "XREAD", "COUNT", "1", "BLOCK", "0", "STREAMS", "s", "0")
	c.want("null", "XREAD", "BLOCK", "1", "STREAMS", "s", "$")
	c.want("-ERR timeout is negative", "XREAD", "BLOCK", "-1", "STREAMS", "s", "$")
	c.want("-ERR timeout is not an integer or out of range", "XREAD", "BLOCK", "x", "STREAMS", "s", "$")
	c.do("MULTI")
	c.do("XREAD", "BLOCK", "0", "STREAMS", "s", "$")
	c.want("[null]", "EXEC")
}

// "+" is the last entry; where there is none, what comes after the command.
func TestReaderOfTheLastEntry(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	writer, reader := dial(t, srv.Addr()), dial(t, srv.Addr())
	writer.do("XADD", "s", "1-1", "f", "old")
	writer.do("XADD", "s", "1-2", "f", "last")
	reader.want(`[["s" [["1-2" ["f" "last"]]]]]`, "XREAD", "BLOCK", "0", "STREAMS", "s", "none", "+", "+")
	writer.do("XDEL", "s", "1-1", "1-2")
	reader.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "none", "+", "+"))
	waitBlocked(t, srv, 1)
	writer.do("MULTI")
	writer.do("XADD", "s", "2-1", "f", "a")
	writer.do("XADD", "s", "2-2", "f", "b")
	writer.do("EXEC")
	if got := reader.read(); got != `[["s" [["2-1" ["f" "a"]] ["2-2" ["f" "b"]]]]]` {
		t.Errorf("the reader got %s", got)
	}
}

// Consumers of a group share the entries, each waiting for its own.
func TestConsumersWait(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	writer := dial(t, srv.Addr())
	writer.want("+OK", "XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
	var consumers []*testClient
	for i := range 2 {
		c := dial(t, srv.Addr())
		c.write(frame("XREADGROUP", "GROUP", "g", fmt.Sprint("c", i), "COUNT", "1", "BLOCK", "0", "STREAMS", "s", ">"))
		consumers = append(consumers, c)
	}
	waitBlocked(t, srv, 2)
	writer.write(frame("XADD", "s", "1-1", "f", "v") + frame("XADD", "s", "1-2", "f", "v"))
	got := consumers[0].read() + consumers[1].read()
	if strings.Count(got, `"1-1"`) != 1 || strings.Count(got, `"1-2"`) != 1 {
		t.Errorf("the consumers got %s", got)
	}
}

// Of the consumers of a group that wait, an entry wakes the one that came first, and
// only that one asks the log for it. All hear that the group has gone.
func TestConsumersTakeTurns(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	writer := dial(t, srv.Addr())
	writer.want("+OK", "XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
	writer.want("+OK", "XGROUP", "CREATE", "s", "other", "$")
	const n = 10
	consumers := make([]*testClient, n)
	for i := range consumers {
		consumers[i] = dial(t, srv.Addr())
		consumers[i].write(frame("XREADGROUP", "GROUP", "g", fmt.Sprint("c", i), "BLOCK", "0", "STREAMS", "s", ">"))
		waitBlocked(t, srv, int64(i)+1)
	}
	asked := func() (times int) {
		store.mu.Lock()
		defer store.mu.Unlock()
		for _, reqs := range store.proposals {
			if string(reqs[0].Commands[0][0]) == "XREADGROUP" {
				times++
			}
		}
		return times
	}
	before := asked()
	for i := range n / 2 {
		writer.do("XADD", "s", fmt.Sprint(i+1, "-1"), "f", "v")
		if got, want := consumers[i].read(), fmt.Sprintf(`[["s" [["%d-1" ["f" "v"]]]]]`, i+1); got != want {
			t.Errorf("consumer %d got %s, want %s", i, got, want)
		}
		waitBlocked(t, srv, int64(n-i-1))
	}
	if got := asked() - before; got != n/2 {
		t.Errorf("for %d entries the log was asked %d times", n/2, got)
	}
	other := dial(t, srv.Addr())
	other.write(frame("XREADGROUP", "GROUP", "other", "c", "BLOCK", "0", "STREAMS", "s", ">"))
	if got := other.read(); strings.Count(got, `"f"`) != n/2 {
		t.Errorf("another group got %s", got)
	}
	writer.want(":1", "XGROUP", "DESTROY", "s", "g")
	for _, c := range consumers[n/2:] {
		if got := c.read(); got != "-"+errGroupGone.Error() {
			t.Errorf("a consumer whose group has gone is told %s", got)
		}
	}
}

// A group, a consumer and a stream may be called like an option. The keys of the
// call are what follows the option nevertheless.
func TestConsumersCalledLikeOptions(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	writer, consumer := dial(t, srv.Addr()), dial(t, srv.Addr())
	for _, names := range [][3]string{{"streams", "c", "s"}, {"g", "streams", "s"}, {"block", "streams", "count"}, {"g", "c", "streams"}, {"streams", "streams", "streams"}} {
		group, name, stream := names[0], names[1], names[2]
		writer.want("+OK", "XGROUP", "CREATE", stream, group, "$", "MKSTREAM")
		consumer.write(frame("XREADGROUP", "GROUP", group, name, "BLOCK", "0", "STREAMS", stream, ">"))
		waitBlocked(t, srv, 1)
		writer.do("XADD", stream, "1-1", "f", "v")
		if got, want := consumer.read(), `[["`+stream+`" [["1-1" ["f" "v"]]]]]`; got != want {
			t.Errorf("consumer %q of group %q got %s, want %s", name, group, got, want)
		}
		writer.want(`["`+stream+`"]`, "COMMAND", "GETKEYS", "XREADGROUP", "GROUP", group, name, "STREAMS", stream, ">")
		writer.want("-DENIED 'secret:…' is a domain key that clients can neither read nor change",
			"XREADGROUP", "GROUP", group, name, "STREAMS", "secret:x", ">")
		writer.do("DEL", stream)
	}
}

// A wait ends by its time, by another client, by hanging up, by the end of the
// server.
func TestWaitsEnd(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	admin := dial(t, srv.Addr())
	c := dial(t, srv.Addr())
	id := strings.TrimPrefix(c.do("CLIENT", "ID"), ":")
	admin.want(":0", "CLIENT", "UNBLOCK", id)
	wait := func() {
		c.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "$"))
		waitBlocked(t, srv, 1)
	}
	wait()
	admin.want(":1", "CLIENT", "UNBLOCK", id)
	if got := c.read(); got != "nil-array" {
		t.Errorf("an unblocked client gets %s", got)
	}
	wait()
	if got := admin.do("CLIENT", "LIST"); !strings.Contains(got, "flags=b") {
		t.Errorf("CLIENT LIST does not show who waits: %s", got)
	}
	admin.want(":1", "CLIENT", "UNBLOCK", id, "ERROR")
	if got := c.read(); got != "-UNBLOCKED client unblocked via CLIENT UNBLOCK" {
		t.Errorf("an unblocked client gets %s", got)
	}
	c.want("+PONG", "PING")
	wait()
	c.conn.Close()
	waitBlocked(t, srv, 0)
	waitFor(t, "the connection to go", func() bool { return srv.Stats().Clients.Load() == 1 })

	// Of a server that stops they are told nothing: libraries try again when they
	// lose a connection, and hand an error to the program.
	reader, worker := dial(t, srv.Addr()), dial(t, srv.Addr())
	reader.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "$"))
	worker.write(frame("BLPOP", "queue", "0"))
	waitBlocked(t, srv, 2)
	go func() { _ = srv.Close(t.Context()) }()
	reader.wantClosed()
	worker.wantClosed()
}

// A wait that is not under way when the time for a command passes is not
// mistaken for a slow sender.
func TestWaitOutlastsOtherDeadlines(t *testing.T) {
	const short = 20 * time.Millisecond
	srv := startServer(t, Config{CommandTimeout: short}, newFakeStore())
	c, other := dial(t, srv.Addr()), dial(t, srv.Addr())
	c.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "$"))
	waitBlocked(t, srv, 1)
	began := time.Now()
	waitFor(t, "the time to pass", func() bool { return time.Since(began) > 3*short })
	other.do("XADD", "s", "1-1", "f", "v")
	if got := c.read(); got != `[["s" [["1-1" ["f" "v"]]]]]` {
		t.Errorf("the wait ends with %s", got)
	}
}

// Where a stream goes while somebody waits: who reads for a group is told, who
// just reads waits for another.
func TestStreamsGoWhileClientsWait(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	writer, reader, consumer := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
	for _, c := range []struct {
		what string
		do   []string
		want string
	}{
		{"is deleted", []string{"DEL", "s"}, "-UNBLOCKED the stream key no longer exists"},
		{"is overwritten", []string{"SET", "s", "x"}, "-UNBLOCKED the stream key no longer exists"},
		{"is flushed", []string{"FLUSHALL"}, "-UNBLOCKED the stream key no longer exists"},
		{"loses the group", []string{"XGROUP", "DESTROY", "s", "g"}, "-NOGROUP the consumer group this client was blocked on no longer exists"},
	} {
		writer.do("DEL", "s")
		writer.want("+OK", "XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
		reader.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "$"))
		consumer.write(frame("XREADGROUP", "GROUP", "g", "c", "BLOCK", "0", "STREAMS", "s", ">"))
		waitBlocked(t, srv, 2)
		writer.do(c.do...)
		if got := consumer.read(); got != c.want {
			t.Errorf("the stream %s, and the consumer gets %s", c.what, got)
		}
		waitBlocked(t, srv, 1)
		writer.do("DEL", "s")
		writer.do("XADD", "s", "1-1", "f", "v")
		if got := reader.read(); got != `[["s" [["1-1" ["f" "v"]]]]]` {
			t.Errorf("the stream %s, comes again, and the reader gets %s", c.what, got)
		}
		waitBlocked(t, srv, 0)
	}
}

// A client that goes takes nothing with it, whatever it has sent behind the command
// that waits.
func TestAClientGoesBehindALongPipeline(t *testing.T) {
	needEventLoop(t)
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	c.write(frame("BLPOP", "jobs", "0") + strings.Repeat(frame("PING"), maxReadBuffer/10))
	waitBlocked(t, srv, 1)
	c.conn.Close()
	waitBlocked(t, srv, 0)
	worker := dial(t, srv.Addr())
	worker.want(":1", "RPUSH", "jobs", "job")
	worker.want(`"job"`, "LPOP", "jobs")
}
