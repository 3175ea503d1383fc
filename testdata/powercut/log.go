package main

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// cutLog cuts the power in the middle of many small writes at all nodes. These hardly
// live long enough for a checkpoint: what they find again is in their logs.
func cutLog(g *group, writes, cuts int) error {
	l := newLedger(12)
	for cut := 1; cut <= cuts; cut++ {
		started := time.Now()
		if err := l.write(g.machines, int64(writes)*int64(cut)/int64(cuts)); err != nil {
			return err
		}
		wrote := time.Since(started)
		err := g.off()
		l.stop()
		if err := errors.Join(err, g.on(), g.start()); err != nil {
			return err
		}
		started = time.Now()
		if err := g.ready(); err != nil {
			return err
		}
		back := time.Since(started)
		if err := errors.Join(l.check(g.machines[cut%3], cut == cuts), g.agree()); err != nil {
			return fmt.Errorf("after cut %d: %w", cut, err)
		}
		fmt.Printf("cut %2d: %8d acknowledged so far, in %5.1f s; ready again after %4.1f s\n", cut, l.acked.Load(), wrote.Seconds(), back.Seconds())
	}
	fmt.Printf("%d acknowledged writes, none lost\n", l.acked.Load())
	return nil
}

// ledger is what was written and acknowledged. Each client writes keys of its
// own, w<client>:<number>, one after another, and counts them with INCR.
type ledger struct {
	clients []*client
	acked   atomic.Int64
	wg      sync.WaitGroup
	ending  atomic.Bool
}

type client struct {
	name     string
	next     int   // number of the next key
	acked    []int // numbers, in order
	counted  int64 // acknowledged INCRs
	proposed int64 // INCRs sent
	checked  int   // of acked, that were seen after a cut
}

func newLedger(clients int) *ledger {
	l := &ledger{}
	for i := range clients {
		l.clients = append(l.clients, &client{name: fmt.Sprint("w", i)})
	}
	return l
}

// write has the clients write until so many writes are acknowledged, and goes
// on behind the caller's back: the cut comes in the middle.
func (l *ledger) write(group []*machine, until int64) error {
	l.ending.Store(false)
	for i, c := range l.clients {
		l.wg.Go(func() {
			for at := i; !l.ending.Load(); at++ {
				c.write(group[at%len(group)].resp, l)
			}
		})
	}
	end := time.Now().Add(20 * time.Minute)
	for l.acked.Load() < until {
		if time.Now().After(end) {
			return errors.New("the group takes no writes")
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

func (l *ledger) stop() {
	l.ending.Store(true)
	l.wg.Wait()
}

// write sends pipelines until the connection breaks.
func (c *client) write(addr string, l *ledger) {
	conn, err := dial(addr)
	if err != nil {
		time.Sleep(5 * time.Millisecond)
		return
	}
	defer conn.Close()
	const batch = 50
	for !l.ending.Load() {
		first := c.next
		c.next += batch
		for n := first; n < c.next; n++ {
			conn.send("SET", fmt.Sprintf("%s:%d", c.name, n), fmt.Sprint(n))
		}
		conn.send("INCR", c.name)
		c.proposed++
		if conn.flush() != nil {
			return
		}
		for n := first; n < c.next; n++ {
			reply, err := conn.receive()
			if err != nil {
				return
			}
			if reply == "OK" {
				c.acked = append(c.acked, n)
				l.acked.Add(1)
			}
		}
		reply, err := conn.receive()
		if err != nil {
			return
		}
		if len(reply) > 0 && reply[0] != '-' {
			c.counted++
			l.acked.Add(1)
		}
	}
}

// check looks for what was acknowledged; with all set for everything, else for
// what is new since the last time.
func (l *ledger) check(m *machine, all bool) error {
	conn, err := dial(m.resp)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, c := range l.clients {
		conn.send("GET", c.name)
		if err := conn.flush(); err != nil {
			return err
		}
		reply, err := conn.receive()
		if err != nil {
			return err
		}
		var n int64
		_, _ = fmt.Sscan(reply, &n)
		if n < c.counted || n > c.proposed {
			return fmt.Errorf("counter %s is %q after %d acknowledged of %d increments", c.name, reply, c.counted, c.proposed)
		}
		if all {
			c.checked = 0
		}
		if err := c.find(conn); err != nil {
			return err
		}
	}
	return nil
}

// find reads the keys that were acknowledged.
func (c *client) find(conn *conn) error {
	for ; c.checked < len(c.acked); c.checked += min(1000, len(c.acked)-c.checked) {
		some := c.acked[c.checked:min(c.checked+1000, len(c.acked))]
		for _, n := range some {
			conn.send("GET", fmt.Sprintf("%s:%d", c.name, n))
		}
		if err := conn.flush(); err != nil {
			return err
		}
		for _, n := range some {
			reply, err := conn.receive()
			if err != nil {
				return err
			}
			if reply != fmt.Sprint(n) {
				return fmt.Errorf("LOST: %s:%d was acknowledged and is %q", c.name, n, reply)
			}
		}
	}
	return nil
}
