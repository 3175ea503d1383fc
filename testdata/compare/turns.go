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

// turns is clients who each send a batch again and again, and the next when it is
// answered.
type turns struct {
	name     string
	clients  int
	batch    func(client int) []byte
	commands int    // of a batch, that count
	lines    int    // that its answer has
	before   []byte // sent many times first, with one line of answer each
	first    []byte // what each client says once, with one line of answer; nil: nothing
}

// elements is how many a queue has before workers take them: more than they can.
const elements = 500_000

func allTurns() []turns {
	alternating := func(client int) (b []byte) {
		for i := range 4 {
			counter := fmt.Sprintf("counter:%d:%d", client, i)
			b = append(append(b, command("INCR", counter)...), command("GET", counter)...)
		}
		return b
	}
	take := func(int) []byte { return command("BLPOP", "queue", "1") }
	push := command(append([]string{"RPUSH", "queue"}, make([]string, 1000)...)...)
	var all []turns
	for _, n := range []int{1, 50} {
		all = append(all, turns{"pipelines of `INCR` and `GET`, four times", n, alternating, 8, 12, nil, nil})
	}
	visitors := func(client int) (b []byte) {
		for i := range 32 {
			visitor := fmt.Sprintf("guest:%d:%d", client, i)
			b = slices.Concat(b, command("HSET", visitor, "page", "/cart", "status", "chatting"), command("HGETALL", visitor))
		}
		return b
	}
	ranks := func(client int) (b []byte) {
		for i := range 32 {
			player := fmt.Sprintf("player:%d:%d", client, i)
			b = slices.Concat(b, command("ZINCRBY", "board", fmt.Sprint(i), player), command("ZREVRANK", "board", player))
		}
		return b
	}
	for _, n := range []int{1, 50} {
		all = append(all, turns{"pipelines of `HSET` and `HGETALL`, 32 times", n, visitors, 64, 32 * 10, nil, nil})
	}
	for _, n := range []int{1, 50} {
		all = append(all, turns{"pipelines of `ZINCRBY` and `ZREVRANK`, 32 times", n, ranks, 64, 32 * 3, nil, nil})
	}
	limiter := func(transactions int) func(int) []byte {
		return func(client int) (b []byte) {
			for i := range transactions {
				counter := fmt.Sprintf("calls:%d:%d", client, i)
				b = slices.Concat(b, command("MULTI"), command("INCR", counter), command("EXPIRE", counter, "60"), command("EXEC"))
			}
			return b
		}
	}
	for _, n := range []int{1, 50} {
		all = append(all, turns{"a transaction of `INCR` and `EXPIRE`", n, limiter(1), 1, 6, nil, nil},
			turns{"pipelines of 16 transactions of `INCR` and `EXPIRE`", n, limiter(16), 16, 16 * 6, nil, nil})
	}
	beside := func(other ...string) func(int) []byte {
		return func(client int) []byte {
			return bytes.Repeat(append(command("INCR", fmt.Sprint("views:", client)), command(other...)...), 32)
		}
	}
	page := command("SET", "page", strings.Repeat("p", 10<<10))
	for _, n := range []int{1, 50} {
		all = append(all, turns{"pipelines of `INCR` and `GET` of 10 KB, 32 times", n, beside("GET", "page"), 64, 32 * 3, nil, page},
			turns{"pipelines of `INCR` and `PUBLISH`, 32 times", n, beside("PUBLISH", "views", "more"), 64, 32 * 2, nil, nil})
	}
	for _, n := range []int{1, 16, 64} {
		all = append(all, turns{"workers that take with `BLPOP`", n, take, 1, 5, push, nil})
	}
	return all
}

// compareTurns prints how many commands a second are carried out.
func compareTurns(only *regexp.Regexp, rounds int, duration time.Duration) error {
	fmt.Printf("| | clients | parlor | redis | parlor is |\n|---|---:|---:|---:|---:|\n")
	for _, t := range allTurns() {
		if !only.MatchString(t.name) {
			continue
		}
		p, r, err := besides(rounds, func(addr string) (float64, error) { return t.run(addr, duration) })
		if err != nil {
			return fmt.Errorf("%s: %w", t.name, err)
		}
		fmt.Printf("| %s | %d | %.0f | %.0f | %.2f × |\n", t.name, t.clients, p, r, p/r)
	}
	return nil
}

func (t turns) run(addr string, duration time.Duration) (perSecond float64, err error) {
	if t.before != nil {
		if err := exchange(addr, command("DEL", "queue"), 1, 1); err != nil {
			return 0, err
		}
		if err := exchange(addr, t.before, 1, elements/1000); err != nil {
			return 0, err
		}
	}
	var done atomic.Int64
	var failed atomic.Pointer[error]
	var clients sync.WaitGroup
	began := time.Now()
	for i := range t.clients {
		clients.Go(func() {
			if err := exchangeUntil(addr, t.first, t.batch(i), t.lines, func() bool {
				done.Add(int64(t.commands))
				return time.Since(began) < duration
			}); err != nil {
				failed.Store(&err)
			}
		})
	}
	clients.Wait()
	if err := failed.Load(); err != nil {
		return 0, *err
	}
	return float64(done.Load()) / time.Since(began).Seconds(), nil
}

// exchange sends a batch so many times.
func exchange(addr string, batch []byte, lines, times int) error {
	return exchangeUntil(addr, nil, batch, lines, func() bool { times--; return times > 0 })
}

// exchangeUntil sends first, if there is one, and then a batch again each time that it is answered, as long as more says so.
func exchangeUntil(addr string, first, batch []byte, lines int, more func() bool) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	answers := bufio.NewReaderSize(conn, 16<<10)
	if first != nil {
		if _, err := conn.Write(first); err != nil {
			return err
		}
		if _, err := answers.ReadSlice('\n'); err != nil {
			return err
		}
	}
	for again := true; again; again = more() {
		if _, err := conn.Write(batch); err != nil {
			return err
		}
		for range lines {
			if _, err := answers.ReadSlice('\n'); err != nil {
				return err
			}
		}
	}
	return nil
}
