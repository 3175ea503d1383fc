package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/time/rate"

	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/node/folder"
)

// tightLoad is one that would take gigabytes, or hours, if nothing held it back.
type tightLoad struct {
	name     string
	clients  int
	pipeline int
	before   func(t *testing.T, c *rawClient) // nil: nothing
	command  func(client, i int) []string
	line     int // bytes a second that all clients read together; 0: any
	// follower does something to one, again and again while the load lasts; nil: nothing.
	follower func(p *os.Process, lasts time.Duration)
	// killAt is the bytes of a checkpoint in the middle of which all nodes are killed, to come back; 0: none is.
	killAt int64
	// inTable: what was written before is in the tables when the load begins, and what that writes when it is judged.
	inTable    bool
	leadersOwn bool // only he has the work of it, so he may hand over
}

func tightLoads() []tightLoad {
	mb := strings.Repeat("v", 1<<20)
	huge := strings.Repeat(mb, 15)
	elements := func(command string, thousands int) func(*testing.T, *rawClient) {
		return func(t *testing.T, c *rawClient) {
			for k := range thousands {
				args := []string{command, "source"}
				for i := range 1000 {
					args = append(args, strconv.Itoa(k*1000+i), fmt.Sprint("element", k*1000+i))
				}
				c.send(args...)
				c.flush(t, 1)
			}
		}
	}
	value := func(bytes int) func(*testing.T, *rawClient) {
		return func(t *testing.T, c *rawClient) {
			c.send("SET", "source", huge[:bytes])
			c.flush(t, 1)
		}
	}
	largestReply := func(t *testing.T, c *rawClient) {
		for i := range 2500 {
			c.send("HSET", "source", strconv.Itoa(i), mb[:100<<10])
			c.flush(t, 1)
		}
	}
	bodies := func(t *testing.T, c *rawClient) {
		for i := range 400 {
			c.send("SET", fmt.Sprintf("%03d", i), huge[:4<<20])
			c.flush(t, 1)
		}
	}
	seen := func(_, i int) []string { return []string{"SET", fmt.Sprintf("%03d:seen", i%200*2), mb[:1<<10]} }
	names := func(command string, last ...string) func(client, _ int) []string {
		return func(client, _ int) []string {
			args := []string{command}
			for i := range 60_000 {
				args = append(args, strconv.Itoa(client*60_000+i))
			}
			return append(args, last...)
		}
	}
	message := func(int) []string { return []string{"CHAT.SEND", "c", "FROM", "visitor", "vera", "TEXT", mb[:16<<10]} }
	route := func(i int) []string {
		return []string{"SITE.SET", "shop", "routes", fmt.Sprint("r", i), routeWith(5, "is", "gold")}
	}
	const gigabit = 125_000_000
	always := func(args ...string) func(_, _ int) []string { return func(_, _ int) []string { return args } }
	search := always("LREM", "source", "1", "absent")
	union := func(client, _ int) []string { return []string{"ZUNIONSTORE", fmt.Sprint("to", client), "1", "source"} }
	set := func(keys int, value string) func(client, i int) []string {
		return func(client, i int) []string { return []string{"SET", strconv.Itoa((client*7919 + i) % keys), value} }
	}
	copying := func(_, i int) []string { return []string{"COPY", "source", fmt.Sprint("to", i), "REPLACE"} }
	transaction := func(n int, command func(client, i int) []string) func(client, i int) []string {
		return func(client, i int) []string {
			switch i %= n + 2; i {
			case 0:
				return []string{"MULTI"}
			case n + 1:
				return []string{"EXEC"}
			}
			return command(client, i-1)
		}
	}
	// The very same would be refused before the log the second time.
	anew := func(n int, command func(client, i int) []string) func(client, i int) []string {
		all := transaction(n+1, command)
		return func(client, i int) []string {
			if i%(n+3) == n+1 {
				return []string{"SET", "try", fmt.Sprint(client, i)}
			}
			return all(client, i)
		}
	}
	pause := func(p *os.Process, stopped, running time.Duration) {
		standStill(stopped, p)
		time.Sleep(running)
	}
	slow := func(p *os.Process, _ time.Duration) { pause(p, 45*time.Millisecond, 5*time.Millisecond) }
	away := func(p *os.Process, lasts time.Duration) { pause(p, lasts/2, lasts/2) }
	return []tightLoad{
		{name: "unions of 2000 members", clients: 50, pipeline: 16, before: elements("ZADD", 2), command: union},
		{name: "unions beside a follower that is away", clients: 50, pipeline: 16, before: elements("ZADD", 2), command: union, follower: away},
		{name: "unions of 100 000 members", clients: 50, pipeline: 1, before: elements("ZADD", 100), command: union},
		{name: "searches from a crowd", clients: 200, pipeline: 1, before: elements("RPUSH", 100), command: search},
		{name: "renewals of a long string", clients: 200, pipeline: 1, before: func(t *testing.T, c *rawClient) {
			c.send("SET", "long", strings.Repeat(mb, 8))
			c.send("EXPIRE", "long", "1000")
			c.flush(t, 2)
		}, command: func(_, i int) []string { return []string{"EXPIRE", "long", strconv.Itoa(1000 + i)} }},
		{name: "searches in a pipeline", clients: 1, pipeline: 500, before: elements("RPUSH", 500), command: search},
		{name: "searches in a transaction", clients: 1, pipeline: 60_003, before: elements("RPUSH", 500), command: anew(60_000, search)},
		{name: "searches in the same transaction again and again", clients: 1, pipeline: 102, before: elements("RPUSH", 500), command: transaction(100, search)},
		{name: "transactions that sort more than there is memory", leadersOwn: true, clients: 1, pipeline: 4, inTable: true, before: func(t *testing.T, c *rawClient) {
			for range 1200 {
				c.send("RPUSH", "source", mb)
				c.flush(t, 1)
			}
		}, command: transaction(2, func(_, i int) []string {
			return [][]string{{"INCR", "n"}, {"SORT_RO", "source", "ALPHA", "LIMIT", "0", "1"}}[i]
		})},
		{name: "transactions that copy sorted sets", clients: 1, pipeline: 103, before: elements("ZADD", 200), command: anew(100, copying)},
		{name: "transactions that copy beside a follower that is away", clients: 4, pipeline: 103, before: value(15 << 20), command: anew(100, copying), follower: away},
		{name: "transactions that copy as much as they may", clients: 4, pipeline: 20, before: value(15 << 20), command: transaction(18, copying), follower: away},
		{name: "transactions that read and copy", clients: 1, pipeline: 103, before: value(15 << 20), command: anew(100, func(_, i int) []string {
			return [][]string{{"GET", "source"}, copying(0, i)}[min(i/15, 1)]
		})},
		{name: "copies of more than there is memory", clients: 1, pipeline: 3, before: func(t *testing.T, c *rawClient) {
			for i := range 1200 {
				c.send("HSET", "source", strconv.Itoa(i), mb)
				c.flush(t, 1)
			}
		}, command: func(_, i int) []string {
			return [][]string{{"HLEN", "source"}, {"COPY", "source", fmt.Sprint("to", i)}, {"SET", "k", "v"}}[i%3]
		}},
		{name: "ranges of more than there is memory", clients: 1, pipeline: 7, inTable: true, before: func(t *testing.T, c *rawClient) {
			for i := range 80_000 {
				if c.send("ZADD", "source", strconv.Itoa(i), strconv.Itoa(i)+mb[:15_000]); i%50 == 49 {
					c.flush(t, 50)
				}
			}
		}, command: func(_, i int) []string {
			return strings.Fields([]string{fmt.Sprintf("ZREMRANGEBYRANK source %d -1", 10+i), "ZRANGE source 10 -1", "ZRANGE source 0 -1 WITHSCORES",
				"MULTI", "INCR n", "ZSCAN source 0 COUNT 100000", "EXEC"}[i%7])
		}},
		{name: "a copy of two million fields, and a kill", clients: 1, pipeline: 1, before: elements("HSET", 2000), command: always("COPY", "source", "to", "REPLACE"), killAt: 60 << 20},
		{name: "transactions that move 270 MB side by side, and a kill", clients: 3, pipeline: 20, killAt: 260 << 20, command: transaction(18, func(client, i int) []string {
			return []string{"RENAME", strconv.Itoa(client*18 + i), fmt.Sprint("to", client*18+i)}
		}), before: func(t *testing.T, c *rawClient) {
			for i := range 3 * 18 {
				c.send("SET", strconv.Itoa(i), huge)
				c.flush(t, 1)
			}
		}},
		{name: "values of 1 KB between values of 4 MB", clients: 1, pipeline: 200, before: bodies, command: seen, inTable: true},
		{name: "values of 1 KB between values of 4 MB, and a kill", clients: 1, pipeline: 200, before: bodies, command: seen, inTable: true, killAt: 1},
		{name: "moves of 1 MB", clients: 50, pipeline: 16, command: always("LMOVE", "source", "source", "LEFT", "RIGHT"), before: func(t *testing.T, c *rawClient) {
			c.send("RPUSH", "source", mb, mb)
			c.flush(t, 1)
		}},
		{name: "keys of 3 KB that come and go among short ones", clients: 50, pipeline: 48, command: func(client, i int) []string {
			passing := fmt.Sprint(client, i/3, mb[:3<<10])
			return [][]string{{"SET", fmt.Sprint(client, i%3000), "v", "EX", "60"}, {"SET", passing, "v", "EX", "60"}, {"DEL", passing}}[i%3]
		}},
		{name: "members that are copied and taken", clients: 50, pipeline: 16, before: elements("ZADD", 1), command: func(client, i int) []string {
			to := fmt.Sprint("to", client)
			return [][]string{{"ZRANGESTORE", to, "source", "0", "249"}, {"ZPOPMIN", to, "90"}, {"ZPOPMIN", to, "90"}, {"ZPOPMIN", to, "90"}}[i%4]
		}},
		{name: "values of 1 KB beside a slow follower", clients: 50, pipeline: 16, command: set(200_000, mb[:1<<10]), follower: slow},
		{name: "values of 15 MB beside a follower that is away", clients: 1, pipeline: 1, command: set(10, huge), follower: away},
		{name: "values of 15 MB from a crowd", clients: 200, pipeline: 1, command: set(10, huge)},
		{name: "values of 1 MB from a crowd", clients: 1000, pipeline: 1, command: set(100, mb)},
		{name: "transactions of 10 MB from a crowd", clients: 200, pipeline: 1000, command: transaction(998, func(client, i int) []string {
			return []string{"SET", strconv.Itoa(client%10*1000 + i), mb[:10<<10]}
		})},
		{name: "reads of 250 MB over a gigabit", clients: 12, pipeline: 1, before: largestReply, inTable: true, command: always("HGETALL", "source"), line: gigabit},
		{name: "reads of one value 600 times", clients: 100, pipeline: 1, command: always("SORT", "names", "BY", "nothing", "GET", "*"), before: func(t *testing.T, c *rawClient) {
			c.send(append([]string{"RPUSH", "names"}, slices.Repeat([]string{"source"}, 600)...)...)
			c.flush(t, 1)
			value(100<<10)(t, c)
		}},
		{name: "reads of 240 MB of zeros", clients: 12, pipeline: 1, command: always(append([]string{"MGET"}, slices.Repeat([]string{"source"}, 16)...)...), before: func(t *testing.T, c *rawClient) {
			c.send("SETBIT", "source", strconv.Itoa(8*len(huge)), "1")
			c.flush(t, 1)
		}},
		{name: "reads of one place 600 000 times in a transaction", clients: 20, pipeline: 10_002, before: func(t *testing.T, c *rawClient) {
			c.send("GEOADD", "source", "13.4", "52.5", "here")
			c.flush(t, 1)
		}, command: transaction(10_000, always(append([]string{"GEOPOS", "source"}, slices.Repeat([]string{"here"}, 60)...)...))},
		{name: "reads of 210 MB beside a write", clients: 12, pipeline: 4, before: value(15 << 20), command: transaction(2, func(_, i int) []string {
			return [][]string{{"INCR", "views"}, append([]string{"MGET"}, slices.Repeat([]string{"source"}, 14)...)}[i%2]
		})},
		{name: "lists of 20 MB of channels", clients: 200, pipeline: 1, command: always("PUBSUB", "CHANNELS"), before: func(t *testing.T, at *rawClient) {
			c := dialRaw(t, at.conn.RemoteAddr().String())
			t.Cleanup(c.close)
			for i := range 20_000 {
				c.send("SUBSCRIBE", fmt.Sprint(i, mb[:1000]))
				c.flush(t, 1)
			}
		}},
		{name: "reads of 500 000 fields", clients: 200, pipeline: 1, before: elements("HSET", 500), command: always("HGETALL", "source")},
		{name: "reads of 5 MB over a gigabit", clients: 200, pipeline: 4, line: gigabit, before: value(5 << 20), command: always("GET", "source")},
		{name: "reads of 100 KB over a gigabit", clients: 200, pipeline: 200, line: gigabit, before: value(100 << 10), command: always("GET", "source")},
		{name: "reads of 200 KB between writes over a gigabit", clients: 2000, pipeline: 9, line: gigabit, before: value(200 << 10), command: func(_, i int) []string {
			return [][]string{{"INCR", "views"}, {"GET", "source"}}[i%2]
		}},
		{name: "writes that answer 5 MB over a gigabit", clients: 200, pipeline: 4, line: gigabit, before: value(5 << 20), command: always("GETEX", "source", "EX", "1000")},
		{name: "jobs of 10 MB over 200 megabits", clients: 100, pipeline: 1, line: gigabit / 5, command: always("BLMOVE", "source", "source", "LEFT", "RIGHT", "0"), before: func(t *testing.T, c *rawClient) {
			for range 20 {
				c.send("RPUSH", "source", huge[:10<<20])
				c.flush(t, 1)
			}
		}},
		{name: "pipelines of thousands", leadersOwn: true, clients: 5000, pipeline: 200, before: value(5000), command: always("GET", "source")},
		{name: "workers who wait for 60 000 lists", clients: 300, pipeline: 1, command: names("BLPOP", "5")},
		{name: "subscribers of 60 000 channels", clients: 300, pipeline: 1, command: names("SUBSCRIBE")},
		{name: "watchers of 60 000 keys", clients: 300, pipeline: 1, command: names("WATCH")},
		{name: "readers who do not read", clients: 10, pipeline: 1, command: always("GET", "source"), before: func(t *testing.T, c *rawClient) {
			value(10<<10)(t, c)
			deafReaders(t, c)
		}},
		{name: "subscribers who do not read", clients: 50, pipeline: 16, before: deafSubscribers, command: func(client, _ int) []string {
			return []string{"PUBLISH", strconv.Itoa(client), mb[:10<<10]}
		}},
		{name: "short messages to subscribers who do not read", clients: 5, pipeline: 1, before: deafSubscribers, command: func(client, _ int) []string {
			return []string{"PUBLISH", strconv.Itoa(client), "hello"}
		}},
		{name: "messages of 30 KB to a crowd that does not read", clients: 50, pipeline: 4, before: deafFollowers(1000, "SUBSCRIBE news"), command: always("PUBLISH", "news", mb[:30<<10])},
		{name: "values of 500 KB beside listeners to their events", clients: 20, pipeline: 1, command: set(20, mb[:500<<10]),
			before: deafFollowers(5000, "CONFIG SET notify-keyspace-events EA", "SUBSCRIBE __keyevent@0__:set")},
		{name: "keys of 1 KB beside caches that do not read", clients: 50, pipeline: 16, before: deafFollowers(1000, "HELLO 3", "CLIENT TRACKING ON BCAST"),
			command: func(client, i int) []string { return []string{"SET", fmt.Sprint(client, i%100, mb[:1<<10]), "v"} }},
		{name: "the chat's passwords from a crowd", clients: 300, pipeline: 1, before: shopWith(0, nil), command: always("AGENT.UPDATE", "ann", "PASSWORD", "long enough")},
		{name: "the chat's rules from a crowd", clients: 1000, pipeline: 1, before: shopWith(0, nil), command: always("SITE.SET", "shop", "routes", "r", routeWith(100, "regex", "[a-z]{300}"))},
		{name: "the chat's searches among 200 rules", clients: 1, pipeline: 2000, before: shopWith(200, route), command: func(_, i int) []string {
			return [][]string{{"AGENT.CREATE", "bob", "shop"}, {"AGENT.REMOVE", "bob"}}[i%2]
		}},
		{name: "the chat's rules of 100 MB", clients: 30, pipeline: 1, command: always("SITE.CONFIG", "shop", "routes"), before: shopWith(1000, func(i int) []string {
			return []string{"SITE.SET", "shop", "routes", fmt.Sprint("r", i), routeWith(100, "is", strings.Repeat("x", 1000))}
		})},
		{name: "the chat's transcripts of 16 MB", clients: 300, pipeline: 1, command: always("CHAT.MESSAGES", "c", "LIMIT", "1000"), before: shopWith(1000, message)},
		{name: "the chat's visitors of 64 MB", clients: 300, pipeline: 1, command: always("VISITOR.LIST", "shop", "COUNT", "1000"), before: shopWith(1000, func(i int) []string {
			return []string{"VISITOR.CREATE", fmt.Sprint("v", i), "shop", "explain", `{"a":"` + mb[:65_000] + `"}`}
		})},
	}
}

