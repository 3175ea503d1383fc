package resp

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parlorchat/parlor/testdata/long"
)

// handGate is a gate that looks only when the test says so.
type handGate struct {
	*gate
	next func()
	left int // periods until next
}

func newHandGate(width int) *handGate {
	h := &handGate{gate: newGate(width, 1, &Stats{})}
	h.later = func(periods int, look func()) { h.next, h.left = look, periods }
	return h
}

// period lets one pass.
func (h *handGate) period() {
	if h.left--; h.left == 0 {
		h.next()
	}
}

// neverLook keeps a server from finding its clients slow, however busy the machine is.
func neverLook(srv *Server) {
	for _, g := range []*gate{srv.gate, srv.exit} {
		g.mu.Lock()
		g.later = func(int, func()) {}
		g.mu.Unlock()
	}
}

func wantEmpty(t testing.TB, g *gate) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.taken != 0 || len(g.coming)+len(g.waiting) > 0 {
		t.Errorf("left at the gate: %d bytes, %d commands that come in, %d that wait", g.taken, len(g.coming), len(g.waiting))
	}
}

func awaitTaken(t *testing.T, srv *Server, bytes int) {
	t.Helper()
	waitFor(t, "the gate to be taken", func() bool {
		srv.gate.mu.Lock()
		defer srv.gate.mu.Unlock()
		return srv.gate.taken >= bytes
	})
}

func awaitHeldBack(t *testing.T, srv *Server, n int64) {
	t.Helper()
	waitFor(t, fmt.Sprint(n, " clients to be held back"), func() bool { return srv.Stats().HeldBack.Load() == n })
}

// offer sends bytes that the server may not read for a while.
func (c *testClient) offer(s string) {
	go func() { _, _ = io.WriteString(c.conn, s) }() // who reads the reply notices
}

// Together they send several times what clients may use, while the store takes nothing. Nobody is ended or
// refused, and short commands go on.
func TestACrowdOfLongCommandsTakesTurns(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const clients, size = 32, 1 << 20
	mset := []string{"MSET"}
	for i := range 64 {
		mset = append(mset, fmt.Sprint("k", i), strings.Repeat("v", size/64))
	}
	multi := func(commands int) string {
		return frame("MULTI") + strings.Repeat(frame("SET", "k", strings.Repeat("v", size/commands)), commands) + frame("EXEC")
	}
	for name, sends := range map[string]struct {
		command string
		replies int
	}{
		"one value":                  {frame("SET", "k", strings.Repeat("v", size)), 1},
		"many values":                {frame(mset...), 1},
		"a transaction of two":       {multi(2), 4},
		"a transaction of very many": {multi(500), 502},
	} {
		t.Run(name, func(t *testing.T) {
			store := newFakeStore()
			store.leaderless.Store(true)
			srv := startServer(t, Config{LongBytes: size * 5 / 2, ClientMemory: 16 * size, RequestTimeout: time.Minute}, store)
			neverLook(srv)
			var crowd []*testClient
			for range clients {
				c := dial(t, srv.Addr())
				c.offer(sends.command + sends.command)
				crowd = append(crowd, c)
			}
			waitFor(t, "most to be held back", func() bool { return srv.Stats().HeldBack.Load() >= clients-10 })
			dial(t, srv.Addr()).want(`"short"`, "ECHO", "short")
			store.leaderless.Store(false)
			for _, c := range crowd {
				for range 2 * sends.replies {
					if got := c.read(); got[0] == '-' {
						t.Fatal("answered", got)
					}
				}
			}
		})
	}
}

func TestWhoStopsInALongCommandHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{LongBytes: 1 << 20}, newFakeStore())
	set := frame("SET", "k", strings.Repeat("v", 3<<20))
	stopped := dial(t, srv.Addr())
	stopped.write(set[:100_000])
	awaitTaken(t, srv, 3<<20)
	other := dial(t, srv.Addr())
	other.offer(set)
	if got := other.read(); got != "+OK" {
		t.Errorf("the other one was answered %s", got)
	}
	if stopped.offer(set[100_000:]); stopped.read() != "+OK" {
		t.Error("who went on later was not served")
	}
}

