package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"
)

// TestSlowDisks has three nodes on disks that take PARLOR_SLOW_DISKS reads a second, and as many writes, as small
// volumes of clouds do. They may be slow then, but none may end or seem stuck. See make slow-disks.
func TestSlowDisks(t *testing.T) {
	iops := slowRequests(t)
	groups := []string{slowDisk(t, iops), slowDisk(t, iops), slowDisk(t, iops)} // first: they go after the nodes
	g := startGroup(t, 3, nil)
	fillOrders(t, g.members[0], 50*iops)

	g.stop(time.Minute)
	began := time.Now()
	for i, m := range g.members {
		m.forgetTable(t)
		if err := g.startMember(m); err != nil {
			t.Fatal(err)
		}
		m.moveTo(t, groups[i])
	}
	for _, m := range g.members {
		eventually(t, m.name+" has read its table", func() bool { return m.tableReadings() > 0 })
	}
	t.Logf("%.0f MB were in memory %.0f s after a cold start", gauges(t.Context(), g.members[0])["parlor_table_bytes"]/1e6, time.Since(began).Seconds())

	sortFromTheDisk(t, g) // first: pages that a node has touched cannot be taken away
	writeBesideCheckpoints(t, g)
}

// TestSlowDisksAtOneNode has the leader's disk become a third as fast as that. The group is to do without him, and he
// is to keep up all the same.
func TestSlowDisksAtOneNode(t *testing.T) {
	group := slowDisk(t, slowRequests(t)/3)
	g := startGroup(t, 3, nil)
	slow := g.leader(t)
	other := g.members[(slices.Index(g.members, slow)+1)%3]
	c := dialRaw(t, other.resp)
	defer c.close()
	write := func(d time.Duration) (perSecond int) {
		written := 0
		for began := time.Now(); time.Since(began) < d; written++ {
			c.send("INCR", "n")
			if reply := c.flush(t, 1)[0]; reply[0] != ':' {
				t.Fatalf("a write is answered %q", reply)
			}
		}
		return int(float64(written) / d.Seconds())
	}
	t.Logf("%d writes a second at first", write(5*time.Second))
	slow.moveTo(t, group)
	began := time.Now()
	t.Logf("%d while the leader is slow", write(5*time.Second))
	eventually(t, "he hands over", func() bool { write(time.Second); return g.leader(t) != slow })
	t.Logf("he has handed over after %.0f s; then %d", time.Since(began).Seconds(), write(30*time.Second))
	if status := slow.status("/readyz"); status != http.StatusOK {
		t.Errorf("he answers %d to /readyz, at entry %.0f of %.0f", status,
			gauges(t.Context(), slow)["parlor_applied_index"], gauges(t.Context(), other)["parlor_applied_index"])
	}
}

// TestFloodFigures tells how others fare while clients write at random among PARLOR_FLOOD keys, faster than checkpoints do. Three
// nodes have 1 GB each, and disks as in TestSlowDisks. It judges nothing: the figures go into docs/benchmarks.md.
func TestFloodFigures(t *testing.T) {
	keys, err := strconv.Atoi(os.Getenv("PARLOR_FLOOD"))
	if err != nil {
		t.Skip("writes gigabytes and takes minutes: make floods")
	}
	iops := slowRequests(t)
	disks := []string{slowDisk(t, iops), slowDisk(t, iops), slowDisk(t, iops)} // first: they go after the nodes
	t.Setenv("GOMEMLIMIT", "1GiB")
	g := startGroup(t, len(disks), demoSite())
	fillKeys(t, g.leader(t), 0, keys)
	for i, m := range g.members {
		m.moveTo(t, disks[i])
	}
	leader := g.leader(t)
	follower := g.members[(slices.Index(g.members, leader)+1)%len(g.members)]
	imports := flood{keys: keys, clients: 100, pipeline: 500}
	t.Run("a crowd", func(t *testing.T) { flood{keys: keys, clients: 50, pipeline: 64}.beside(t, g, leader) })
	t.Run("an import", func(t *testing.T) { flood{keys: keys, clients: 1, pipeline: 500}.beside(t, g, leader) })
	t.Run("imports", func(t *testing.T) { imports.beside(t, g, leader) })
	t.Run("imports at a follower", func(t *testing.T) { imports.beside(t, g, follower) })
	t.Run("thousands", func(t *testing.T) { flood{keys: keys, clients: 3000, pipeline: 32}.beside(t, g, leader) })
	t.Run("thousands without pipelines", func(t *testing.T) {
		flood{keys: keys, clients: 3000, pipeline: 1, bytes: 4000}.beside(t, g, leader)
	})
	t.Run("large values at a follower", func(t *testing.T) {
		flood{keys: 1000, clients: 100, pipeline: 1, bytes: 512 << 10}.beside(t, g, follower)
	})
}

func slowRequests(t *testing.T) int {
	iops, err := strconv.Atoi(os.Getenv("PARLOR_SLOW_DISKS"))
	if err != nil {
		t.Skip("set PARLOR_SLOW_DISKS to how many requests a second the disks take")
	}
	return iops
}

// moveTo puts a node's process into a control group.
func (m *member) moveTo(t *testing.T, group string) {
	t.Helper()
	p, _ := m.process()
	mustWrite(t, filepath.Join(group, "cgroup.procs"), strconv.Itoa(p.Pid))
}