// shopWith makes a site in which ann has the chat c, and sends n commands more.
func shopWith(n int, command func(i int) []string) func(*testing.T, *rawClient) {
	return func(t *testing.T, c *rawClient) {
		do := func(args ...string) {
			c.send(args...)
			if r := c.flush(t, 1)[0]; r[0] == '-' {
				t.Fatalf("%s: %s", args[0], r)
			}
		}
		do("SITE.CREATE", "shop")
		do("DEPARTMENT.CREATE", "sales", "shop")
		do("AGENT.CREATE", "ann", "shop", "DEPARTMENTS", "sales")
		do("AGENT.STATUS", "ann", "online")
		do("VISITOR.CREATE", "vera", "shop")
		do("CHAT.REQUEST", "vera", "c", "DEPARTMENT", "sales")
		for i := range n {
			do(command(i)...)
		}
	}
}

// routeWith is a route to ann with so many conditions.
func routeWith(conditions int, op, value string) string {
	all := slices.Repeat([]string{fmt.Sprintf(`{"field":"var.plan","op":%q,"value":%q}`, op, value)}, conditions)
	return `{"when":{"any":[` + strings.Join(all, ",") + `]},"to":{"department":"sales","agent":"ann"}}`
}

// deafReaders has 500 clients ask for the source 500 times each, where a client is connected.
func deafReaders(t *testing.T, at *rawClient) {
	for range 500 {
		c := dialRaw(t, at.conn.RemoteAddr().String())
		t.Cleanup(c.close)
		for range 500 {
			c.send("GET", "source")
		}
		c.flush(t, 0)
	}
}

