package resp

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

// A program caches what it has read from one node. Whatever changes it on any
// node, by any way, the program is told.
func TestCachedKeysOnAGroup(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 3)
	var servers []*Server
	for _, n := range nodes {
		servers = append(servers, startServer(t, Config{}, n))
	}
	cache, writer, third := dial(t, servers[0].Addr()), dial(t, servers[1].Addr()), dial(t, servers[2].Addr())
	cache.do("HELLO", "3")
	cache.want("+OK", "CLIENT", "TRACKING", "ON")
	told := func(want string) {
		t.Helper()
		if got := cache.read(); got != `>["invalidate" `+want+"]" {
			t.Errorf("the program was told %s, want %s", got, want)
		}
	}
	writer.want("+OK", "SET", "price", "1")
	cache.want(`"1"`, "GET", "price")
	third.want("+OK", "SET", "price", "2")
	told(`["price"]`)
	cache.want(`"2"`, "GET", "price")

	t.Log("a key goes because its time has come")
	writer.want(":1", "PEXPIRE", "price", "30")
	told(`["price"]`)
	cache.do("GET", "price")
	waitFor(t, "the key to expire", func() bool { return third.do("EXISTS", "price") == ":0" })
	tick := command.Request{Commands: []command.Args{command.New("SYSTEM.TICK", "100")}} // as the leader sends it
	if res := nodes[0].Propose(t.Context(), []command.Request{tick})[0]; res.Err != nil {
		t.Fatal(res.Err)
	}
	told(`["price"]`)

	t.Log("the chat's own keys")
	writer.want("+OK", "SITE.CREATE", "demo")
	writer.want("+OK", "VISITOR.CREATE", "v1", "demo")
	if got := cache.do("HGETALL", "visitor:v1"); !strings.Contains(got, "demo") {
		t.Errorf("the visitor is %s", got)
	}
	third.want("+OK", "VISITOR.UPDATE", "v1", "NAME", "Ann")
	told(`["visitor:v1"]`)

	t.Log("who follows all keys hears nothing of secrets")
	cache.want("+OK", "CLIENT", "TRACKING", "OFF")
	cache.want("+OK", "CLIENT", "TRACKING", "ON", "BCAST")
	third.want("+OK", "ACL", "SETUSER", "bob", "on", ">secret")
	third.want("+OK", "SET", "last", "1")
	told(`["last"]`)

	t.Log("a change while it is switched on")
	cache.want("+OK", "CLIENT", "TRACKING", "OFF")
	for i := range 50 {
		cache.want("+OK", "CLIENT", "TRACKING", "ON")
		value := strconv.Itoa(i)
		done := make(chan struct{})
		go func() {
			defer close(done)
			_, _ = writer.conn.Write([]byte(frame("SET", "race", value)))
		}()
		cached := cache.do("GET", "race")
		<-done
		if got := writer.read(); got != "+OK" {
			t.Fatalf("SET answered %s", got)
		}
		if cached != strconv.Quote(value) {
			if got := cache.read(); got != `>["invalidate" ["race"]]` && got != `>["invalidate" null]` {
				t.Fatalf("the program keeps %s and is told %s", cached, got)
			}
		}
		cache.write(frame("CLIENT", "TRACKING", "OFF") + frame("PING"))
		for cache.read() != "+PONG" { // what else was told on the way: of the new value, too
		}
	}
}

// A node that is cut off from the others, or far behind them, hears of no change. Who caches what he has read
// there is told to forget it, once.
func TestACacheAtANodeThatIsCutOff(t *testing.T) {
	t.Parallel()
	alone, behind := newFakeStore(), newFakeStore()
	var caches []*testClient
	for _, store := range []*fakeStore{alone, behind} {
		cache := dial(t, startServer(t, Config{}, store).Addr())
		cache.do("HELLO", "3")
		cache.want("+OK", "CLIENT", "TRACKING", "ON")
		cache.want("null", "GET", "k")
		caches = append(caches, cache)
	}
	alone.leaderless.Store(true)
	behind.stale.Store(true)
	for _, cache := range caches {
		if got := cache.read(); got != `>["invalidate" null]` {
			t.Errorf("the program was told %s", got)
		}
		cache.want("+PONG", "PING")
	}
}

