package main

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
)

// With -single, one node of Parlor stands beside one Redis, both answering
// only what is on disk, and redis-benchmark is the client of both. With -large
// as well, values are of 10 KB and of 1 MB; with -elements, commands read or remove
// elements of larger keys; with -bulk, they write a million keys that are mostly new.

// load is what redis-benchmark is asked to do.
type load struct {
	name     string
	args     []string
	clients  int
	pipeline int
	requests int      // 0: as many as one asks for, and more in pipelines
	before   []string // what it is asked first, to write what the load reads; see stock
}

// smallLoads are the commands, each with few and many clients, one by one and in pipelines.
func smallLoads() []load {
	keys := []string{"-n", "500000", "-r", "100000", "-P", "16", "SET", "key:__rand_int__", value} // all but one in 150
	commands := []load{
		{name: "SET", args: []string{"SET", "key:__rand_int__", value}},
		{name: "HSET", args: []string{"HSET", "hash:__rand_int__", "field", value}},
		{name: "XADD to one stream", args: []string{"XADD", "stream", "*", "field", value}},
		{name: "XADD", args: []string{"XADD", "stream:__rand_int__", "*", "field", value}},
		{name: "GET", before: keys, args: []string{"GET", "key:__rand_int__"}},
	}
	var all []load
	for _, l := range commands {
		for _, l.clients = range []int{50, 200} {
			for _, l.pipeline = range []int{1, 16} {
				all = append(all, l)
			}
		}
	}
	return all
}

// largeLoads write values that take more of the disk than of the processor,
// 600 MB of them: more than what a node keeps in memory until it is in its table.
func largeLoads() []load {
	const most = 600 << 20
	var all []load
	for _, size := range []int{10 << 10, 1 << 20} {
		for _, pipeline := range []int{1, 16} {
			all = append(all, load{
				name: fmt.Sprintf("SET of %d KB", size>>10), args: []string{"-t", "set", "-d", strconv.Itoa(size)},
				clients: 4, pipeline: pipeline, requests: most / size,
			})
		}
	}
	return all
}

// elementLoads are reads of some elements, and removals of one, with 50 clients, one by one.
// At the end one client walks over keys, and a list.
func elementLoads() []load {
	fill := func(n int, args ...string) []string {
		return append([]string{"-n", strconv.Itoa(n), "-r", strconv.Itoa(n), "-P", "16"}, args...)
	}
	const many = 400_000
	list := fill(100_000, "RPUSH", "list", "element")
	scores := fill(many, "ZADD", "scores", "__rand_int__", "member:__rand_int__")
	keys := fill(many, "SET", "key:__rand_int__", value)
	loads := []load{
		{name: "LRANGE of 100", before: list, args: []string{"LRANGE", "list", "0", "99"}},
		{name: "LRANGE of 600", before: list, args: []string{"LRANGE", "list", "0", "599"}},
		{name: "HGETALL of 12", before: fill(12, "HSET", "hash", "field:__rand_int__", value[:20]), args: []string{"HGETALL", "hash"}},
		{name: "SMEMBERS of some 65", before: fill(100, "SADD", "members", "member:__rand_int__"), args: []string{"SMEMBERS", "members"}},
		{name: "ZRANGE of 20", before: scores, args: []string{"ZRANGE", "scores", "0", "19"}},
		{name: "ZRANGE of 20 in the middle", before: scores, args: []string{"ZRANGE", "scores", "100000", "100019"}},
		{name: "ZRANGEBYSCORE of 20", before: scores, args: []string{"ZRANGEBYSCORE", "scores", "5000", "+inf", "LIMIT", "0", "20"}},
		{name: "ZRANGEBYSCORE of 20 behind 2000", before: scores, args: []string{"ZRANGEBYSCORE", "scores", "5000", "+inf", "LIMIT", "2000", "20"}},
		{name: "ZLEXCOUNT", before: fill(100_000, "ZADD", "names", "0", "name:__rand_int__"), args: []string{"ZLEXCOUNT", "names", "-", "[name:__rand_int__"}},
		{name: "ZRANK", before: scores, args: []string{"ZRANK", "scores", "member:__rand_int__"}},
		{name: "XREVRANGE of 10", before: fill(30_000, "XADD", "stream", "*", "field", "value"), args: []string{"XREVRANGE", "stream", "+", "-", "COUNT", "10"}},
		{name: "SPOP", before: fill(many, "SADD", "set", "member:__rand_int__"), args: []string{"SPOP", "set"}},
		{name: "ZPOPMIN", before: scores, args: []string{"ZPOPMIN", "scores"}},
	}
	for i := range loads {
		loads[i].clients, loads[i].pipeline = 50, 1
	}
	walks := []load{
		{name: "SCAN of 1000 keys", before: keys, args: []string{"SCAN", "0", "COUNT", "1000"}},
		{name: "SCAN of 1000 keys with MATCH", before: keys, args: []string{"SCAN", "0", "COUNT", "1000", "MATCH", "*99"}},
		{name: "SCAN of 1000 keys with TYPE", before: keys, args: []string{"SCAN", "0", "COUNT", "1000", "TYPE", "hash"}},
		{name: "KEYS with a prefix", before: keys, args: []string{"KEYS", "key:0000000001*"}},
		{name: "LPOS among 100 000", before: list, args: []string{"LPOS", "list", "absent"}},
	}
	for _, l := range walks {
		l.clients, l.pipeline, l.requests = 1, 1, 200
		loads = append(loads, l)
	}
	return loads
}