// deafSubscribers subscribes to the channels 0 to 49, twice each, where a client is connected.
func deafSubscribers(t *testing.T, at *rawClient) {
	for i := range 100 {
		c := dialRaw(t, at.conn.RemoteAddr().String())
		t.Cleanup(c.close)
		c.send("SUBSCRIBE", strconv.Itoa(i/2))
		c.flush(t, 1)
	}
}

// deafFollowers has so many clients say some commands where a client is connected, and read nothing.
func deafFollowers(n int, commands ...string) func(*testing.T, *rawClient) {
	return func(t *testing.T, at *rawClient) {
		for range n {
			c := dialRaw(t, at.conn.RemoteAddr().String())
			t.Cleanup(c.close)
			for _, command := range commands {
				c.send(strings.Fields(command)...)
			}
			c.flush(t, 0)
		}
	}
}

// TestTightMemory has three nodes that reckon with 1 GB each under one load after the other, for PARLOR_TIGHT
// seconds each. Clients may be told to wait, or be ended; no node may take more, and the leader is to stay.
func TestTightMemory(t *testing.T) {
	seconds, err := strconv.Atoi(os.Getenv("PARLOR_TIGHT"))
	if err != nil {
		t.Skip("set PARLOR_TIGHT to how many seconds each load is to last")
	}
	t.Setenv("GOMEMLIMIT", "768MiB") // what a node sets for itself where it has 1 GB
	for _, load := range tightLoads() {
		t.Run(load.name, func(t *testing.T) {
			g := startGroup(t, 3, nil)
			leader := g.leader(t)
			members := slices.Concat([]*member{leader}, slices.DeleteFunc(slices.Clone(g.members), func(m *member) bool { return m == leader }))
			var memories []*memoryWatch
			for _, m := range members {
				memories = append(memories, watchMemory(t, m))
			}
			sockets, term := watchSockets(t, leader.resp), termOf(t, leader)
			var killer sync.WaitGroup
			if load.before != nil {
				c := dialRaw(t, leader.resp)
				load.before(t, c)
				c.close()
			}
			load.awaitTables(t, members)
			if load.killAt > 0 {
				killer.Go(func() { g.killInCheckpoint(t, leader, load.killAt) })
			}
			done, refused := load.run(t, leader, members[2], time.Duration(seconds)*time.Second)
			killer.Wait()
			g.settle(t)
			load.awaitTables(t, members)
			g.agree(t)
			t.Logf("%d commands, %d refused or ended; at most %d MB at the leader and %d in its sockets, %d and %d at the followers",
				done, refused, memories[0].most()>>20, sockets.Load()>>20, memories[1].most()>>20, memories[2].most()>>20)
			if memories[0].most()+sockets.Load() > 1<<30 || slices.ContainsFunc(memories, func(w *memoryWatch) bool { return w.most() > 1<<30 }) {
				t.Error("a node took more than 1 GB of memory")
			}
			if load.leadersOwn {
				mustNotBeDeposed(t, leader, term)
			} else if load.killAt == 0 && termOf(t, leader) != term {
				t.Error("the leader has lost its office")
			}
		})
	}
}