func TestWhatHoldsNobodyUpAtTheGate(t *testing.T) {
	t.Parallel()
	value := strings.Repeat("v", 200_000)
	set := frame("SET", "k", value)
	for name, first := range map[string]func(*testing.T, *Server){
		"a command that blocks behind a long one": func(t *testing.T, srv *Server) {
			c := dial(t, srv.Addr())
			c.write(frame("AUTH", "pw") + set + frame("BLPOP", "jobs", "0"))
			waitFor(t, "it to block", func() bool { return srv.Stats().Blocked.Load() == 1 })
		},
		"an open transaction": func(t *testing.T, srv *Server) {
			c := dial(t, srv.Addr())
			c.want("+OK", "AUTH", "pw")
			c.want("+OK", "MULTI")
			c.want("+QUEUED", "SET", "k", value)
		},
		"who has gone in the middle": func(t *testing.T, srv *Server) {
			c := dial(t, srv.Addr())
			c.write(frame("AUTH", "pw") + set[:100_000])
			awaitTaken(t, srv, len(value))
			c.conn.Close()
		},
		"who has not logged in": func(t *testing.T, srv *Server) {
			part := "*10\r\n" + strings.Repeat("$16384\r\n"+value[:16384]+"\r\n", 9)
			dial(t, srv.Addr()).write(part)
			waitFor(t, "it to be read", func() bool { return srv.Stats().BytesIn.Load() == int64(len(part)) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			srv := startServer(t, Config{LongBytes: 1, Password: "pw"}, newFakeStore())
			neverLook(srv)
			first(t, srv)
			c := dial(t, srv.Addr())
			c.want("+OK", "AUTH", "pw")
			if c.offer(set); c.read() != "+OK" {
				t.Error("the next one was not served")
			}
		})
	}
}

// One of those who wait is ended by an admin; another waits for longer than a command may take to come, and
// then his TCP does as well.
func TestClientsThatAreHeldBack(t *testing.T) {
	t.Parallel()
	const timeout = 2 * time.Second
	store := newFakeStore()
	store.leaderless.Store(true)
	srv := startServer(t, Config{LongBytes: 1, CommandTimeout: timeout, RequestTimeout: time.Minute}, store)
	neverLook(srv)
	set := frame("SET", "k", strings.Repeat("v", 200_000))
	dial(t, srv.Addr()).offer(set)
	awaitTaken(t, srv, 200_000)

	patient, ended := dial(t, srv.Addr()), dial(t, srv.Addr())
	id := ended.do("CLIENT", "ID")[1:]
	patient.write(set[:5]) // his time begins
	waitFor(t, "it to be read", func() bool { return srv.Stats().BytesIn.Load() == int64(len(set+frame("CLIENT", "ID"))+5) })
	patient.offer(set[5:100_000])
	ended.offer(set)
	awaitHeldBack(t, srv, 2)
	dial(t, srv.Addr()).want(":1", "CLIENT", "KILL", "ID", id)
	awaitHeldBack(t, srv, 1)
	time.Sleep(timeout) // nothing tells that it has passed: nothing is to happen
	store.leaderless.Store(false)
	awaitHeldBack(t, srv, 0)
	time.Sleep(timeout + timeout/20)
	patient.offer(set[100_000:])
	if got := patient.read(); got != "+OK" {
		t.Errorf("who has waited was answered %s", got)
	}
}

func TestWhoIsHeldBackDoesNotDelayTheEnd(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{LongBytes: 1}, newFakeStore())
	neverLook(srv)
	for range 3 {
		dial(t, srv.Addr()).write("*1\r\n$200000\r\n")
	}
	awaitHeldBack(t, srv, 2)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := srv.Close(ctx); err != nil || ctx.Err() != nil {
		t.Errorf("Close: %v; its time: %v", err, ctx.Err())
	}
}

