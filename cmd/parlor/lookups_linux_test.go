package main

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestColdFigures tells how long commands take that look up 5000 rows each, in keys of PARLOR_COLD elements
// of which nothing is in memory, and fails if they wait for the disk for each.
func TestColdFigures(t *testing.T) {
	all, err := strconv.Atoi(os.Getenv("PARLOR_COLD"))
	if err != nil {
		t.Skip("takes minutes, and the right to take pages from another process: make cold")
	}
	const some = 5000
	g := startGroup(t, 1, nil)
	m := g.members[0]
	c := dialRaw(t, m.resp)
	for _, line := range []string{"MSET | k# #", "HSET hash | # value", "HSETEX timed EX 86400 FIELDS 5000 | # value", "SADD set | #", "ZADD zset | # #", "XADD stream # field value"} {
		for from := 0; from < all; from += some {
			c.doEach(t, line, some, func(i int) string { return strconv.Itoa(from + i + 1) })
		}
	}
	random := func(int) string { return strconv.Itoa(1 + rand.IntN(all)) }
	c.doEach(t, "SADD some | #", some, random)
	c.doEach(t, "XGROUP CREATE stream g $ ; XCLAIM stream g gone 0 # FORCE", some, random)
	c.close()
	for _, line := range []string{
		"MSET | k# #", "MULTI ; INCR k# ; EXEC", "MULTI ; GET k# ; EXEC", "SORT some BY k* STORE to", "SCAN 0 COUNT 5000 TYPE hash",
		"HSET hash | # other", "SPOP set 5000", "SINTERSTORE to some set", "ZADD zset | #.5 #",
		"XREADGROUP GROUP g gone STREAMS stream 0", "XDEL stream | #", "HTTL timed FIELDS 5000 | #", "DUMP timed",
	} {
		g.restartCold(t, m)
		c := dialRaw(t, m.resp)
		c.doEach(t, "INCR started ; ZRANK zset #", 3, func(int) string { return strconv.Itoa(all / 2) }) // from now on ranks are kept
		m.pageOut(t)
		waits, took := m.diskWaits(t, line, some, random)
		if t.Logf("%-42s %5d ms, %5d waits", line, took.Milliseconds(), waits); waits == 0 || waits > some/5 {
			t.Fail()
		}
		c.close()
	}
}

// doEach sends the commands of a line, which are parted by ";". What has a "#" stands n times, with numbers in its
// place: the arguments behind "|", or else the whole command, in turns with those that follow it behind ",".
func (c *rawClient) doEach(t *testing.T, line string, n int, number func(i int) string) {
	t.Helper()
	numbered := func(text string, i int) []string {
		return strings.Fields(strings.ReplaceAll(text, "#", number(i)))
	}
	sent := 0
	for text := range strings.SplitSeq(line, ";") {
		head, each, _ := strings.Cut(text, "|")
		if strings.Contains(head, "#") {
			for i := range n {
				for one := range strings.SplitSeq(head, ",") {
					c.send(numbered(one, i)...)
					sent++
				}
			}
			continue
		}
		args := strings.Fields(head)
		for i := range n {
			args = append(args, numbered(each, i)...)
		}
		c.send(args...)
		sent++
	}
	for _, reply := range c.flush(t, sent) {
		if bytes.HasPrefix(reply, []byte("-")) {
			t.Fatalf("%s: %s", line, reply)
		}
	}
}

// diskWaits is doEach, and tells how often the node has waited for its disk meanwhile.
func (m *member) diskWaits(t *testing.T, line string, n int, number func(i int) string) (waits int, took time.Duration) {
	const metric = "parlor_table_disk_waits_total"
	c := dialRaw(t, m.resp)
	defer c.close()
	before, began := gauges(t.Context(), m)[metric], time.Now()
	c.doEach(t, line, n, number)
	took = time.Since(began)
	return int(gauges(t.Context(), m)[metric] - before), took
}

// tableMaps gives where in its address space a running node has its data file.
func (m *member) tableMaps(t *testing.T) (found []unix.RemoteIovec) {
	t.Helper()
	p, _ := m.process()
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", p.Pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(maps)) {
		var from, to uintptr
		if _, err := fmt.Sscanf(line, "%x-%x", &from, &to); err == nil && strings.HasSuffix(line, "/data.db\n") {
			found = append(found, unix.RemoteIovec{Base: from, Len: int(to - from)})
		}
	}
	return found
}

// pageOut is forgetTable for a node that runs.
func (m *member) pageOut(t *testing.T) {
	t.Helper()
	p, _ := m.process()
	process, err := unix.PidfdOpen(p.Pid, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(process)
	for _, mapped := range m.tableMaps(t) {
		for at := 0; at < mapped.Len; at += 1 << 30 { // a call does less than 2 GB
			part := unix.RemoteIovec{Base: mapped.Base + uintptr(at), Len: min(mapped.Len-at, 1<<30)}
			if _, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE, uintptr(process), uintptr(unsafe.Pointer(&part)), 1, unix.MADV_PAGEOUT, 0, 0); errno != 0 {
				t.Fatalf("taking the table's pages from the node: %v", errno)
			}
		}
	}
	m.forgetTable(t)
}
