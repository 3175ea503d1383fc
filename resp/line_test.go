package resp

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// crowdedStore has every long read wait in line, until the test takes from seat.
type crowdedStore struct {
	*fakeStore
	seat    chan struct{}
	waiting atomic.Int32
}

func (s *crowdedStore) WalkInLine(await func(chan<- struct{}) error, fn func(*keyspace.Tx) error) error {
	s.waiting.Add(1)
	err := await(s.seat)
	if s.waiting.Add(-1); err != nil {
		return err
	}
	return s.Walk(fn)
}

func TestALongReadWaitsInLineForAsLongAsItsClient(t *testing.T) {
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
