package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// lasting is a load that may go on for ever, since it takes away as much as it writes. A server
// that falls behind with that gets slower, or its files grow.
type lasting struct {
	name string
	// step gives the commands of a client's n-th step.
	step func(client, n int) [][]string
}

const (
	lastingClients  = 50
	lastingPipeline = 16 // steps
)

func allLasting() []lasting {
	// fresh gives names that come in no order.
	fresh := func(client, n int) string { return strconv.FormatUint(uint64(client<<40+n)*0x9e3779b97f4a7c15, 36) }
	return []lasting{
		{"`SET` of new keys for a second", func(client, n int) [][]string {
			return [][]string{{"SET", fresh(client, n), value, "PX", "1000"}}
		}},
		{"`SET` of a new key, `DEL` of an old one", func(client, n int) [][]string {
			return [][]string{{"SET", fresh(client, n), value}, {"DEL", fresh(client, n-2000)}}
		}},
		{"`SET` of 200 000 keys, each time for five seconds", func(int, int) [][]string {
			return [][]string{{"SET", fresh(0, rand.IntN(200_000)), value, "EX", "5"}}
		}},
		{"`ZADD` of new scores for 200 000 members", func(int, int) [][]string {
			return [][]string{{"ZADD", "board", strconv.Itoa(rand.IntN(1e9)), fresh(0, rand.IntN(200_000))}}
		}},
		{"`SADD` of 100 members, `DEL`", func(client, n int) [][]string {
			add := []string{"SADD", fresh(client, 0)}
			for i := range 100 {
				add = append(add, fresh(client, 100*n+i))
			}
			return [][]string{add, {"DEL", add[1]}}
		}},
		{"2000 feeds: `XADD … MAXLEN 100`", func(int, int) [][]string {
			return [][]string{{"XADD", fresh(0, rand.IntN(2000)), "MAXLEN", "100", "*", "v", value}}
		}},
		{"2000 feeds: `LPUSH`, `LTRIM` to 100", func(int, int) [][]string {
			feed := fresh(0, rand.IntN(2000))
			return [][]string{{"LPUSH", feed, value}, {"LTRIM", feed, "0", "99"}}
		}},
		{"jobs: `LPUSH`, `LMOVE`, `LREM`", func(client, n int) [][]string {
			waiting, taken := fresh(client, 0), fresh(client, 1)
			return withBacklog(n, []string{"LPUSH", waiting, value + strconv.Itoa(n)},
				[]string{"LMOVE", waiting, taken, "RIGHT", "LEFT"}, []string{"LREM", taken, "1", value + strconv.Itoa(n-backlog)})
		}},
		{"jobs: `XADD`, `XREADGROUP`, `XACK`, `XDEL`", func(client, n int) [][]string {
			jobs, done := fresh(client, 0), strconv.Itoa(n-backlog+1)
			if n == 0 {
				return [][]string{{"XGROUP", "CREATE", jobs, "workers", "0", "MKSTREAM"}}
			}
			return withBacklog(n, []string{"XADD", jobs, strconv.Itoa(n), "v", value},
				[]string{"XREADGROUP", "GROUP", "workers", "one", "COUNT", "1", "STREAMS", jobs, ">"},
				[]string{"XACK", jobs, "workers", done}, []string{"XDEL", jobs, done})
		}},
		{"jobs: `ZADD`, `ZPOPMIN`", func(client, n int) [][]string {
			return withBacklog(n, []string{"ZADD", "due", strconv.Itoa(n + rand.IntN(backlog)), fresh(client, n)}, []string{"ZPOPMIN", "due"})
		}},
		{"limits of 2000 users: `ZREMRANGEBYSCORE`, `ZADD`, `ZCARD`, `EXPIRE`", func(client, n int) [][]string {
			user, now := fresh(0, rand.IntN(2000)), int(time.Now().UnixMilli())
			return [][]string{
				{"ZREMRANGEBYSCORE", user, "0", strconv.Itoa(now - 2000)}, {"ZADD", user, strconv.Itoa(now), fresh(client, n)},
				{"ZCARD", user}, {"EXPIRE", user, "10"},
			}
		}},
	}
}

// backlog is how many jobs of each client wait.
const backlog = 1000

// withBacklog is a client's n-th step at a queue: it adds a job, and does one once enough wait.
func withBacklog(n int, add []string, do ...[]string) [][]string {
	if n < backlog {
		return [][]string{add}
	}
	return append([][]string{add}, do...)
}