// slowDisk gives the folder of a control group, of either version, whose processes get so many requests a second
// from the disk of the temporary folder.
func slowDisk(t *testing.T, iops int) string {
	t.Helper()
	var st syscall.Stat_t
	if err := syscall.Stat(os.TempDir(), &st); err != nil {
		t.Fatal(err)
	}
	block := fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	if _, err := os.Stat(block + "/partition"); err == nil {
		block += "/.."
	}
	number, err := os.ReadFile(block + "/dev")
	if err != nil {
		t.Skipf("the temporary folder is on no disk of its own: %v", err)
	}
	disk := strings.TrimSpace(string(number))
	root, limits := "/sys/fs/cgroup", map[string]string{"io.max": fmt.Sprintf("%s riops=%d wiops=%[2]d", disk, iops)}
	if _, err := os.Stat(root + "/blkio"); err == nil {
		limit := fmt.Sprintf("%s %d", disk, iops)
		root, limits = root+"/blkio", map[string]string{"blkio.throttle.read_iops_device": limit, "blkio.throttle.write_iops_device": limit}
	}
	dir, err := os.MkdirTemp(root, "parlor-")
	if err != nil {
		t.Skipf("no control group can be made: %v", err)
	}
	t.Cleanup(func() { _ = os.Remove(dir) })
	for name, limit := range limits {
		mustWrite(t, filepath.Join(dir, name), limit)
	}
	return dir
}

func mustWrite(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// orders is how many there are, two on a page of the table.
const orders = 100_000

// fillOrders stores them, and a list "ids" of some.
func fillOrders(t *testing.T, m *member, listed int) {
	t.Helper()
	c := dialRaw(t, m.resp)
	defer c.close()
	for some := range slices.Chunk(rand.Perm(orders), 500) {
		for _, i := range some {
			c.send("HSET", fmt.Sprint("order:", i), "total", strconv.Itoa(i), "text", strings.Repeat("x", 1500))
		}
		c.flush(t, len(some))
	}
	for _, i := range rand.Perm(orders)[:min(listed, orders)] {
		c.send("RPUSH", "ids", strconv.Itoa(i))
	}
	c.flush(t, min(listed, orders))
}

// status is what a node answers at a path within 2 s; 0: nothing.
func (m *member) status(path string) int {
	resp, err := (&http.Client{Timeout: 2 * time.Second}).Get("http://" + m.http + path)
	if err != nil {
		return 0
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

// mustBeSeen fails unless all nodes answer those who watch them.
func (g *localGroup) mustBeSeen(t *testing.T) {
	t.Helper()
	for _, m := range g.members {
		if live, metrics := m.status("/livez"), m.status("/metrics"); live != http.StatusOK || metrics != http.StatusOK {
			t.Fatalf("%s answers %d to /livez and %d to /metrics", m.name, live, metrics)
		}
	}
}

// sortFromTheDisk sends a write that needs a page of the disk for each of the listed orders.
func sortFromTheDisk(t *testing.T, g *localGroup) {
	for _, m := range g.members {
		m.forgetTable(t)
	}
	leader, began := g.leader(t), time.Now()
	c := dialRaw(t, leader.resp)
	defer c.close()
	c.send("SORT", "ids", "BY", "order:*->total", "STORE", "sorted")
	if reply := c.flush(t, 1)[0]; !strings.HasPrefix(string(reply), "-UNKNOWN") {
		t.Fatalf("it was too quick to show anything: %q", reply)
	}
	g.mustBeSeen(t)
	if out, err := parlor(t.Context(), "status", "--data-dir", leader.dataDir); !strings.Contains(string(out), `is at SORT "ids"`) {
		t.Errorf("status says (%v)\n%s", err, out)
	}
	sre := dialRaw(t, leader.resp)
	defer sre.close()
	sre.send("INFO")
	if info := sre.flush(t, 1)[0]; !strings.Contains(string(info), `is at SORT "ids"`) {
		t.Errorf("INFO says\n%s", info)
	}
	for gauges(t.Context(), leader)["parlor_long_entry_seconds"] > 0 {
		g.mustBeSeen(t)
		time.Sleep(time.Second)
	}
	if t.Logf("a SORT from the disk took %.0f s", time.Since(began).Seconds()); time.Since(began) < 20*time.Second {
		t.Log("that is too short for a node to seem stuck")
	}
	for _, m := range g.members {
		if err := m.waitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	c.send("EXISTS", "sorted")
	if reply := c.flush(t, 1)[0]; string(reply) != ":1\r\n" {
		t.Errorf("afterwards its result exists: %q", reply)
	}
}

// writeBesideCheckpoints changes orders here and there, until the leader has written a checkpoint of some thousand. A
// reader asks for one that is in memory.
func writeBesideCheckpoints(t *testing.T, g *localGroup) {
	leader := g.leader(t)
	client := redis.NewClient(&redis.Options{Addr: leader.resp, ReadTimeout: time.Minute, MaxRetries: -1})
	defer func() { _ = client.Close() }()
	reads := witness(t, func() {
		if err := client.Exists(t.Context(), "ids").Err(); err != nil && t.Context().Err() == nil {
			t.Errorf("reading: %v", err)
		}
	})
	var writes []sample
	const written = "parlor_checkpoint_seconds_count"
	for until := gauges(t.Context(), leader)[written] + 2; gauges(t.Context(), leader)[written] < until; time.Sleep(200 * time.Millisecond) {
		p, begun := client.Pipeline(), time.Now()
		for range 10 {
			p.HSet(t.Context(), fmt.Sprint("order:", rand.IntN(orders)), "seen", 1)
		}
		if _, err := p.Exec(t.Context()); err != nil {
			t.Fatalf("writing: %v", err)
		}
		writes = append(writes, sample{begun, time.Now()})
		g.mustBeSeen(t)
	}
	t.Logf("beside checkpoints the longest write took %v, the longest read %v", longestOf(writes), longestOf(reads()))
}

func longestOf(samples []sample) (longest time.Duration) {
	for _, s := range samples {
		longest = max(longest, s.ended.Sub(s.begun))
	}
	return longest.Round(time.Millisecond)
}
