package resp

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

// watchedNode counts those who are in View.
type watchedNode struct {
	*node.Node
	viewers atomic.Int32
}

func (n *watchedNode) View(fn func(*keyspace.Tx) error) error {
	n.viewers.Add(1)
	defer n.viewers.Add(-1)
	return n.Node.View(fn)
}

// A write takes minutes, and the event loops are among the readers who wait for it. An SRE
// connects, sees what it is and who has sent it, and throws him out. What needs no data goes on.
func TestLookingIntoANodeThatIsHeldUp(t *testing.T) {
	t.Parallel()
	var ground atomic.Bool
	defer ground.Store(true)
	opts := nodeOptions(t)
	opts.Table = command.NewTable(redis.Commands(), core.Commands(), []command.Spec{{
		Name: "GRIND", Arity: 2, Flags: command.Write, First: 1, Last: 1,
		Run: func(c *command.Call, _ [][]byte) (command.Reply, error) {
			for ; !ground.Load(); time.Sleep(time.Millisecond) {
				c.Work(0)
			}
			return command.OK, nil
		},
	}})
	if _, err := node.Init(t.Context(), opts); err != nil {
		t.Fatal(err)
	}
	n := &watchedNode{Node: openNode(t, opts)}
	var held atomic.Value
	held.Store("")
	srv := startServer(t, Config{
		Password: "sesame", RequestTimeout: time.Hour,
		HeldUp: func() string { return held.Load().(string) }, Status: func() Status { return Status{} },
	}, n)
	connect := func() *testClient {
		c := dial(t, srv.Addr())
		c.want("+OK", "AUTH", "sesame")
		return c
	}
	miller := connect()
	miller.want("+OK", "CLIENT", "SETNAME", "miller")
	miller.want("+OK", "SET", "k", "v")
	miller.do("INFO")
	bystander, listener := connect(), connect()
	listener.do("SUBSCRIBE", "news")
	var readers []*testClient
	for range srv.lanes {
		readers = append(readers, connect())
		readers[len(readers)-1].want("+OK", "READONLY")
	}
	miller.write(frame("GRIND", "corn"))
	waitFor(t, "the write to take long", func() bool { return n.LongEntry() != nil })
	for _, r := range readers {
		r.write(frame("GET", "k"))
	}
	waitFor(t, "each loop to wait", func() bool { return int(n.viewers.Load()) >= len(readers) })
	held.Store("it is at GRIND")

	sre := connect()
	sre.want("+PONG", "PING")
	sre.do("HELLO", "3")
	sre.do("COMMAND", "DOCS", "GET")
	if info := sre.do("INFO", "everything"); !strings.Contains(info, "held_up:it is at GRIND") || !strings.Contains(info, "db0:keys=1,") {
		t.Errorf("INFO says %s", info)
	}
	if list := sre.do("CLIENT", "LIST"); !strings.Contains(list, "name=miller") || !strings.Contains(list, "cmd=grind") {
		t.Errorf("CLIENT LIST says %s", list)
	}
	sre.do("SLOWLOG", "GET")
	bystander.want(":1", "PUBLISH", "news", "soon")
	if got := listener.read(); !strings.Contains(got, "soon") {
		t.Errorf("a subscriber hears %s", got)
	}
	sre.want("+OK", "CLIENT", "KILL", miller.conn.LocalAddr().String())
	sre.want("+OK", "QUIT")
	connect().want("+PONG", "PING")

	held.Store("")
	ground.Store(true)
	miller.wantClosed()
	for _, r := range readers {
		if got := r.read(); got != `"v"` {
			t.Errorf("who has waited reads %s", got)
		}
	}
}
