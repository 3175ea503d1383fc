package resp

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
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

// Programs on every node read and cache while others write on every node.
// When all is quiet nobody keeps a value that is not true any more.
func TestNobodyKeepsAStaleValue(t *testing.T) {
	t.Parallel()
	const keys, rounds = 8, 40
	var servers []*Server
	for _, n := range startNodes(t, 3) {
		servers = append(servers, startServer(t, Config{}, n))
	}
	var writers, readers sync.WaitGroup
	stop := make(chan struct{})
	caches := make([]*localCache, 2*len(servers))
	for i := range caches {
		srv := servers[i/2]
		caches[i] = newLocalCache(t, srv.Addr(), []string{"", "BCAST"}[i%2])
		caches[i].writes = i >= 2
		readers.Go(func() {
			for n := i; ; n++ {
				select {
				case <-stop:
					return
				default:
					caches[i].get(fmt.Sprint("k", n%keys), fmt.Sprint("k", (n*5+1)%keys))
				}
			}
		})
		w := dial(t, srv.Addr())
		writers.Go(func() {
			for n := range rounds {
				w.do("INCR", fmt.Sprint("k", (n*7+i)%keys))
			}
		})
	}
	writers.Wait()
	close(stop)
	readers.Wait()
	truth := dial(t, servers[0].Addr())
	for i, c := range caches {
		want := map[string]string{}
		for k := range keys {
			key := fmt.Sprint("k", k)
			want[key] = truth.do("GET", key)
		}
		// What is on its way comes within moments; what was forgotten never.
		waitFor(t, fmt.Sprint("cache ", i, " to be true"), func() bool {
			c.sync()
			for key, value := range c.values {
				if value != want[key] {
					return false
				}
			}
			return true
		})
	}
}

// localCache keeps values as a client library does, in the order in which
// frames come.
type localCache struct {
	t      *testing.T
	conn   net.Conn
	r      *bufio.Reader
	values map[string]string
	writes bool // another key behind each read, in the same pipeline
}

func newLocalCache(t *testing.T, addr net.Addr, mode string) *localCache {
	c := dial(t, addr)
	c.do("HELLO", "3")
	c.want("+OK", strings.Fields("CLIENT TRACKING ON "+mode)...)
	return &localCache{t: t, conn: c.conn, r: c.r, values: map[string]string{}}
}

// reply gives the next reply, and takes in what is told before it.
func (c *localCache) reply() string {
	for {
		got, err := readReply(c.r)
		if err != nil {
			c.t.Errorf("reading: %v", err)
			return ""
		}
		list, ok := strings.CutPrefix(got, `>["invalidate" `)
		if !ok {
			return got
		}
		if list == "null]" {
			clear(c.values)
		}
		for _, key := range strings.Fields(strings.Trim(list, "[]")) {
			delete(c.values, strings.Trim(key, `"`))
		}
	}
}

// get asks for values that are not kept, in a pipeline.
func (c *localCache) get(keys ...string) {
	var missing []string
	var b strings.Builder
	for _, key := range keys {
		if _, ok := c.values[key]; !ok {
			missing = append(missing, key)
			b.WriteString(frame("GET", key))
			if c.writes {
				b.WriteString(frame("INCR", "misses"))
			}
		}
	}
	if len(missing) == 0 {
		c.sync()
		return
	}
	if _, err := c.conn.Write([]byte(b.String())); err != nil {
		c.t.Error(err)
	}
	for _, key := range missing {
		if c.values[key] = c.reply(); c.writes {
			c.reply()
		}
	}
}

// sync takes in what has been told.
func (c *localCache) sync() {
	if _, err := c.conn.Write([]byte(frame("PING"))); err != nil {
		c.t.Error(err)
	}
	c.reply()
}

