package resp

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
)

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
