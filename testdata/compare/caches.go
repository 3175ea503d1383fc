package main

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// followed is a load while clients follow what happens to keys: caches (CLIENT TRACKING), or listeners to events.
type followed struct {
	turns
	events    string             // notify-keyspace-events
	followers int                // who are connected beside the load
	follow    func(i int) []byte // what each of them says first
	rereads   bool               // they ask for each key that they hear of
}

// Such a load has so many clients, each with so many keys, which its longest pipelines go through.
const writers, longest = 50, 16

func keyOf(client, i int) string { return fmt.Sprintf("key:%d:%d", client, i) }

// pipelines is a load of batches that have the commands for n keys, with so many lines of answer for each.
func pipelines(name string, n, lines int, commands func(key string) []byte) turns {
	return turns{name: fmt.Sprintf("%s | %d × %d", name, writers, n), clients: writers, commands: n, lines: n * lines,
		batch: func(client int) (b []byte) {
			for i := range n {
				b = append(b, commands(keyOf(client, i))...)
			}
			return b
		}}
}

func allFollowed() (all []followed) {
	set := func(key string) []byte { return command("SET", key, value) }
	says := func(words ...string) func(int) []byte { return func(int) []byte { return command(words...) } }
	prefixes := func(i int) []byte {
		words := []string{"CLIENT", "TRACKING", "ON", "BCAST"}
		for k := range 50 {
			words = append(words, "PREFIX", fmt.Sprintf("user:%d:%d:", i, k))
		}
		return command(words...)
	}
	reader := func(i int) []byte {
		b := command("CLIENT", "TRACKING", "ON")
		for k := range longest {
			b = append(b, command("GET", keyOf(i, k))...)
		}
		return b
	}
	for _, f := range []followed{
		{turns: turns{name: "nobody"}},
		{turns: turns{name: "a cache that has read nothing"}, followers: 1, follow: says("CLIENT", "TRACKING", "ON")},
		{turns: turns{name: "50 caches that read each key again"}, followers: writers, follow: reader, rereads: true},
		{turns: turns{name: "200 caches of all keys"}, followers: 200, follow: says("CLIENT", "TRACKING", "ON", "BCAST")},
		{turns: turns{name: "200 caches of 50 other prefixes each"}, followers: 200, follow: prefixes},
		{turns: turns{name: "a listener to what expires"}, events: "Ex", followers: 1, follow: says("SUBSCRIBE", "__keyevent@0__:expired")},
		{turns: turns{name: "50 listeners to each `set`"}, events: "KEA", followers: 50, follow: says("SUBSCRIBE", "__keyevent@0__:set")},
		{turns: turns{name: "300 listeners to a pattern of other keys each"}, events: "KA", followers: 300, follow: func(i int) []byte {
			return command("PSUBSCRIBE", fmt.Sprintf("__keyspace@0__:user:%d:*", i))
		}},
	} {
		name := "`SET` beside " + f.name
		for _, n := range []int{1, longest} {
			f.turns = pipelines(name, n, 1, set)
			all = append(all, f)
		}
	}
	get := func(key string) []byte { return command("GET", key) }
	timed := func(key string) []byte {
		return slices.Concat(command("CLIENT", "CACHING", "YES"), command("MULTI"), command("PTTL", key), get(key), command("EXEC"))
	}
	for _, r := range []struct {
		name  string
		mode  string
		lines int
		reads func(key string) []byte
	}{
		{"`GET` by who does not cache", "OFF", 2, get},
		{"`GET` by caches", "ON", 2, get},
		{"`SET` and `GET` in turn by caches that do not opt in to it", "ON OPTIN", 3, func(key string) []byte { return append(set(key), get(key)...) }},
		{"transactions of `PTTL` and `GET` by caches that opt in", "ON OPTIN", 8, timed},
	} {
		for _, n := range []int{1, longest} {
			t := pipelines(r.name, n, r.lines, r.reads)
			t.first = command(strings.Fields("CLIENT TRACKING " + r.mode)...)
			all = append(all, followed{turns: t})
		}
	}
	for _, shared := range []struct {
		name string
		sets int // of five commands
	}{{"such transactions on one shared connection", 0}, {"such transactions on one shared connection, a fifth `SET`", 1}} {
		const callers = 100
		t := turns{name: fmt.Sprintf("%s | 1 × %d", shared.name, callers), clients: 1, commands: callers, first: command("CLIENT", "TRACKING", "ON", "OPTIN")}
		var batch []byte
		for i := range callers {
			if key := keyOf(i/longest, i%longest); i%5 < shared.sets {
				batch, t.lines = append(batch, set(key)...), t.lines+1
			} else {
				batch, t.lines = append(batch, timed(key)...), t.lines+8
			}
		}
		t.batch = func(int) []byte { return batch }
		all = append(all, followed{turns: t})
	}
	return all
}