func (l tightLoad) awaitTables(t *testing.T, members []*member) {
	if !l.inTable {
		return
	}
	for _, m := range members {
		waitCheckpoint(t, m)
	}
}

// killInCheckpoint kills all nodes when the leader has a journal of so many bytes, starts them again, and waits until they write.
func (g *localGroup) killInCheckpoint(t *testing.T, leader *member, bytes int64) {
	patiently := func(what string, done func() bool) {
		for end := time.Now().Add(time.Minute); !done(); time.Sleep(100 * time.Millisecond) {
			if time.Now().After(end) {
				t.Errorf("waited in vain for %s", what)
				return
			}
		}
	}
	patiently("a large checkpoint", func() bool {
		journal, err := os.Stat(filepath.Join(leader.dataDir, folder.Table, "checkpoint.journal"))
		return err == nil && journal.Size() > bytes
	})
	for _, step := range []func(*member) error{(*member).kill, g.startMember} {
		for _, m := range g.members {
			if err := step(m); err != nil {
				t.Error(err)
			}
		}
	}
	started := time.Now()
	client := redis.NewClient(&redis.Options{Addr: leader.resp})
	defer func() { _ = client.Close() }()
	patiently("a write", func() bool { return client.Set(t.Context(), "k", "v", 0).Err() == nil })
	t.Logf("a write was done %.0f s after the start", time.Since(started).Seconds())
}

