package resp

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// A pipeline reaches the group in as few steps as its order allows.
func TestPipelineIsProposedTogether(t *testing.T) {
	store := newFakeStore(domainSpecs()...)
	srv := startServer(t, Config{}, store)
	c, atStart := dial(t, srv.Addr()), store.readIndexes
	c.write(frame("SET", "a", "1") + frame("SET", "b", "2") + frame("NOSUCH") + frame("AGENT.CREATE", "x", "short") + frame("INCR", "a") +
		frame("GET", "a") + frame("GET", "b") + frame("SET", "c", "3") + frame("PING"))
	var replies []string
	for range 9 {
		replies = append(replies, c.read())
	}
	want := `[+OK +OK -ERR unknown command 'NOSUCH', with args beginning with:  -INVALID password is shorter than 8 characters :2 "2" "2" +OK +PONG]`
	if got := fmt.Sprint(replies); got != want {
		t.Errorf("the replies are\n%s, want\n%s", got, want)
	}
	var sizes []int
	for _, p := range store.proposals {
		sizes = append(sizes, len(p))
	}
	if got := fmt.Sprint(sizes); got != "[4]" {
		t.Errorf("the writes were proposed in groups of %s, want all four at once", got)
	}
	if asked := store.readIndexes - atStart; asked != 0 {
		t.Errorf("reads after a write of the same pipeline asked the group %d times, and need not", asked)
	}
}

// Each is a request of its own, with nothing else in it.
func TestTransactionsOfAPipelineAreProposedTogether(t *testing.T) {
	store := newFakeStore()
	c := dial(t, startServer(t, Config{}, store).Addr())
	play := func(lines, wantReplies, wantRequests string) {
		t.Helper()
		store.proposals = nil
		replies := slices.DeleteFunc(c.pipeline(lines), func(r string) bool { return r == "+QUEUED" })
		var sizes [][]int
		for _, p := range store.proposals {
			var commands []int
			for _, r := range p {
				commands = append(commands, len(r.Commands))
			}
			sizes = append(sizes, commands)
		}
		if got := strings.Join(replies, " "); got != wantReplies || fmt.Sprint(sizes) != wantRequests {
			t.Errorf("%s:\nthe replies are %s, want %s\nthe requests have %v commands, want %s", lines, got, wantReplies, sizes, wantRequests)
		}
	}
	play("INCR n, MULTI, INCR n, GET n, EXEC, GET n, INCR n, MULTI, INCR n, INCR n, INCR n, EXEC",
		`:1 +OK [:2 "2"] "2" :3 +OK [:4 :5 :6]`, "[[1 2 2 3]]")
	// What may be long, or concerns the connection, goes by itself, and in its place.
	play("INCR n, MULTI, INCR n, KEYS n, EXEC, MULTI, SELECT 1, INCR n, EXEC, MULTI, INCR n, EXEC",
		`:7 +OK [:8 ["n"]] +OK [+OK :1] +OK [:2]`, "[[1] [2] [1] [1]]")
	play("INCR n, MULTI, INCR n, DISCARD, MULTI, INCR n, EXEC", `:3 +OK +OK +OK [:4]`, "[[1] [1]]")
	// One that only reads goes with writes, if it is short.
	play("MULTI, GET n, EXEC, MULTI, GET n, EXEC", `+OK ["4"] +OK ["4"]`, "[]")
	play("MULTI, GET n, EXEC, INCR n, MULTI, GET n, TTL n, EXEC, INCR n", `+OK ["4"] :5 +OK ["5" :-1] :6`, "[[1 1 2 1]]")
	play("COPY n c, MULTI, GETRANGE c 0 0, EXEC, MULTI, GET n, EXEC, DEL c", `:1 +OK ["6"] +OK ["6"] :1`, "[[1] [1 1 1]]")
	play("INCR n, SELECT 2, INCR n, GET n, SELECT 16, SELECT 1, GET n, INCR n", `:7 +OK :1 "1" -ERR DB index is out of range +OK "7" :8`, "[[1 3 1]]")
	// Of a client who caches, only reads that are remembered part it: in a transaction that writes, and of what it has written.
	const mixed, replies = "SET m 1, GET k, SET m 2, MULTI, DEL m, EXEC, MULTI, GET k, SET m 3, EXEC", "+OK nil +OK +OK [:1] +OK [nil +OK]"
	play("CLIENT TRACKING ON OPTIN, "+mixed, "+OK "+replies, "[[2 1 1 2]]")
	play("SET m 1, CLIENT CACHING YES, MULTI, PTTL k, GET k, EXEC, SET m 2", "+OK +OK +OK [:-2 nil] +OK", "[[1 2 1]]")
	play("SET m 1, GET m, SET m 2, CLIENT CACHING YES, GET m, SET l 3", `+OK "1" +OK +OK "2" +OK`, "[[2 1] [2]]")
	play("CLIENT CACHING YES, MULTI, GET k, SET m 3, EXEC, SET m 4", "+OK +OK [nil +OK] +OK", "[[2] [1]]")
	play("CLIENT TRACKING OFF, CLIENT TRACKING ON BCAST, "+mixed, "+OK +OK "+replies, "[[2 1 1 2]]")
	play("CLIENT TRACKING OFF, CLIENT TRACKING ON, "+mixed, "+OK +OK "+replies, "[[2 1 1] [2]]")
}