// A program writes by one connection and caches by another one of the same
// node: when the write is answered, the cache has been told.
func TestACacheIsToldBeforeTheWriterIsAnswered(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, startNode(t))
	cache, writer := dial(t, srv.Addr()), dial(t, srv.Addr())
	for range 200 { // others who have to be told, too
		c := dial(t, srv.Addr())
		c.do("HELLO", "3")
		c.want("+OK", "CLIENT", "TRACKING", "ON", "BCAST")
	}
	cache.do("HELLO", "3")
	cache.want("+OK", "CLIENT", "TRACKING", "ON")
	for i := range 50 {
		cache.do("GET", "k")
		writer.want("+OK", "SET", "k", strconv.Itoa(i))
		cache.write(frame("PING"))
		if got := cache.read(); got != `>["invalidate" ["k"]]` {
			t.Fatalf("write %d was answered, and then the cache was told %s", i, got)
		}
		if got := cache.read(); got != "+PONG" {
			t.Fatal(got)
		}
	}
}

// Caches of all kinds follow one prefix, and others follow prefixes within it and beside it. One of them
// writes few keys, some or many in one command. Each is told what Redis tells him.
func TestManyCachesAreToldOfOneWrite(t *testing.T) {
	t.Parallel()
	modes := []string{"PREFIX user: NOLOOP", "PREFIX user:", "PREFIX user:", "PREFIX user: NOLOOP", "", "PREFIX user:1 PREFIX user:2", "PREFIX users", "PREFIX user: REDIRECT"}
	var told [2][]string
	srv := startServer(t, Config{}, startNode(t))
	for side, addr := range []net.Addr{startRedis(t, ""), srv.Addr()} {
		var caches []*testClient
		for _, mode := range modes {
			c, args := dial(t, addr), strings.Fields("CLIENT TRACKING ON BCAST "+mode)
			c.do("HELLO", "3")
			hearer := c
			if strings.HasSuffix(mode, "REDIRECT") {
				hearer = dial(t, addr)
				args = append(args, hearer.do("CLIENT", "ID")[1:])
				hearer.do("SUBSCRIBE", invalidateChannel)
			}
			c.want("+OK", args...)
			caches = append(caches, hearer)
		}
		gone := dial(t, addr) // his prefixes are as long as those of others, or the same
		gone.want("+OK", "CLIENT", "TRACKING", "ON", "BCAST", "PREFIX", "user:", "PREFIX", "guest1")
		gone.want("+OK", "CLIENT", "TRACKING", "OFF")
		for _, n := range []int{3, 1000, 10_000} {
			args := []string{"MSET", "user", "v"}
			for i := range n {
				args = append(args, fmt.Sprint("user:", i), "v")
			}
			caches[0].want("+OK", args...)
			waitFor(t, "all to be told", func() bool { return srv.tracking.progress.lets(srv.store.Visible()) })
			for i, c := range caches {
				told[side] = append(told[side], fmt.Sprintf("%q, %d keys: %s", modes[i], n, toldBeforePong(c)))
			}
		}
	}
	for i := range told[0] {
		if told[0][i] != told[1][i] {
			t.Errorf("redis: %.200s\n here: %.200s", told[0][i], told[1][i])
		}
	}
}

// toldBeforePong gives the words of what a client was told until now, sorted.
func toldBeforePong(c *testClient) (words []string) {
	c.write(frame("PING"))
	for got := c.read(); !strings.Contains(strings.ToLower(got), "pong"); got = c.read() {
		words = append(words, strings.FieldsFunc(got, func(r rune) bool { return strings.ContainsRune("[] ", r) })...)
	}
	slices.Sort(words)
	return words
}

// racingStore changes a key right after it was read, before the reply is on
// its way.
type racingStore struct {
	*fakeStore
	afterRead func()
}

func (s *racingStore) View(fn func(tx *keyspace.Tx) error) error {
	err := s.fakeStore.View(fn)
	if race := s.afterRead; race != nil {
		s.afterRead = nil
		race()
	}
	return err
}

