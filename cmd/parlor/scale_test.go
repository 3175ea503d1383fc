package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// What the figures of many keys and of many bytes are taken with.

func folderSize(t *testing.T, dir string) (n int64) {
	t.Helper()
	err := filepath.WalkDir(dir, func(_ string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return nil // a file of the log may have gone
		}
		if info, err := d.Info(); err == nil {
			n += info.Size()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// waitCheckpoint waits until a checkpoint has been written that holds what was
// written so far, and nothing goes on.
func waitCheckpoint(t *testing.T, m *member) {
	t.Helper()
	deadline := time.Now().Add(5 * time.Minute)
	for quiet := 0; quiet < 3; {
		v := gauges(t.Context(), m)
		if v["parlor_overlay_bytes"] < 1<<16 && v["parlor_checkpoint_running"] == 0 && v["parlor_table_compaction_running"] == 0 && len(v) > 0 {
			quiet++
		} else {
			quiet = 0
		}
		if time.Now().After(deadline) {
			t.Fatalf("no checkpoint was written: %v", v)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// processorTime is what a node's process has used so far.
func processorTime(t *testing.T, m *member) time.Duration {
	t.Helper()
	p, _ := m.process()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid))
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := bytes.Cut(b, []byte(") "))
	f := strings.Fields(string(rest))
	user, _ := strconv.Atoi(f[11])
	system, _ := strconv.Atoi(f[12])
	return time.Duration(user+system) * 10 * time.Millisecond // ticks of 100 a second
}

// memoryWatch looks at what a node's process takes of the machine's memory.
type memoryWatch struct {
	m              *member
	anon, maxAnon  atomic.Int64 // its own
	file, maxTotal atomic.Int64 // pages of the data file that it shares with the system
}

func watchMemory(t *testing.T, m *member) *memoryWatch {
	t.Helper()
	w := &memoryWatch{m: m}
	stop, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		every := time.NewTicker(100 * time.Millisecond)
		defer every.Stop()
		for {
			w.look()
			select {
			case <-every.C:
			case <-stop:
				return
			}
		}
	}()
	t.Cleanup(func() { close(stop); <-ended })
	return w
}

func (w *memoryWatch) look() {
	p, _ := w.m.process()
	if p == nil {
		return
	}
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Pid))
	if err != nil {
		return
	}
	for line := range strings.Lines(string(b)) {
		name, value, _ := strings.Cut(line, ":")
		n, _ := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 10, 64)
		switch name {
		case "RssAnon":
			w.anon.Store(n << 10)
			w.maxAnon.Store(max(w.maxAnon.Load(), n<<10))
		case "RssFile":
			w.file.Store(n << 10)
		case "VmRSS":
			w.maxTotal.Store(max(w.maxTotal.Load(), n<<10))
		}
	}
}

func (w *memoryWatch) most() int64 { return w.maxAnon.Load() }

func (w *memoryWatch) String() string {
	w.look()
	return fmt.Sprintf("memory: its own %d MB, %d MB at most; with pages of its files %d MB at most",
		w.anon.Load()>>20, w.maxAnon.Load()>>20, w.maxTotal.Load()>>20)
}

// rawClient sends commands and takes replies as they are: a client that costs
// little beside the node on the same machine.
type rawClient struct {
	conn net.Conn
	r    *bufio.Reader
	out  []byte
}

func dialRaw(t *testing.T, addr string) *rawClient {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Error(err)
		return &rawClient{r: bufio.NewReader(strings.NewReader(""))}
	}
	return &rawClient{conn: conn, r: bufio.NewReaderSize(conn, 64<<10)}
}

func (c *rawClient) close() {
	if c.conn != nil {
		_ = c.conn.Close()
	}
}

// send puts a command among those that flush sends.
func (c *rawClient) send(args ...string) {
	c.out = append(strconv.AppendInt(append(c.out, '*'), int64(len(args)), 10), "\r\n"...)
	for _, a := range args {
		c.out = append(strconv.AppendInt(append(c.out, '$'), int64(len(a)), 10), "\r\n"...)
		c.out = append(append(c.out, a...), "\r\n"...)
	}
}

// flush sends what there is and gives so many replies.
func (c *rawClient) flush(t *testing.T, n int) [][]byte {
	t.Helper()
	replies := make([][]byte, 0, n)
	var err error
	if c.conn != nil {
		_, err = c.conn.Write(c.out)
	}
	c.out = c.out[:0]
	for err == nil && len(replies) < n {
		var r []byte
		if r, err = c.reply(nil); err == nil {
			replies = append(replies, r)
		}
	}
	for len(replies) < n {
		replies = append(replies, fmt.Appendf(nil, "-LOST %v\r\n", err))
	}
	return replies
}

func (c *rawClient) reply(b []byte) ([]byte, error) {
	line, err := c.r.ReadBytes('\n')
	if err != nil {
		return nil, err
	}
	b = append(b, line...)
	n, _ := strconv.Atoi(strings.TrimSpace(string(line[1:])))
	switch {
	case line[0] == '$' && n >= 0:
		at := len(b)
		b = append(b, make([]byte, n+2)...)
		_, err = io.ReadFull(c.r, b[at:])
	case line[0] == '*':
		for ; n > 0 && err == nil; n-- {
			b, err = c.reply(b)
		}
	}
	return b, err
}