// Reads between writes go with them where they are short and will stay so. Whatever is
// not parts a pipeline there, and only there.
func TestHowFarReadsGoWithWrites(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	c.do(append([]string{"RPUSH", "long"}, make([]string, 2*lightRows)...)...)
	c.do("HSET", "h", "f", "v")
	c.do("MSET", "page", strings.Repeat("x", longReply/10), "large", strings.Repeat("x", lightRows*storage.RowBytes))
	many := func(n int, lines string) string { return strings.Repeat(lines+", ", n) }
	for _, tc := range []struct{ lines, want string }{
		{"INCR n, HGETALL h, MGET n h, LRANGE long 0 9, INCR n, XREAD STREAMS s 0, ZRANK z m, INCR n", "[8]"},
		{"INCR n, HGETALL h, INCR n, LRANGE long 0 -1, HGETALL h, INCR n, HGETALL h, INCR n", "[3 3]"},
		{"INCR n, GET large, INCR n", "[1 1]"},
		{many(12, "INCR n, GET page") + "INCR n", "[19 6]"},
		{"INCR n, DBSIZE, INCR n, SORT long LIMIT 0 0, INCR n", "[1 1 1]"},
		{"SUNIONSTORE t a b, SCARD t, INCR n, SMEMBERS t, INCR n, DEL a b, SMEMBERS t, INCR n", "[3 5]"},
		{"INCR n, MULTI, INCR n, HGETALL h, EXEC, MULTI, INCR n, LRANGE long 0 -1, EXEC, INCR n", "[3 2 1]"},
		{"INCR n, MULTI, HGETALL h, EXEC, INCR n, MULTI, LRANGE long 0 -1, EXEC, INCR n", "[3 1]"},
		{"RENAME h g, MULTI, INCR n, HGETALL g, EXEC, RENAME g h", "[1 3]"},
		{many(viewReads+1, "GET n") + "INCR n, " + many(viewReads+1, "GET n") + "INCR n, GET n", fmt.Sprintf("[%d]", viewReads+3)},
	} {
		store.proposals = nil
		for i, reply := range c.pipeline(tc.lines) {
			if reply[0] == '-' {
				t.Errorf("%.200s: command %d is answered %s", tc.lines, i, reply)
			}
		}
		var parts []int
		for _, p := range store.proposals {
			n := 0
			for _, r := range p {
				n += len(r.Commands)
			}
			parts = append(parts, n)
		}
		if fmt.Sprint(parts) != tc.want {
			t.Errorf("%.200s:\nthe log was given %v commands at a time, want %s", tc.lines, parts, tc.want)
		}
	}

	// Each read of several elements may answer all that was written before it.
	r := run{s: &session{server: srv}}
	itemOf := func(args ...string) item {
		return item{entry: srv.catalog.find([]byte(args[0])), args: command.New(args...)}
	}
	push := itemOf("RPUSH", "l", strings.Repeat("x", lightGrowth/10))
	for read, want := range map[string]int{"LRANGE l 0 -1": 1 + 9, "LLEN l": 1 + 50} {
		items := append([]item{push}, slices.Repeat([]item{itemOf(strings.Fields(read)...)}, 50)...)
		if got := r.light(items, false); got != want {
			t.Errorf("of a long write and 50 times %s, %d go together, want %d", read, got, want)
		}
	}
}