// mustNotBeDeposed fails if there was an election since a term, but for one that its leader has asked for, since a
// load that only he carries has made him slow.
func mustNotBeDeposed(t *testing.T, leader *member, term uint64) {
	t.Helper()
	gaveWay := uint64(gauges(t.Context(), leader)["parlor_leader_outpaced_total"])
	if gaveWay > 0 {
		t.Log("the leader was so much slower than the others that it handed over")
	}
	if termOf(t, leader) != term+gaveWay {
		t.Error("the leader has lost its office")
	}
}

func termOf(t *testing.T, m *member) uint64 {
	t.Helper()
	status, err := node.NewAdmin(m.dataDir).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return status.Term
}

// watchSockets keeps the most that inSockets has told.
func watchSockets(t *testing.T, addr string) *atomic.Int64 {
	var most atomic.Int64
	go func() {
		for ; t.Context().Err() == nil; time.Sleep(time.Second) {
			most.Store(max(most.Load(), inSockets(addr)))
		}
	}()
	return &most
}

// inSockets is how many bytes the system keeps for a server at an address: what it has not read, and what its
// clients have not taken. They count against a container's limit.
func inSockets(addr string) (sum int64) {
	for _, f := range socketsAt(addr) {
		for queue := range strings.SplitSeq(f[4], ":") {
			n, _ := strconv.ParseInt(queue, 16, 64)
			sum += n
		}
	}
	return sum
}