// A reply that carries an older value comes before the word that it is one.
func TestReplyComesBeforeInvalidation(t *testing.T) {
	store := &racingStore{fakeStore: newFakeStore()}
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	c.do("HELLO", "3")
	c.want("+OK", "SET", "k", "old")
	c.want("+OK", "CLIENT", "TRACKING", "ON")
	store.afterRead = func() {
		store.Propose(t.Context(), []command.Request{{Commands: []command.Args{command.New("SET", "k", "new")}}})
	}
	c.want(`"old"`, "GET", "k")
	if got := c.read(); got != `>["invalidate" ["k"]]` {
		t.Errorf("after the older value came %s", got)
	}
}

// A node is in the middle of a write when its first client begins to cache, or to listen to events of
// keys. For him that write was before: he reads its value, and the first that he hears of is the next one.
func TestTheFirstToFollowComesInTheMiddleOfAWrite(t *testing.T) {
	t.Parallel()
	for _, story := range []struct{ before, on, told string }{
		{"PING", "CLIENT TRACKING ON", `>["invalidate" ["x"]]`},
		{"PING", "CLIENT TRACKING ON BCAST", `>["invalidate" ["x"]]`},
		{"SUBSCRIBE __keyspace@0__:x", "CONFIG SET notify-keyspace-events KA", `>["message" "__keyspace@0__:x" "del"]`},
	} {
		t.Run(story.on, func(t *testing.T) {
			t.Parallel()
			n, begun, goOn := startNodeThatPauses(t)
			srv := startServer(t, Config{}, n)
			writer, c := dial(t, srv.Addr()), dial(t, srv.Addr())
			writer.want("+OK", "SET", "x", "old")
			c.do("HELLO", "3")
			c.do("READONLY") // no read waits for the log
			c.do(strings.Fields(story.before)...)

			writer.write(frame("T.PAUSE", "x", "new"))
			<-begun
			c.want("+OK", strings.Fields(story.on)...)
			c.write(frame("GET", "x"))
			goOn()
			if got := c.read(); got != `"new"` {
				t.Errorf("he reads %s", got)
			}
			writer.read()
			writer.want(":1", "DEL", "x")
			if got := c.read(); got != story.told {
				t.Errorf("he is told %s, want %s", got, story.told)
			}
		})
	}
}

// startNodeThatPauses runs a group of one that knows T.PAUSE, a SET that tells when it has begun and waits for goOn.
func startNodeThatPauses(t *testing.T) (n *node.Node, begun <-chan struct{}, goOn func()) {
	t.Helper()
	arrived, released := make(chan struct{}), make(chan struct{})
	opts := nodeOptions(t)
	opts.Table = command.NewTable(redis.Commands(), core.Commands(), []command.Spec{{Name: "T.PAUSE", Arity: 3, Flags: command.Write,
		Run: func(c *command.Call, args [][]byte) (command.Reply, error) {
			close(arrived)
			<-released
			return command.OK, c.Set(args[1], args[2])
		}}})
	if _, err := node.Init(t.Context(), opts); err != nil {
		t.Fatal(err)
	}
	n, goOn = openNode(t, opts), sync.OnceFunc(func() { close(released) })
	t.Cleanup(goOn)
	return n, arrived, goOn
}