// Reads of a pipeline share one question to the group; local reads ask none.
func TestReadsShareOneReadIndex(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	many := strings.Repeat(frame("GET", "k"), 100)
	readAll := func() {
		for range 100 {
			if got := c.read(); got != "nil" {
				t.Fatalf("GET answers %s", got)
			}
		}
	}
	c.write(many)
	readAll()
	if n := store.readIndexes; n == 0 || n > 2 { // the network may have cut the pipeline
		t.Errorf("100 reads asked the group %d times", n)
	}
	c.want("+OK", "READONLY")
	before := store.readIndexes
	c.write(many)
	readAll()
	if store.readIndexes != before {
		t.Error("local reads asked the group")
	}
	c.want("+OK", "READWRITE")
	c.want("nil", "GET", "k")
	if store.readIndexes != before+1 {
		t.Error("a read after READWRITE did not ask the group")
	}
}

// What stands between the reads of a pipeline does not have the group asked again, unless it has waited.
func TestAPipelineAsksTheGroupOnce(t *testing.T) {
	store := newFakeStore()
	store.follower = true
	c := dial(t, startServer(t, Config{}, store).Addr())
	for lines, want := range map[string]int{
		"MULTI, GET a, EXEC, PING, MULTI, ECHO b, GET b, EXEC, GET c": 1,
		"GET a, PING, GET b, TIME, WATCH c, GET c, UNWATCH, DBSIZE":   1,
		"READONLY, GET a, READWRITE, GET a, PING, GET a":              1,
		"GET a, BLPOP queue 0.001, GET a":                             2,
	} {
		for range 2 { // the answer does not hold for the next one
			before := store.readIndexes
			c.pipeline(lines)
			if asked := store.readIndexes - before; asked != want {
				t.Errorf("%s: the group was asked %d times, want %d", lines, asked, want)
			}
		}
	}
}

// Reads that look at much do not hold up writers; short ones are not made to
// pay for it, whatever else their keys hold.
func TestLongReadsWalk(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	c.do("HSET", "small", "f", "v")
	for _, large := range []struct {
		args    []string
		element func(i int) []string
	}{
		{[]string{"HSET", "hash"}, func(i int) []string { return []string{fmt.Sprint("f", i), "v"} }},
		{[]string{"ZADD", "ranked"}, func(i int) []string { return []string{fmt.Sprint(i), fmt.Sprint("m", i)} }},
		{[]string{"RPUSH", "list"}, func(i int) []string { return []string{fmt.Sprint("e", i)} }},
		{[]string{"SADD", "set"}, func(i int) []string { return []string{fmt.Sprint("m", i)} }},
		{[]string{"MSET"}, func(i int) []string { return []string{fmt.Sprint("key:", i), "v"} }},
	} {
		for i := range shortWalk + 1 {
			large.args = append(large.args, large.element(i)...)
		}
		c.do(large.args...)
	}
	c.do("SETRANGE", "string", "2000000", "v")
	c.do("MSET", "text", strings.Repeat("t", 1000), "other", strings.Repeat("o", 1000))
	last := fmt.Sprint("m", shortWalk)
	for _, tc := range []struct {
		walks int
		line  string
	}{
		{0, "HGETALL small"}, {1, "HGETALL hash"}, {1, "KEYS *"}, {0, "GET k"}, {0, "HGET hash f1"}, {0, "MGET a b"},
		{0, "SCAN 0"}, {1, "SCAN 0 COUNT 100000"}, {0, "LRANGE list 0 9"}, {0, "LRANGE list -9 -1"}, {1, "LRANGE list 0 -1"}, {0, "LPOS list e7"},
		{0, "ZSCORE ranked " + last}, {0, "ZRANK ranked m7"}, {1, "ZRANK ranked " + last}, {0, "ZCOUNT ranked 0 9"}, {1, "ZCOUNT ranked 0 +inf"},
		{0, "ZRANGEBYSCORE ranked 7 9"}, {0, "ZRANGE ranked 0 9"}, {0, "ZREVRANGE ranked 0 9 WITHSCORES"}, {1, "ZRANGE ranked 0 -1"},
		{0, "SRANDMEMBER set 5"}, {1, "SRANDMEMBER set -5000"}, {1, "BITCOUNT string"}, {0, "STRLEN string"},
		{0, "LCS text k"}, {1, "LCS text other"}, {1, "HMGET small" + strings.Repeat(" f", shortWalk)},
		{0, "INFO"}, {0, "MEMORY STATS"},
	} {
		before := store.walks
		c.do(strings.Fields(tc.line)...)
		if got := store.walks - before; got != tc.walks {
			t.Errorf("%.40s walked %d times, want %d", tc.line, got, tc.walks)
		}
	}
	// A transaction that reads is at one instant as a whole, and counts what it
	// has found once.
	for _, tc := range []struct {
		walks       int
		hits, keys  int64
		transaction []string
	}{
		{0, 3, 3, []string{"HGETALL small", "LRANGE list 0 9", "STRLEN string"}},
		{1, 1, 2, []string{"GET none", "LRANGE list 0 -1"}},
		{1, 2, 2, []string{"LRANGE list 0 600", "LRANGE list 0 600"}},
		{1, 2, 2, []string{"LCS text other"}},
		{0, 0, 0, []string{"PING"}},
	} {
		before, stats := store.walks, srv.Stats()
		hits, misses := stats.Hits.Load(), stats.Misses.Load()
		c.do("MULTI")
		for _, line := range tc.transaction {
			c.do(strings.Fields(line)...)
		}
		if got := c.do("EXEC"); got[0] != '[' {
			t.Errorf("%q: %s", tc.transaction, got)
		}
		hits, misses = stats.Hits.Load()-hits, stats.Misses.Load()-misses
		if got := store.walks - before; got != tc.walks || hits != tc.hits || hits+misses != tc.keys {
			t.Errorf("%q walked %d times, want %d, and found %d of %d keys, want %d of %d", tc.transaction, got, tc.walks, hits, hits+misses, tc.hits, tc.keys)
		}
	}
}