// knocks says whether a server's socket waits for a client's window to open: nothing is on its way there any more.
func knocks(addr string) bool {
	return slices.ContainsFunc(socketsAt(addr), func(f []string) bool { return strings.HasPrefix(f[5], "04:") })
}

// socketsAt gives the fields of each socket of a server: see /proc/net/tcp in proc_net(5).
func socketsAt(addr string) (sockets [][]string) {
	port := fmt.Sprintf(":%04X", netip.MustParseAddrPort(addr).Port())
	table, _ := os.ReadFile("/proc/net/tcp")
	for line := range strings.Lines(string(table)) {
		if f := strings.Fields(line); len(f) > 5 && strings.HasSuffix(f[1], port) {
			sockets = append(sockets, f)
		}
	}
	return sockets
}

// sharedLine reads no faster than a line that others use too.
type sharedLine struct {
	from io.Reader
	line *rate.Limiter
}

func (s sharedLine) Read(b []byte) (int, error) {
	n, err := s.from.Read(b[:min(len(b), 64<<10)])
	return n, cmp.Or(err, s.line.WaitN(context.Background(), n))
}

// run says how many commands were carried out, and how many not.
func (l tightLoad) run(t *testing.T, leader, follower *member, lasts time.Duration) (done, refused int64) {
	ctx, cancel := context.WithTimeout(t.Context(), lasts)
	defer cancel()
	var all sync.WaitGroup
	var good, bad atomic.Int64
	var told sync.Map // the codes of errors
	all.Go(func() {
		for p, _ := follower.process(); l.follower != nil && ctx.Err() == nil; {
			l.follower(p, lasts)
		}
	})
	if l.killAt == 0 {
		all.Go(func() { writeBeside(ctx, t, dialRaw(t, leader.resp)) })
	}
	line := rate.NewLimiter(rate.Limit(l.line), 1<<20)
	for client := range l.clients {
		all.Go(func() {
			c := dialRaw(t, leader.resp)
			defer c.close()
			if l.line > 0 {
				c.r = bufio.NewReader(sharedLine{c.r, line})
			}
			for i, lost := 0, false; !lost && ctx.Err() == nil; {
				for range l.pipeline {
					c.send(l.command(client, i)...)
					i++
				}
				for _, r := range c.flush(t, l.pipeline) {
					if lost = bytes.HasPrefix(r, []byte("-LOST")); r[0] == '-' {
						bad.Add(1)
						if _, again := told.LoadOrStore(string(bytes.Fields(r)[0]), true); !again {
							t.Logf("a client is told %s", bytes.TrimSpace(r))
						}
					} else {
						good.Add(1)
					}
				}
			}
		})
	}
	if all.Wait(); good.Load() == 0 {
		t.Error("no command was carried out")
	}
	return good.Load(), bad.Load()
}

