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
		"a write":             {set, 1, false},
		"a short pipeline":    {strings.Repeat(set, bulkCommands-1), bulkCommands - 1, false},
		"a long one":          {strings.Repeat(set, bulkCommands), bulkCommands, true},
		"a large value":       {frame("SET", "k", strings.Repeat("v", bulkyWrites)), 1, true},
		"a short transaction": {transaction(2), 1, false},
		"a long transaction":  {transaction(bulkCommands), 1, true},
		"… that watches":      {frame("WATCH", "k") + transaction(bulkCommands), 1, true},
	} {
		store := bulkStore{newFakeStore(), make(chan bool, c.requests)}
		client := dial(t, startServer(t, Config{}, store).Addr())
		client.want("+PONG", "PING")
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

// While the disk hangs, one import after the other begins. Each has all its replies in the end.
func TestLongPipelinesShareWhatIsUnderWay(t *testing.T) {
	const imports, commands = 100, 400
	store := sizedStore{newFakeStore(), make(chan int, imports*commands), make(chan struct{})}
	srv := startServer(t, Config{}, store)
	var clients []*testClient
	var sizes []int
	for i := range imports {
		c := dial(t, srv.Addr())
		c.want("+PONG", "PING")
		c.write(strings.Repeat(fmt.Sprintf("INCR %d\n", i), commands))
		clients, sizes = append(clients, c), append(sizes, <-store.sizes)
	}
	close(store.disk)
	if sizes[0] != commands || sizes[imports-1] > bulkUnderWay/imports {
		t.Errorf("they have sent %v", sizes)
	}
	for _, c := range clients {
		for i := range commands {
			if got := c.read(); got != fmt.Sprint(":", i+1) {
				t.Fatalf("reply %d is %s", i+1, got)
			}
		}
		c.want("+PONG", "PING")
	}
	if n := srv.pipelines.Load(); n != 0 {
		t.Errorf("%d still count", n)
	}
}

// sizedStore tells how many requests each Propose has, and waits until disk is closed.
type sizedStore struct {
	*fakeStore
	sizes chan int
	disk  chan struct{}
}

func (s sizedStore) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	s.sizes <- len(reqs)
	<-s.disk
	return s.fakeStore.Propose(ctx, reqs)
}