// Monitoring asks for the number of keys all the time, for which those are passed that have
// expired and are not removed yet.
func TestCountingKeysHoldsNoWritersUp(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	c := dial(t, startServer(t, Config{}, store).Addr())
	c.do("SET", "stays", "v")
	c.do("SELECT", "3")
	c.do("SET", "stays", "v")
	for i := range shortWalk + 1 {
		c.do("SET", fmt.Sprint("brief", i), "v", "PX", "1")
	}
	waitFor(t, "the last key to expire", func() bool { return c.do("EXISTS", fmt.Sprint("brief", shortWalk)) == ":0" })
	for line, once := range map[string][]string{
		"INFO keyspace": {"db0:keys=1,expires=0", "db3:keys=1,expires=0"},
		"MEMORY STATS":  {"db.0", "db.3"},
	} {
		before := store.walks
		got := c.do(strings.Fields(line)...)
		if n := store.walks - before; n != 1 {
			t.Errorf("%s walked %d times", line, n)
		}
		for _, want := range once {
			if strings.Count(got, want) != 1 {
				t.Errorf("%s does not say %s once: %s", line, want, got)
			}
		}
	}
}

// A long read between short ones is answered in its turn, and whole, although
// it was begun among them.
func TestLongReadsAmongShortOnes(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	push := []string{"RPUSH", "list"}
	var all []string
	for i := range shortWalk + 1 {
		push = append(push, fmt.Sprint(i))
		all = append(all, fmt.Sprintf("%q", fmt.Sprint(i)))
	}
	c.do(push...)
	c.do("SET", "k", "v")
	long := "[" + strings.Join(all, " ") + "]"
	for _, many := range []int{1, 4} {
		awaitRest(t, srv)
		var sent strings.Builder
		for range many {
			sent.WriteString(frame("GET", "k") + frame("LRANGE", "list", "0", "-1") + frame("LRANGE", "list", "3", "4"))
		}
		c.write(sent.String())
		for range many {
			if got := c.read(); got != `"v"` {
				t.Fatalf("the first read answers %s", got)
			}
			if got := c.read(); got != long {
				t.Fatalf("the long read answers %.60s…", got)
			}
			if got := c.read(); got != `["3" "4"]` {
				t.Fatalf("the read after it answers %s", got)
			}
		}
	}
	calls := int64(0)
	for _, st := range srv.catalog.stats() {
		if st.Name == "LRANGE" {
			calls = st.Calls
		}
	}
	if want := int64(2 * (1 + 4)); calls != want {
		t.Errorf("LRANGE was called %d times, not %d", calls, want)
	}
}