// A client that changes what it keeps hears of it behind the answer and before
// the next one, as with Redis.
func TestAClientHearsOfItsOwnChangesWithTheAnswer(t *testing.T) {
	t.Parallel()
	here := startServer(t, Config{}, startNode(t)).Addr()
	pipelines := []string{
		"GET x|SET x 2|PING",
		"GET x|DEL x|PING",
		"GET x|SET x 2|GET x|SET x 3|PING",
		"GET x|FLUSHDB|PING",
		"GET x|FLUSHALL|PING",
		"GET x|MULTI|SET x 2|GET x|EXEC|PING",
		"GET x|MULTI|GET x|EXEC|SET x 2|PING",
		"GET x|GETSET x 2|PING",
		"GET x|INCR x|GET x|PING",
		"GET x|LPUSH x 2|PING",
		"LRANGE list 0 -1|LPUSH list a|PING",
		"LRANGE list 0 -1|RPUSH list a b|BLPOP list 1|PING",
	}
	for _, mode := range []string{"", "NOLOOP", "OPTOUT"} {
		var told [2][]string
		for i, addr := range []net.Addr{startRedis(t, ""), here} {
			for _, pipeline := range pipelines {
				c := dial(t, addr)
				c.do("HELLO", "3")
				c.want("+OK", "FLUSHALL")
				c.want("+OK", "SET", "x", "1")
				c.want("+OK", append([]string{"CLIENT", "TRACKING", "ON"}, strings.Fields(mode)...)...)
				var all strings.Builder
				for cmd := range strings.SplitSeq(pipeline, "|") {
					all.WriteString(frame(strings.Fields(cmd)...))
				}
				c.write(all.String())
				line := mode + " " + pipeline + ":"
				for got := ""; got != "+PONG"; {
					got = c.read()
					line += " " + got
				}
				told[i] = append(told[i], line)
				c.conn.Close()
			}
		}
		for i := range told[0] {
			if told[0][i] != told[1][i] {
				t.Errorf("redis: %s\n here: %s", told[0][i], told[1][i])
			}
		}
	}
	// One that waits for the answer finds both there.
	c := dial(t, here)
	c.do("HELLO", "3")
	c.want("+OK", "CLIENT", "TRACKING", "ON")
	for i := range 50 {
		c.do("GET", "x")
		c.want("+OK", "SET", "x", strconv.Itoa(i))
		if c.r.Buffered() == 0 {
			t.Fatalf("write %d was answered, and what becomes of the kept value is told later", i)
		}
		c.read()
	}
}

const cachedKeys = 6

// companyStore has another client's write stand right behind each proposal, in the same entry of the log.
type companyStore struct {
	*fakeStore
	write command.Args
}

func (s companyStore) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	return s.fakeStore.Propose(ctx, append(slices.Clone(reqs), command.Request{Commands: []command.Args{s.write}}))[:len(reqs)]
}

// A program writes a key and reads it back in one transaction. Another one changes it before that is answered.
func TestACacheIsToldOfWhatFollowsItsTransaction(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ sends, told string }{
		"it hears of its own":       {"CLIENT TRACKING ON,MULTI", `["k"]`},
		"it does not":               {"CLIENT TRACKING ON NOLOOP,MULTI", `["k"]`},
		"it begins to track inside": {"MULTI,CLIENT TRACKING ON", "null"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cache := dial(t, startServer(t, Config{}, companyStore{newFakeStore(), command.New("SET", "k", "theirs")}).Addr())
			cache.do("HELLO", "3")
			for line := range strings.SplitSeq(c.sends+",SET k mine,GET k", ",") {
				cache.do(strings.Fields(line)...)
			}
			if got := cache.do("EXEC"); !strings.HasSuffix(got, `"mine"]`) {
				t.Fatalf("EXEC answers %s", got)
			}
			cache.want(`>["invalidate" `+c.told+"]", "PING")
		})
	}
}

// A pause holds up the clients of one node only. One of them hears meanwhile of what those of another change.
func TestACacheIsToldWhileItsWriteIsPaused(t *testing.T) {
	t.Parallel()
	group := newFakeStore()
	srv := startServer(t, Config{}, group)
	cache := dial(t, srv.Addr())
	cache.do("HELLO", "3")
	cache.want("+OK", "CLIENT", "TRACKING", "ON")
	cache.want("null", "GET", "price")
	cache.want("+OK", "CLIENT", "PAUSE", "3600000", "WRITE")
	cache.write(frame("SET", "k", "v"))
	waitFor(t, "the write to be held", func() bool { return srv.Stats().Blocked.Load() == 1 })
	dial(t, startServer(t, Config{}, group).Addr()).want("+OK", "SET", "price", "1")
	if got := cache.read(); got != `>["invalidate" ["price"]]` {
		t.Errorf("the program was told %s", got)
	}
}