// bulkLoads write more than a node keeps in memory until it is in its table, to keys
// and members that are mostly new, and to streams that grow until each ends on a page of its own.
func bulkLoads() []load {
	bulk := func(name string, args ...string) load {
		return load{name: name, args: append([]string{"-r", "10000000"}, args...), clients: 50, pipeline: 16, requests: 1_000_000}
	}
	return []load{
		bulk("HSET", "HSET", "hash:__rand_int__", "field", "1"),
		bulk("ZADD", "ZADD", "scores", "__rand_int__", "member:__rand_int__"),
		bulk("SET", "SET", "key:__rand_int__", "value"),
		{name: "XADD", args: []string{"XADD", "stream:__rand_int__", "*", "field", value}, clients: 200, pipeline: 16, requests: 1_000_000},
	}
}

// parlorNode is one node at its defaults.
type parlorNode struct {
	processes
	binary string
}

// nodePort is also that of the second node of a parlorGroup, which follows the first.
const nodePort = basePort + 10 + 2

func (n *parlorNode) addr() string { return fmt.Sprintf("127.0.0.1:%d", nodePort) }

// serveArgs start a node that has its data below dir.
func serveArgs(dir string) []string {
	at := func(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }
	return []string{"serve", "--data-dir", filepath.Join(dir, "node"), "--resp", at(nodePort), "--http", at(nodePort + 1), "--cluster", at(nodePort + 2)}
}

func (n *parlorNode) start(dir string) error {
	if err := n.launch(dir, n.binary, serveArgs(dir)...); err != nil {
		return err
	}
	return eventually(func() error {
		set, err := respClient(n.addr())
		if err != nil {
			return err
		}
		return set("ready")
	})
}

const redisPort = basePort + 70

// server is Parlor or Redis, in one process or several.
type server interface {
	start(dir string) error
	signal(syscall.Signal)
	stop()
}

// pair is both servers while they run.
type pair struct {
	byPort map[int]server
	data   string // the folder of a node that is not in a group
}