func TestAWatchDuringAnElectionHoldsForAClientWhoIgnoresItsError(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	c, other := dial(t, srv.Addr()), dial(t, srv.Addr())
	for changed, want := range map[string]string{"balance": `"other"`, "another key": `"own"`} {
		store.failReads(command.ErrNoLeader)
		if got := c.do("WATCH", "balance"); !strings.HasPrefix(got, "-CLUSTERDOWN") {
			t.Fatalf("WATCH answers %s", got)
		}
		store.failReads(nil)
		c.do("GET", "balance")
		other.do("SET", changed, "other")
		c.do("MULTI")
		c.do("SET", "balance", "own")
		c.do("EXEC")
		if got := c.do("GET", "balance"); got != want {
			t.Errorf("%s was changed meanwhile, and the balance is %s", changed, got)
		}
	}
}

func TestAWatchThatHasGivenUpOnALongWriteDoesNotWaitForIt(t *testing.T) {
	store := newFakeStore()
	c := dial(t, startServer(t, Config{HeldUp: func() string { return "it is at GRIND" }}, store).Addr())
	store.failReads(command.ErrUnconfirmed)
	if got := c.do("WATCH", "balance"); !strings.HasPrefix(got, "-CLUSTERDOWN") {
		t.Fatalf("WATCH answers %s", got)
	}
	store.failReads(nil)
	c.do("MULTI")
	c.do("SET", "balance", "own")
	if got := c.do("EXEC"); got != "nil-array" {
		t.Errorf("the key could not be looked at, and EXEC answers %s", got)
	}
	c.want("nil", "GET", "balance")
}

// A client learns whether its write may have happened.
func TestErrorsOfTheGroup(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want string
	}{
		{command.ErrNoLeader, "-CLUSTERDOWN no leader"},
		{command.ErrUnknownOutcome, "-UNKNOWN timeout: outcome unknown"},
		{command.ErrBusy, "-BUSY "},
		{command.ErrTooLarge, "-ERR command is larger"},
		{fmt.Errorf("proposing: %w", command.ErrClosing), "-CLUSTERDOWN the node is stopping"},
		{errors.New("disk on fire"), "-ERR disk on fire"},
	} {
		store := newFakeStore()
		store.proposeErr = tc.err
		c := dial(t, startServer(t, Config{}, store).Addr())
		store.failReads(tc.err) // not before the start: writes would not be sent by a server that doubts its users
		for _, args := range [][]string{{"SET", "k", "v"}, {"GET", "k"}, {"WATCH", "k"}, {"DBSIZE"}, {"HGETALL", "k"}} {
			if got := c.do(args...); !strings.HasPrefix(got, tc.want) {
				t.Errorf("%s answers %s, want %s…", args, got, tc.want)
			}
		}
		c.do("MULTI")
		c.do("SET", "k", "v")
		if got := c.do("EXEC"); !strings.HasPrefix(got, tc.want) {
			t.Errorf("EXEC answers %s, want %s…", got, tc.want)
		}
		if got := c.pipeline("SET k v, MULTI, GET k, EXEC, SET k w")[3]; strings.HasPrefix(got, "-UNKNOWN") || got[0] != '-' {
			t.Errorf("a transaction that reads between such writes is answered %s", got)
		}
		if got := c.do("EXEC"); got != "-ERR EXEC without MULTI" {
			t.Errorf("the failed transaction is still open: %s", got)
		}
		if got := c.do("INFO"); !strings.Contains(got, "redis_version") {
			t.Errorf("INFO needs the group: %s", got)
		}
	}
}