// Anybody may ask either port for much, and read none of it.
func TestTheSystemKeepsLittleForWhoDoesNotRead(t *testing.T) {
	t.Parallel()
	m := startGroup(t, 1, nil).members[0]
	c := dialRaw(t, m.resp)
	defer c.close()
	c.send("SET", "k", strings.Repeat("v", 100<<10))
	c.flush(t, 1)
	for _, door := range []struct {
		addr, request string
		least, most   int64
	}{
		{m.resp, "GET k\r\n", 100 << 10, 512 << 10},
		{m.http, "GET /v1/openapi.json HTTP/1.1\r\nHost: parlor\r\n\r\n", 12 << 10, 192 << 10}, // a kernel may take two segments of 64 KB beyond the bound
	} {
		addr, request := door.addr, door.request
		deaf := dialRaw(t, addr)
		defer deaf.close()
		if _, err := io.WriteString(deaf.conn, strings.Repeat(request, 200)); err != nil {
			t.Fatal(err)
		}
		var kept, before int64
		eventually(t, "the socket to be full", func() bool {
			before, kept = kept, inSockets(addr)
			return kept > door.least && kept == before && knocks(addr)
		})
		if kept > door.most {
			t.Errorf("%d KB wait in the socket of who has sent %q", kept>>10, request)
		}
	}
}
