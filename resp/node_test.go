package resp

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis"
)

var _ Store = (*node.Node)(nil)

// startNode runs a group of one, with its log and table on disk.
func startNode(t *testing.T) *node.Node {
	t.Helper()
	return startNodes(t, 1)[0]
}

// startNodes runs a group of n.
func startNodes(t *testing.T, n int) []*node.Node {
	t.Helper()
	opts := nodeOptions(t)
	formed, err := node.Init(t.Context(), opts)
	if err != nil {
		t.Fatal(err)
	}
	nodes := []*node.Node{openNode(t, opts)}
	for len(nodes) < n {
		opts := nodeOptions(t)
		if _, err := node.Join(t.Context(), opts, nodes[0].Cluster(), formed.JoinToken); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, openNode(t, opts))
	}
	awaitWords(t, nodes)
	return nodes
}

// awaitWords waits until all members hear each other. What is published before may
// be lost while two of them connect, and who has subscribed waits for it in vain.
func awaitWords(t *testing.T, nodes []*node.Node) {
	t.Helper()
	var mu sync.Mutex
	heard := map[[2]byte]bool{} // by whom and of whom
	for i, n := range nodes {
		defer n.OnBroadcast("test", func(words [][]byte) {
			mu.Lock()
			defer mu.Unlock()
			for _, w := range words {
				heard[[2]byte{byte(i), w[0]}] = true
			}
		})()
	}
	waitFor(t, "the members to hear each other", func() bool {
		for i, n := range nodes {
			n.Broadcast("test", []byte{byte(i)})
		}
		mu.Lock()
		defer mu.Unlock()
		return len(heard) == len(nodes)*(len(nodes)-1)
	})
}

func nodeOptions(t *testing.T) node.Options {
	return node.Options{
		Dir: filepath.Join(t.TempDir(), "data"), Cluster: "127.0.0.1:0",

		Table:  command.NewTable(redis.Commands(), core.Commands()),
		Fatal:  func(err error) { t.Error(err) },
		Timing: node.Timing{Handover: 100 * time.Millisecond}, // else as patient as in use: the machine may be busy
		Limits: node.Limits{SegmentBytes: 4 << 20, TableMap: 16 << 30},
	}
}

// openNode runs the member of a folder until the test ends.
func openNode(t *testing.T, opts node.Options) *node.Node {
	t.Helper()
	opts.Cluster = "" // as kept in the folder
	n, err := node.Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := n.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	if err := n.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := n.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	return n
}