// The commands of a pipeline wait for a leader together, not one after another: what
// stands behind one that has waited in vain is refused without being sent.
func TestAPipelineWithoutALeader(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{RequestTimeout: 50 * time.Millisecond}, store)
	c := dial(t, srv.Addr())
	store.leaderless.Store(true)
	c.write(frame("GET", "k") + frame("SET", "k", "v") + frame("PING") + frame("BLPOP", "q", "0") +
		frame("MULTI") + frame("SET", "k", "v") + frame("EXEC") + frame("GET", "k"))
	const read, write = "-CLUSTERDOWN no leader, or this node is behind: this read", "-CLUSTERDOWN no leader, or this node is behind: it cannot accept writes now, nothing was changed"
	for i, want := range []string{read, write, "+PONG", write, "+OK", "+QUEUED", write, read} {
		if got := c.read(); !strings.HasPrefix(got, want) {
			t.Errorf("command %d is answered %s, want %s…", i, got, want)
		}
	}
	store.leaderless.Store(false)
	c.want("nil", "GET", "k")
	c.want("+OK", "SET", "k", "v")
}

// A transaction that only reads costs no log entry; one that writes costs one.
func TestTransactionsAndTheLog(t *testing.T) {
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	c.write(frame("MULTI") + frame("GET", "a") + frame("HGETALL", "b") + frame("EXEC"))
	for range 3 {
		c.read()
	}
	if got := c.read(); got != "[nil []]" || len(store.proposals) != 0 {
		t.Errorf("EXEC answers %s after %d proposals", got, len(store.proposals))
	}
	c.write(frame("MULTI") + frame("SET", "a", "1") + frame("PING") + frame("GET", "a") + frame("EXEC"))
	for range 4 {
		c.read()
	}
	if got := c.read(); got != `[+OK +PONG "1"]` || len(store.proposals) != 1 || len(store.proposals[0]) != 1 {
		t.Errorf("EXEC answers %s after %d proposals", got, len(store.proposals))
	}
}

// A transaction cannot be grown until the server has no memory left.
func TestTransactionIsBounded(t *testing.T) {
	srv := startServer(t, Config{QueuedCommands: 3}, newFakeStore())
	c := dial(t, srv.Addr())
	c.do("MULTI")
	for range 3 {
		c.want("+QUEUED", "SET", "k", "v")
	}
	c.want("-"+errBusyTx.Error(), "SET", "k", "v")
	c.want("-"+errExecAbort.Error(), "EXEC")
	c.want("nil", "GET", "k")
}

// The state machine would carry out any number of the chat's writes, for however long. Other commands it can end.
func TestATransactionHasFewOfTheChatsWrites(t *testing.T) {
	c := dial(t, startServer(t, Config{}, newFakeStore(domainSpecs()...)).Addr())
	fill := func(site string) {
		c.want("+OK", "MULTI")
		for range maxDomainWrites {
			c.want("+QUEUED", "VISITOR.CREATE", "vera", site)
		}
		c.want("+QUEUED", "SET", "site", site)
	}
	fill("shop")
	c.do("EXEC")
	fill("bank")
	c.want("-"+errManyDomain.Error(), "VISITOR.CREATE", "vera", "bank")
	c.want("-"+errExecAbort.Error(), "EXEC")
	c.want(`"shop"`, "GET", "site")
	c.want(`"shop"`, "HGET", "visitor:vera", "site")
}

// A client asks for much in one pipeline: it is sent large replies before the next
// are made, so that they are never in memory together.
func TestLargeRepliesOfAPipelineAreNotHeld(t *testing.T) {
	var srv atomic.Pointer[Server]
	weight := make([]byte, mostHeld)
	store := newFakeStore(command.Spec{Name: "T.LARGE", Arity: 1, Flags: command.ReadOnly, Categories: []string{"read"},
		Run: func(_ *command.Call, args [][]byte) (command.Reply, error) {
			answered := srv.Load().catalog.find(args[0]).calls.calls.Load()
			return command.Reply{Kind: command.KindInt, Int: answered, Str: weight}, nil
		}})
	srv.Store(startServer(t, Config{}, store))
	c := dial(t, srv.Load().Addr())
	c.write(strings.Repeat(frame("T.LARGE"), 4) + frame("NOSUCH") + frame("GET", "k") + frame("PING"))
	var replies []string
	for range 7 {
		replies = append(replies, c.read())
	}
	if got, want := fmt.Sprint(replies), "[:0 :1 :2 :3 -ERR unknown command 'NOSUCH', with args beginning with:  nil +PONG]"; got != want {
		t.Errorf("so many were answered before each: %s, want %s", got, want)
	}
}