func TestAShorterCommandDoesNotWaitForACrowdOfLongOnes(t *testing.T) {
	const long, short = 10 << 20, 100 << 10
	g := newHandGate(long)
	in := g.try(0, long)
	var crowd []*claim
	for range 100 {
		crowd = append(crowd, g.join(0, long))
	}
	for _, c := range crowd[:10] {
		g.leave(in)
		in = c
	}
	c := g.join(0, short)
	if g.leave(in); !isClosed(c.in) {
		t.Fatal("the shorter one is not the next")
	}
	// Nor do long ones wait for ever, though a shorter one is always there.
	for passed := 0; !isClosed(crowd[10].in); passed += short {
		if passed > 100*long {
			t.Fatalf("%d MB of shorter commands have passed a long one", passed>>20)
		}
		next := g.join(0, short)
		g.leave(c)
		c = next
	}
}

func TestSlowClientsAreJudgedTogether(t *testing.T) {
	const size = 16 << 20
	g := newHandGate(4 * size)
	var in, waiting []*claim
	for range 4 {
		in = append(in, g.try(0, size))
	}
	for range 4 {
		waiting = append(waiting, g.join(0, size))
	}
	arrived := 0
	send := func(bytes int) (goOn bool) {
		arrived += bytes
		for _, c := range in {
			goOn = g.progress(c, arrived, size)
		}
		return goOn
	}
	send(gatePace / 4)
	if g.period(); isClosed(waiting[0].in) {
		t.Fatal("more are let onto a line that is busy")
	}
	send(gatePace / 8)
	if g.period(); !isClosed(waiting[3].in) {
		t.Fatal("those who are slow keep the gate")
	}
	if !send(gatePace / 2) {
		t.Error("who is slow is not read any more")
	}
	if send(gatePace / 2) {
		t.Error("who has paused goes on beside those who have his place")
	}

	// What is complete is in memory, however it came, and however long the store takes.
	for _, c := range waiting {
		g.leave(c)
	}
	for _, c := range in {
		g.complete(c, size)
	}
	late := g.join(0, size)
	for range 4 * gatePatience {
		g.period()
	}
	if isClosed(late.in) {
		t.Error("commands that wait for the store take no room")
	}
}

// A program stands still while each of its connections has a quarter of a command on the way.
func TestACrowdThatStandsStillIsLetInEverMoreSlowly(t *testing.T) {
	const size, width = 16 << 20, 64 << 20
	g := newHandGate(width)
	var crowd []*claim
	for range 200 {
		crowd = append(crowd, g.join(0, size))
	}
	sent := 0
	pass := func(d time.Duration) {
		for range d / gatePeriod {
			for ; isClosed(crowd[0].in); crowd = crowd[1:] {
				g.progress(crowd[0], size/4, size)
				sent += size / 4
			}
			g.period()
		}
	}
	if pass(30 * time.Second); sent > 2*width {
		t.Errorf("after half a minute %d MB of them are in memory", sent>>20)
	}
	pass(time.Minute)
	other := g.join(0, size/16)
	if pass(4 * gatePatience * gatePeriod); !isClosed(other.in) {
		t.Error("they keep the gate")
	}
}

func TestTheGateLetsAllThroughAndNeverTooMuch(t *testing.T) {
	const width = 1000
	g := newGate(width, 1, &Stats{})
	g.later = func(int, func()) {}
	gone := make(chan struct{})
	close(gone)
	var mu sync.Mutex
	var inside []int
	var all sync.WaitGroup
	for client := range 20 {
		all.Go(func() {
			random := rand.New(rand.NewPCG(uint64(client), 1))
			for range 300 {
				size, giveUp := 1+random.IntN(width*6/5), []chan struct{}{nil, nil, gone}[random.IntN(3)]
				c := g.try(0, size)
				if c == nil {
					c = g.await(0, size, giveUp)
				}
				if c == nil {
					continue
				}
				mu.Lock()
				inside = append(inside, size)
				sum := 0
				for _, n := range inside {
					sum += n
				}
				if sum > width && len(inside) > 1 {
					t.Errorf("inside at once: %v", inside)
				}
				mu.Unlock()
				g.progress(c, size/2, size)
				g.complete(c, size)
				mu.Lock()
				at := slices.Index(inside, size)
				inside = slices.Delete(inside, at, at+1)
				mu.Unlock()
				g.leave(c)
			}
		})
	}
	all.Wait()
	wantEmpty(t, g)
}
