package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"
)

// caches are clients that keep what they have read until the node tells them to
// forget it (CLIENT TRACKING), while others count the keys up. Whoever is not told
// uses an old value for ever.
type caches struct{ prefix string }

// stale is how old a value may be that somebody uses: a node that has had no leader
// for three seconds tells its clients to forget everything, and it may be stopped for
// some seconds itself.
const stale = 20 * time.Second

func (c *caches) name() string { return "cache" }

// cache is one client's connection, with what was read on it.
type cache struct {
	client
	node  int
	known map[string]string
	heard time.Time // last
}

func (c *caches) step(w *worker) {
	key := fmt.Sprintf("%s:%d", c.prefix, w.rng.IntN(60))
	if w.id%3 == 0 {
		w.call(op{Key: key, Do: "count"}, []string{"INCR", key})
		return
	}
	own, _ := w.mine.(*cache)
	if own == nil {
		own = &cache{}
		w.mine = own
	}
	if own.conn == nil {
		own.node = w.rng.IntN(len(w.nodes))
		own.to, own.known = w.nodes[own.node], map[string]string{}
	}
	o := op{Client: w.id, Node: w.nodes[own.node].name, Key: key, Do: "use", Call: now(), How: done}
	value, err := own.get(key)
	if o.Out, o.Return = []any{value}, now(); err != nil {
		own.close() // and it knows nothing any more
		o.How, o.Err = unknown, err.Error()
		time.Sleep(10 * time.Millisecond)
	}
	w.hist.add(o)
}

// get gives a value that was read before, if nobody has said since that it is old.
func (c *cache) get(key string) (value string, err error) {
	if c.conn == nil {
		if _, _, err := c.call([]string{"HELLO", "3"}, []string{"CLIENT", "TRACKING", "ON"}); err != nil {
			return "", err
		}
	}
	for {
		_ = c.conn.SetReadDeadline(time.Now().Add(time.Millisecond))
		if _, err := c.r.Peek(1); errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		if _, err := c.next(); err != nil {
			return "", err
		}
	}
	if time.Since(c.heard) > patience { // as Redis asks of its clients: a node that stands still tells nothing
		if _, err := c.ask("PING"); err != nil {
			return "", err
		}
	}
	if value, ok := c.known[key]; ok {
		return value, nil
	}
	if value, err = c.ask("GET", key); err == nil {
		c.known[key] = value
	}
	return value, err
}

// ask gives the reply to a command.
func (c *cache) ask(command ...string) (string, error) {
	if err := c.send(command); err != nil {
		return "", err
	}
	for {
		reply, err := c.next()
		if failed, ok := reply.(serverError); ok {
			return "", failed
		} else if err != nil {
			return "", err
		}
		if _, ok := reply.(push); !ok {
			return text(reply), nil
		}
	}
}

// next reads a reply, or what the node says by itself, and forgets what it is told to.
func (c *cache) next() (any, error) {
	_ = c.conn.SetReadDeadline(time.Now().Add(patience))
	reply, err := readReply(c.r)
	c.heard = time.Now()
	told, ok := reply.(push)
	if err != nil || !ok {
		return reply, err
	}
	if len(told) != 2 || told[0] != "invalidate" {
		return nil, fmt.Errorf("the node says %v", told)
	}
	if told[1] == nil {
		clear(c.known)
	}
	for _, key := range texts(told[1]) {
		delete(c.known, key)
	}
	return told, nil
}

// settle has nothing to read: who has kept an old value has shown it.
func (c *caches) settle(*worker) error { return nil }

func (c *caches) check(ops []op) (string, error) {
	used := 0
	for key, of := range byKey(ops) {
		var counted []op
		for _, o := range of {
			if o.Do == "count" && o.How == done {
				counted = append(counted, o)
			}
		}
		slices.SortFunc(counted, func(a, b op) int { return int(a.Return - b.Return) })
		next, most, by := 0, 0, op{}
		for _, o := range of {
			if o.Do != "use" || o.How != done {
				continue
			}
			used++
			for ; next < len(counted) && counted[next].Return < o.Call-int64(stale); next++ {
				if n, _ := strconv.Atoi(text(counted[next].Out[0])); n > most {
					most, by = n, counted[next]
				}
			}
			if n, _ := strconv.Atoi(text(o.Out[0])); n < most {
				return "", violation([]op{by, o}, "%s: a client still believes in %d, %s after it was %d", key, n, time.Duration(o.Call-by.Return).Round(time.Second), most)
			}
		}
	}
	return fmt.Sprintf("%d times used", used), nil
}