// A client that misses too much is told to forget everything, and what is kept
// of keys is bounded.
func TestTrackingIsBounded(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	c, w := dial(t, srv.Addr()), dial(t, srv.Addr())
	c.do("HELLO", "3")
	c.want("+OK", "CLIENT", "TRACKING", "ON")
	c.want("+OK", "CONFIG", "SET", "tracking-table-max-keys", "2")
	c.write(frame("MGET", "a", "b", "c"))
	if got := c.read(); got != "[null null null]" {
		t.Fatalf("MGET answered %s", got)
	}
	evicted := c.read()
	if !strings.HasPrefix(evicted, `>["invalidate" ["`) {
		t.Errorf("of three keys where two are kept one is evicted: %s", evicted)
	}
	if info := w.do("INFO", "stats"); !strings.Contains(info, `tracking_total_keys:2\r\n`) {
		t.Error("two keys are not two keys in INFO")
	}
	w.want("+OK", "CONFIG", "SET", "tracking-table-max-keys", "1")
	if got := c.read(); !strings.HasPrefix(got, `>["invalidate" ["`) || got == evicted {
		t.Errorf("the second eviction is %s", got)
	}
	x := srv.clients()[0].tracker.Load()
	srv.tracking.hold(x)
	for i := range heldKeys + 1 {
		srv.tracking.tell(x, invalidationOf(strconv.Itoa(i), 0))
	}
	srv.tracking.letGo(x)
	if got := c.read(); got != `>["invalidate" null]` {
		t.Errorf("after too many keys the client is told %s", got)
	}
	srv.tracking.hold(x)
	srv.tracking.tell(x, invalidationOf(strings.Repeat("k", heldKeys*heldKeyBytes), 0))
	srv.tracking.letGo(x)
	if got := c.read(); got != `>["invalidate" null]` {
		t.Errorf("after keys that are too long the client is told %.40s", got)
	}
	c.conn.Close()
	waitFor(t, "the table to be empty", func() bool {
		clients, keys, items, _ := srv.tracking.figures()
		return clients+keys+items == 0
	})
}