// compareLasting prints how each load stands in its second half, on servers of its own.
func compareLasting(binary string, only *regexp.Regexp, duration time.Duration) error {
	fmt.Printf("| steps a second | parlor | longest | `DBSIZE` | table | redis | longest | parlor is |\n|---|---:|---:|---:|---:|---:|---:|---:|\n")
	for _, l := range allLasting() {
		if !only.MatchString(l.name) {
			continue
		}
		err := besideRedis(binary, false, func(both pair) error {
			ours, theirs, err := inRounds(1, func(port int) (lasted, error) { return l.run(fmt.Sprintf("127.0.0.1:%d", port), duration) })
			if err != nil {
				return err
			}
			table, err := os.Stat(filepath.Join(both.data, "table", "data.db"))
			if err != nil {
				return err
			}
			p, r := ours[0], theirs[0]
			fmt.Printf("| %s | %.0f | %d ms | %d ms | %d MB | %.0f | %d ms | %.2f × |\n", l.name, p.perSecond, p.longest.Milliseconds(),
				p.counting.Milliseconds(), table.Size()>>20, r.perSecond, r.longest.Milliseconds(), p.perSecond/r.perSecond)
			return nil
		})
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
	}
	return nil
}

// lasted is how a server has done.
type lasted struct {
	perSecond float64       // steps
	longest   time.Duration // that a pipeline took
	counting  time.Duration // that a DBSIZE took at most
}

// run has the clients write, and one more count the keys every five seconds, as a monitor does.
func (l lasting) run(addr string, duration time.Duration) (lasted, error) {
	half, over := time.Now().Add(duration/2), time.Now().Add(duration)
	var steps atomic.Int64
	var all sync.WaitGroup
	longest, failed := make([]time.Duration, lastingClients+1), make([]error, lastingClients+1)
	for client := range lastingClients {
		all.Go(func() {
			n := 0
			longest[client], failed[client] = keepAsking(addr, half, over, func() (batch [][]string) {
				for range lastingPipeline {
					batch, n = append(batch, l.step(client, n)...), n+1
				}
				if time.Now().After(half) {
					steps.Add(lastingPipeline)
				}
				return batch
			})
		})
	}
	longest[lastingClients], failed[lastingClients] = keepAsking(addr, half, over, func() [][]string {
		time.Sleep(min(5*time.Second, time.Until(over)))
		return [][]string{{"DBSIZE"}}
	})
	all.Wait()
	return lasted{float64(steps.Load()) / over.Sub(half).Seconds(), slices.Max(longest[:lastingClients]), longest[lastingClients]}, errors.Join(failed...)
}

// keepAsking sends batches until a time, each when the one before is answered. It gives the longest
// that one has taken of those that were sent from a time on.
func keepAsking(addr string, from, until time.Time, next func() [][]string) (longest time.Duration, err error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	for answers := bufio.NewReader(conn); time.Now().Before(until); {
		batch := next()
		sent := time.Now()
		if err := ask(conn, answers, batch); err != nil {
			return 0, err
		}
		if sent.After(from) {
			longest = max(longest, time.Since(sent))
		}
	}
	return longest, nil
}

// ask sends commands, and fails if the answer to one is an error.
func ask(conn io.Writer, answers *bufio.Reader, batch [][]string) error {
	var out []byte
	for _, words := range batch {
		out = append(out, command(words...)...)
	}
	if _, err := conn.Write(out); err != nil {
		return err
	}
	for _, words := range batch {
		if err := skipAnswer(answers); err != nil {
			return fmt.Errorf("%s: %w", words[0], err)
		}
	}
	return nil
}

// skipAnswer reads one of RESP2.
func skipAnswer(answers *bufio.Reader) error {
	for left := 1; left > 0; left-- {
		line, err := answers.ReadSlice('\n')
		if err != nil {
			return err
		}
		switch kind, rest := line[0], bytes.TrimSpace(line[1:]); kind {
		case '-':
			return errors.New(string(rest))
		case '*', '$':
			n, err := strconv.Atoi(string(rest))
			if err != nil || n < 0 {
				return fmt.Errorf("%q: there is nothing to work on", line)
			}
			if kind == '*' {
				left += n
			} else if _, err := answers.Discard(n + len("\r\n")); err != nil {
				return err
			}
		}
	}
	return nil
}