// compareFollowed prints how many keys a second are written or read, and how often a follower of the
// node was disconnected or told to forget everything.
func compareFollowed(only *regexp.Regexp, rounds int, duration time.Duration) error {
	fmt.Printf("| | clients × pipeline | parlor | redis | parlor is | with 95 %% | given up |\n|---|---:|---:|---:|---:|---:|---:|\n")
	for _, f := range allFollowed() {
		if !only.MatchString(f.name) {
			continue
		}
		lost := map[int]int64{}
		ours, theirs, err := inRounds(rounds, func(port int) (figure, error) {
			perSecond, givenUp, err := f.run(fmt.Sprintf("127.0.0.1:%d", port), duration)
			lost[port] += givenUp
			return figure{perSecond: perSecond}, err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		fmt.Printf("| %s | %.0f | %.0f | %s | %d |\n", f.name, median(ours).perSecond, median(theirs).perSecond, verdict(ours, theirs), lost[nodePort])
	}
	return nil
}

func (f followed) run(addr string, duration time.Duration) (perSecond float64, givenUp int64, err error) {
	all := []string{"MSET"}
	for i := range writers * longest {
		all = append(all, keyOf(i/longest, i%longest), value)
	}
	if err := exchange(addr, append(command(all...), command("CONFIG", "SET", "notify-keyspace-events", f.events)...), 2, 1); err != nil {
		return 0, 0, err
	}
	var lost atomic.Int64
	var listening sync.WaitGroup
	defer listening.Wait()
	for i := range f.followers {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			return 0, 0, err
		}
		defer conn.Close()
		heard := bufio.NewReaderSize(conn, 64<<10)
		if _, err := conn.Write(slices.Concat(command("HELLO", "3"), f.follow(i), command("PING"))); err != nil {
			return 0, 0, err
		}
		for line := ""; line != "+PONG\r\n"; {
			if line, err = heard.ReadString('\n'); err != nil || line[0] == '-' {
				return 0, 0, fmt.Errorf("a follower is answered %q: %v", line, err)
			}
		}
		listening.Go(func() { f.listen(conn, heard, &lost) })
	}
	perSecond, err = f.turns.run(addr, duration)
	return perSecond, lost.Load(), err
}

// listen takes what a follower is told until his connection ends.
func (f followed) listen(conn net.Conn, heard *bufio.Reader, lost *atomic.Int64) {
	defer lost.Add(1)
	everything := []byte("invalidate\r\n_\r\n")
	var asks []byte
	for {
		if _, err := heard.Peek(1); err != nil {
			return
		}
		b, _ := heard.Peek(heard.Buffered())
		lost.Add(int64(bytes.Count(b, everything)))
		if !f.rereads {
			_, _ = heard.Discard(len(b))
			continue
		}
		for asks = asks[:0]; heard.Buffered() > 0; {
			line, err := heard.ReadSlice('\n')
			if err != nil {
				return
			}
			if bytes.HasPrefix(line, []byte("key:")) {
				asks = append(asks, command("GET", string(bytes.TrimSpace(line)))...)
			}
		}
		if _, err := conn.Write(asks); err != nil {
			return
		}
	}
}