// The replies of a transaction that only reads are in memory together.
func TestRepliesOfATransactionHaveABound(t *testing.T) {
	weight := make([]byte, keyspace.MaxReply/2+1)
	store := newFakeStore(command.Spec{Name: "T.LARGE", Arity: 1, Flags: command.ReadOnly, Categories: []string{"read"},
		Run: func(*command.Call, [][]byte) (command.Reply, error) {
			return command.Reply{Kind: command.KindInt, Int: 1, Str: weight}, nil
		}})
	c := dial(t, startServer(t, Config{}, store).Addr())
	c.want("+OK", "MULTI")
	for range 3 {
		c.want("+QUEUED", "T.LARGE")
	}
	c.want("+QUEUED", "PING")
	c.want("[:1 :1 -"+command.ErrReplyTooLarge.Error()+" +PONG]", "EXEC")
}

// The replies to a pipeline are the same, however its bytes are cut.
func TestPipelineIsIndependentOfCuts(t *testing.T) {
	t.Parallel()
	var pipeline strings.Builder
	for i := range 30 {
		pipeline.WriteString(frame("INCR", "n"))
		pipeline.WriteString(frame("GET", "n"))
		if i%7 == 0 {
			pipeline.WriteString("PING\r\n" + frame("NOSUCH") + frame("MULTI") + frame("INCR", "n") + frame("EXEC"))
		}
	}
	stream := pipeline.String()
	var want string
	for cut := 0; cut < len(stream); cut += 61 {
		srv := startServer(t, Config{}, newFakeStore())
		c := dial(t, srv.Addr())
		c.write(stream[:cut])
		if cut%2 == 0 { // let the server see the first part alone
			waitFor(t, "the first part to arrive", func() bool { return srv.Stats().BytesIn.Load() == int64(cut) })
		}
		c.write(stream[cut:] + "QUIT\r\n")
		var got strings.Builder
		for range 60 + 5*5 + 1 {
			got.WriteString(c.read() + " ")
		}
		c.wantClosed()
		if want == "" {
			want = got.String()
		}
		if got.String() != want {
			t.Fatalf("cut at %d:\n%s\nbefore:\n%s", cut, got.String(), want)
		}
	}
	if !strings.HasPrefix(want, `:1 "1" +PONG -ERR unknown command 'NOSUCH', with args beginning with:  +OK +QUEUED [:2] :3 "3" `) {
		t.Errorf("the replies begin %.200s", want)
	}
}

func TestWhatOnlySortsOrSearchesIsNoWrite(t *testing.T) {
	store := newFakeStore()
	c := dial(t, startServer(t, Config{}, store).Addr())
	c.do("RPUSH", "list", "2", "1")
	c.do("GEOADD", "places", "10", "10", "here")
	for _, tc := range []struct {
		lines     string
		want      string // of the last
		proposals int
	}{
		{"SORT list", `["1" "2"]`, 0},
		{"GEORADIUS places 10 10 1 km", `["here"]`, 0},
		{"GEORADIUSBYMEMBER places here 1 km", `["here"]`, 0},
		{"MULTI;SORT list DESC;EXEC", `[["2" "1"]]`, 0},
		{"RPUSH list 0;SORT list", `["0" "1" "2"]`, 1},
		{"MULTI;LPOP list;SORT list;EXEC", `["2" ["0" "1"]]`, 1},
		{"SORT list store sorted", ":2", 1},
		{"GEORADIUS places 10 10 1 km STORE near", ":1", 1},
		{"GEORADIUSBYMEMBER places here 1 km StoreDist far", ":1", 1},
	} {
		before, got := len(store.proposals), ""
		for line := range strings.SplitSeq(tc.lines, ";") {
			got = c.do(strings.Fields(line)...)
		}
		if proposals := len(store.proposals) - before; got != tc.want || proposals != tc.proposals {
			t.Errorf("%s: %s after %d proposals, want %s after %d", tc.lines, got, proposals, tc.want, tc.proposals)
		}
	}
}