// A crowd that follows all keys is held up while many change. What is kept for them is bounded together, and
// who has missed little is told just that.
func TestWhatWaitsForACrowdOfCachesIsBounded(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	var crowd []*testClient
	for range 11 {
		c := dial(t, srv.Addr())
		c.do("HELLO", "3")
		c.want("+OK", "CLIENT", "TRACKING", "ON", "BCAST")
		crowd = append(crowd, c)
	}
	awaitRest(t, srv)
	var trackers []*tracker
	for _, s := range srv.clients() {
		trackers = append(trackers, s.tracker.Load())
		srv.tracking.hold(s.tracker.Load())
	}
	msg, most := invalidationOf("k", 0), 0
	srv.tracking.mu.Lock()
	for range heldKeys {
		kept := 0
		for _, x := range trackers[1:] {
			srv.tracking.tell(x, msg)
			kept += len(x.waiting)
		}
		most = max(most, kept)
	}
	srv.tracking.tell(trackers[0], msg)
	srv.tracking.mu.Unlock()
	if most > 2*allHeldKeys {
		t.Errorf("%d messages were kept", most)
	}
	for _, x := range trackers {
		srv.tracking.letGo(x)
	}
	if got := crowd[0].read(); got != `>["invalidate" ["k"]]` {
		t.Errorf("who has missed one key is told %s", got)
	}
	if got := crowd[1].read(); got != `>["invalidate" null]` {
		t.Errorf("one of the crowd is told %s", got)
	}
	crowd[1].want("+PONG", "PING") // and nothing more
	srv.tracking.mu.Lock()
	defer srv.tracking.mu.Unlock()
	if srv.tracking.waits != 0 {
		t.Errorf("all are told, and %d keys are counted as waiting", srv.tracking.waits)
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

// A node with little memory remembers fewer keys, and tells which it has given up.
func TestTheTrackingTableFitsTheNode(t *testing.T) {
	t.Parallel()
	const memory, long = 4 << 20, 8000
	srv := startServer(t, Config{ClientMemory: memory}, newFakeStore())
	c := dial(t, srv.Addr())
	c.do("HELLO", "3")
	c.want("+OK", "CLIENT", "TRACKING", "ON")
	fit := memory / trackedShare / (long + trackedKeyBytes + trackedItemBytes)
	for i := range fit + 1 {
		c.want("null", "GET", fmt.Sprintf("%0*d", long, i))
	}
	if _, keys, _, _ := srv.tracking.figures(); keys != fit {
		t.Fatalf("%d keys are remembered, and %d fit", keys, fit)
	}
	if got := c.read(); !strings.HasPrefix(got, `>["invalidate" ["0`) {
		t.Errorf("of the key that was given up the client is told %.40s", got)
	}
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

// Whichever way the reads and writes of a pipeline take, a cache keeps what it would with Redis: no less, and nothing
// that is not true.
func TestACacheKeepsWhatItWouldWithRedis(t *testing.T) {
	t.Parallel()
	addrs := []net.Addr{startRedis(t, ""), startServer(t, Config{}, newFakeStore()).Addr()}
	for seed, mode := range []string{"", "NOLOOP", "OPTIN", "OPTOUT NOLOOP"} {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		var caches []*localCache
		var others []*testClient
		for _, addr := range addrs {
			others = append(others, dial(t, addr))
			caches = append(caches, newLocalCache(t, addr, mode))
		}
		for round := range 120 {
			lines, changed := cachingPipeline(random, mode), fmt.Sprint("k", random.IntN(cachedKeys))
			for i, c := range caches {
				c.play(lines)
				others[i].want("+OK", "SET", changed, fmt.Sprint(round))
				c.sync()
			}
			if !maps.Equal(caches[0].values, caches[1].values) {
				t.Fatalf("%s, round %d: after %q and a change of %s a cache keeps %v, with Redis %v", mode, round, lines, changed, caches[1].values, caches[0].values)
			}
		}
	}
}

const cachedKeys = 6

// cachingPipeline gives commands for localCache.play. Reads are remembered unless they are STRLEN.
func cachingPipeline(random *rand.Rand, mode string) (lines []string) {
	for range 1 + random.IntN(10) {
		key := fmt.Sprint("k", random.IntN(cachedKeys))
		switch n := random.IntN(10); {
		case n < 5:
			if mode == "OPTIN" {
				lines = append(lines, "CLIENT CACHING YES")
			}
			lines = append(lines, [][]string{{"GET " + key}, {"MULTI", "GET " + key, "EXEC"}}[n%2]...)
		case n < 8:
			lines = append(lines, "INCR "+key)
		case n < 9:
			lines = append(lines, "MULTI", "INCR "+key, "EXEC")
		case mode == "OPTIN":
			lines = append(lines, "STRLEN "+key)
		case strings.HasPrefix(mode, "OPTOUT"):
			lines = append(lines, "CLIENT CACHING NO", "STRLEN "+key)
		}
	}
	return append(lines, "SETNX "+fmt.Sprint("k", random.IntN(cachedKeys))+" 0")
}

// play sends a pipeline, keeps what GET answers, and forgets what it increases.
func (c *localCache) play(lines []string) {
	var all strings.Builder
	for _, line := range lines {
		all.WriteString(frame(strings.Fields(line)...))
	}
	if _, err := io.WriteString(c.conn, all.String()); err != nil {
		c.t.Fatal(err)
	}
	for i, line := range lines {
		reply := c.reply()
		if line == "EXEC" {
			line, reply = lines[i-1], strings.Trim(reply, "[]")
		}
		switch args := strings.Fields(line); {
		case reply == "+QUEUED":
		case args[0] == "GET":
			c.values[args[1]] = reply
		case args[0] == "INCR", args[0] == "SETNX" && reply == ":1":
			delete(c.values, args[1])
		}
	}
}

// Who takes its time over a large reply is told of changes behind it, however much
// more waits for it than may for a subscriber.
func TestInvalidationBehindALargeReply(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{PubsubLimit: 1 << 20}, newFakeStore())
	reader, writer := dialNarrow(t, srv.Addr()), dial(t, srv.Addr())
	writer.want("+OK", "MSET", "large", strings.Repeat("x", moreThanSocketsHold), "small", "1")
	reader.do("HELLO", "3")
	reader.want("+OK", "CLIENT", "TRACKING", "ON")
	reader.want(`"1"`, "GET", "small")
	reader.write(frame("MGET", "large", "large"))
	c := srv.clients()[0]
	waitFor(t, "the reply to wait", func() bool { return c.guard.out.waiting() > 2<<20 && !c.serving.Load() })
	writer.want("+OK", "SET", "small", "2")
	if got := reader.read(); len(got) != len(`["" ""]`)+2*moreThanSocketsHold {
		t.Errorf("the reply has %d bytes: %.40q", len(got), got)
	}
	if got := reader.read(); got != `>["invalidate" ["small"]]` {
		t.Errorf("behind it comes %.40q", got)
	}
}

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