// besideRedis starts both servers and runs fn.
func besideRedis(binary string, inGroup bool, fn func(pair) error) error {
	binary, err := filepath.Abs(binary) // the servers run in folders of their own
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "parlor-compare-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	var parlor server = &parlorNode{binary: binary}
	if inGroup {
		parlor = &parlorGroup{binary: binary}
	}
	redis := &redisServer{}
	defer parlor.stop()
	defer redis.stop()
	for _, s := range []struct {
		name  string
		start func(dir string) error
	}{{"parlor", parlor.start}, {"redis", redis.start}} {
		home := filepath.Join(dir, s.name)
		if err := os.Mkdir(home, 0o700); err != nil {
			return err
		}
		if err := s.start(home); err != nil {
			return fmt.Errorf("starting %s: %w", s.name, err)
		}
	}
	return fn(pair{map[int]server{nodePort: parlor, redisPort: redis}, filepath.Join(dir, "parlor", "node")})
}

// compareSingle prints a table of both servers.
func compareSingle(loads []load, only *regexp.Regexp, rounds, requests int) error {
	fmt.Printf("| command | clients | pipeline | parlor | p99 | longest | redis | p99 | longest | parlor is | with 95 %% |\n|---|---:|---:|---:|---:|---:|---:|---:|---:|---:|---:|\n")
	written := stock{}
	for _, l := range loads {
		if !only.MatchString(l.title()) {
			continue
		}
		if err := written.prepare(l); err != nil {
			return err
		}
		ours, theirs, err := inRounds(rounds, func(port int) (figure, error) { return l.run(port, requests) })
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		p, r := median(ours), median(theirs)
		fmt.Printf("| %s | %d | %d | %.0f | %.1f ms | %.0f ms | %.0f | %.1f ms | %.0f ms | %s |\n",
			l.name, l.clients, l.pipeline, p.perSecond, p.p99, p.max, r.perSecond, r.p99, r.max, verdict(ours, theirs))
	}
	return nil
}

// stock is what has been written to a pair of servers for loads to read.
type stock map[string]bool

// prepare writes what a load reads to both servers, unless that was done for another one.
func (s stock) prepare(l load) error {
	what := strings.Join(l.before, " ")
	if what == "" || s[what] {
		return nil
	}
	s[what] = true
	for _, port := range []int{nodePort, redisPort} {
		if err := exec.Command("redis-benchmark", append([]string{"-p", strconv.Itoa(port)}, l.before...)...).Run(); err != nil {
			return fmt.Errorf("%s: writing what is read: %w", l.name, err)
		}
	}
	return nil
}

// title is what -only chooses by, such as "SET 50x16".
func (l load) title() string { return fmt.Sprintf("%s %dx%d", l.name, l.clients, l.pipeline) }

// client is the redis-benchmark that makes the load. It has not been started.
func (l load) client(port, requests int) *exec.Cmd {
	return exec.Command("redis-benchmark", append([]string{"-p", strconv.Itoa(port), "-c", strconv.Itoa(l.clients), "-P", strconv.Itoa(l.pipeline),
		"-n", strconv.Itoa(requests), "-r", "100000", "--csv"}, l.args...)...)
}

// run carries a load out. A pipeline carries more requests in the same time.
func (l load) run(port, requests int) (figure, error) {
	switch {
	case l.requests > 0:
		requests = l.requests
	case l.pipeline > 1:
		requests *= 4
	}
	var failed bytes.Buffer
	cmd := l.client(port, requests)
	cmd.Stderr = &failed
	out, err := cmd.Output()
	if err != nil {
		return figure{}, fmt.Errorf("redis-benchmark: %w: %s", err, failed.String())
	}
	rows, err := csv.NewReader(bytes.NewReader(out)).ReadAll()
	if err != nil || len(rows) < 2 {
		return figure{}, fmt.Errorf("what redis-benchmark printed is no table: %q", out)
	}
	// "test","rps","avg","min","p50","p95","p99","max"
	last := rows[len(rows)-1]
	var m figure
	for _, f := range []struct {
		into   *float64
		column int
	}{{&m.perSecond, 1}, {&m.p99, 6}, {&m.max, 7}} {
		if *f.into, err = strconv.ParseFloat(last[f.column], 64); err != nil {
			return m, err
		}
	}
	return m, nil
}