// A program works with a real node: its writes are in the log, its reads see
// them, the domain's commands and keys are there.
func TestClientOfARealNode(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, startNode(t))
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	rdb := dialGoRedis(t, srv.Addr())

	cmds, err := rdb.Pipelined(ctx, func(p goredis.Pipeliner) error {
		for i := range 500 {
			p.Incr(ctx, "n")
			p.HSet(ctx, "h", fmt.Sprint("f", i), i)
		}
		p.Get(ctx, "n")
		p.HLen(ctx, "h")
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := cmds[1000].(*goredis.StringCmd).Val(); got != "500" {
		t.Errorf("after 500 INCR the number is %s", got)
	}
	if got := cmds[1001].(*goredis.IntCmd).Val(); got != 500 {
		t.Errorf("after 500 HSET the hash has %d fields", got)
	}
	if got, err := rdb.HGetAll(ctx, "h").Result(); len(got) != 500 || err != nil {
		t.Errorf("HGETALL gives %d fields, %v", len(got), err)
	}

	ttl := func() time.Duration { return rdb.PTTL(ctx, "lease").Val() }
	rdb.Set(ctx, "lease", "v", time.Hour)
	if got := ttl(); got <= 59*time.Minute || got > time.Hour {
		t.Errorf("of an hour %v is left", got)
	}

	for _, args := range [][]any{
		{"SITE.CREATE", "demo", "NAME", "Demo shop"}, {"DEPARTMENT.CREATE", "sales", "demo"},
		{"AGENT.CREATE", "alice", "demo", "PASSWORD", "correct horse", "DEPARTMENTS", "sales"},
	} {
		if err := rdb.Do(ctx, args...).Err(); err != nil {
			t.Fatalf("%v: %v", args, err)
		}
	}
	if got := rdb.HGet(ctx, "site:demo", "name").Val(); got != "Demo shop" {
		t.Errorf("the site's name is %q", got)
	}
	if err := rdb.HGetAll(ctx, "secret:agent:alice").Err(); err == nil || !strings.HasPrefix(err.Error(), "DENIED") {
		t.Errorf("the password's hash: %v", err)
	}
	if err := rdb.Do(ctx, "SYSTEM.TICK", "1").Err(); err == nil || !strings.HasPrefix(err.Error(), "NOPERM") {
		t.Errorf("an internal command: %v", err)
	}
	for _, k := range rdb.Keys(ctx, "*").Val() {
		if strings.HasPrefix(k, "secret:") {
			t.Errorf("KEYS shows %s", k)
		}
	}
}

// A program follows the events of a site while another makes them.
func TestFollowingEventsOfARealNode(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, startNode(t))
	c, follower := dial(t, srv.Addr()), dial(t, srv.Addr())
	c.want("+OK", "SITE.CREATE", "demo")
	follower.write(frame("XREAD", "BLOCK", "0", "STREAMS", "site:demo:events", "$"))
	waitBlocked(t, srv, 1)
	c.want("+OK", "VISITOR.CREATE", "v1", "demo")
	if got := follower.read(); !strings.Contains(got, `"visitor.created"`) {
		t.Errorf("the follower got %s", got)
	}
	c.want("+OK", "XGROUP", "CREATE", "site:demo:events", "mailer", "0")
	if got := c.do("XREADGROUP", "GROUP", "mailer", "one", "STREAMS", "site:demo:events", ">"); !strings.Contains(got, `"visitor.created"`) {
		t.Errorf("the consumer group got %s", got)
	}
	if got := c.do("XADD", "site:demo:events", "*", "type", "forged"); !strings.HasPrefix(got, "-DENIED") {
		t.Errorf("an event could be forged: %s", got)
	}
}

// A watched key that somebody changed stops the transaction in the log.
func TestTransactionOnARealNode(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, startNode(t))
	a, b := dial(t, srv.Addr()), dial(t, srv.Addr())
	a.want("+OK", "SET", "stock", "1")
	a.want("+OK", "WATCH", "stock")
	b.want("+OK", "WATCH", "stock")
	for _, c := range []*testClient{a, b} {
		c.want("+OK", "MULTI")
		c.want("+QUEUED", "DECR", "stock")
		c.want("+QUEUED", "GET", "stock")
	}
	a.want(`[:0 "0"]`, "EXEC")
	b.want("nil-array", "EXEC")
	b.want(`"0"`, "GET", "stock")
}

// A client whose transaction takes more than the smallest member has for it hears so from EXEC, finds nothing of it
// done, and gets on by doing it in parts.
func TestTransactionOverBudget(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	small := command.Request{Commands: []command.Args{command.New("HSET", command.MemoryKey, "a small member", "1")}}
	if err := n.Propose(t.Context(), []command.Request{small})[0].Err; err != nil {
		t.Fatal(err)
	}
	c := dial(t, startServer(t, Config{}, n).Addr())
	c.want("+OK", "SET", "source", strings.Repeat("v", 4<<20))
	copies := func(count int) {
		c.want("+OK", "MULTI")
		c.want("+QUEUED", "INCR", "done")
		for i := range count {
			c.want("+QUEUED", "COPY", "source", fmt.Sprint("copy", i))
		}
	}
	copies(40)
	c.want("-"+command.ErrBudget(128<<20).Error(), "EXEC")
	c.want(":0", "EXISTS", "done", "copy0")
	copies(2)
	c.want("[:1 :1 :1]", "EXEC")
}

// Likewise one that may keep all nodes busy for too long.
func TestTransactionThatTakesTooLong(t *testing.T) {
	t.Parallel()
	c := dial(t, startServer(t, Config{}, startNode(t)).Addr())
	c.want("+OK", "SET", "long", strings.Repeat("v", 8<<20))
	const times = 1500 // each might have to fetch the value anew
	c.write(frame("MULTI") + frame("INCR", "done") + strings.Repeat(frame("SETNX", "long", "v"), times))
	for range 2 + times {
		c.read()
	}
	c.want("-"+command.ErrSlowWrite.Error(), "EXEC")
	c.want(":1", "INCR", "done")
}
