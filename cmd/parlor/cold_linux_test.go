package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// A node comes back on a machine that has nothing of its table in memory, and reads it unasked. Then the system
// takes it away again. Clients get what they have stored, and for a pipeline or a transaction the disk is not waited for key by key.
func TestANodeWhoseTableIsOnTheDiskOnly(t *testing.T) {
	if os.Getpagesize() != 4096 {
		t.Skip("larger pages bring the next keys with them")
	}
	t.Parallel()
	const keys, apart, pipeline = 12_000, 200, 28 // a leaf each
	g := startGroup(t, 1, nil)
	m := g.members[0]
	if isTmpfs(t, m.dataDir) {
		t.Skip("the temporary folder is in memory")
	}
	name := func(i int) string { return fmt.Sprintf("%06d", i) }
	value := func(i int) string { return strings.Repeat(name(i), 40) }
	bulk := func(i int) string { return fmt.Sprintf("$%d\r\n%s\r\n", len(value(i)), value(i)) }
	c := dialRaw(t, m.resp)
	for i := range keys {
		c.send("SET", name(i), value(i))
		c.send("HSET", "hash", name(i), value(i))
	}
	c.flush(t, 2*keys)
	c.close()
	g.restartCold(t, m)

	c = dialRaw(t, m.resp)
	defer c.close()
	for step, tc := range []struct {
		command func(i int) []string
		reply   func(i int) string
	}{
		{func(i int) []string { return []string{"GET", name(i)} }, bulk},
		{func(i int) []string { return []string{"HGET", "hash", name(i)} }, bulk},
		{func(i int) []string { return []string{"SET", name(i), "new", "GET"} }, bulk},
		{func(i int) []string { return []string{"HSET", "hash", name(i), "new"} }, func(int) string { return ":0\r\n" }},
	} {
		key := func(n int) int { return (2*n+step/2)*apart + 100 }
		before := gauges(t.Context(), m)["parlor_table_disk_waits_total"]
		for n := range pipeline {
			c.send(tc.command(key(n))...)
		}
		for n, reply := range c.flush(t, pipeline) {
			if string(reply) != tc.reply(key(n)) {
				t.Fatalf("%s answers %.40q", tc.command(key(n)), reply)
			}
		}
		waits := gauges(t.Context(), m)["parlor_table_disk_waits_total"] - before
		if waits == 0 || waits > pipeline/2 {
			t.Errorf("the disk was waited for %v times for %d of %s", waits, pipeline, tc.command(0)[0])
		}
	}
	for step, line := range []string{"MULTI ; GET # ; EXEC", "MULTI ; INCR n ; GET # ; EXEC", "WATCH | #"} {
		const some = keys / apart
		if waits, _ := m.diskWaits(t, line, some, func(n int) string { return name(n*apart + 30*step) }); waits == 0 || waits > some/4 {
			t.Errorf("the disk was waited for %v times for %d keys of %s", waits, some, line)
		}
	}
}

// restartCold leaves a node with nothing of its table in memory.
func (g *localGroup) restartCold(t *testing.T, m *member) {
	g.stop(time.Minute)
	m.forgetTable(t)
	before := m.tableReadings()
	g.mustStart(t, m)
	eventually(t, "it has read its table", func() bool { return m.tableReadings() > before })
	m.forgetTable(t)
}

// tableReadings is after how many starts it has read its table into memory.
func (m *member) tableReadings() int {
	return strings.Count(tail(m.logFile, 1000), "read the data file into memory")
}

// forgetTable takes it out of the page cache, but for the pages that a process has touched.
func (m *member) forgetTable(t *testing.T) {
	t.Helper()
	f, err := os.Open(filepath.Join(m.dataDir, "table", "data.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
}

func isTmpfs(t *testing.T, dir string) bool {
	t.Helper()
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		t.Fatal(err)
	}
	return fs.Type == unix.TMPFS_MAGIC
}
