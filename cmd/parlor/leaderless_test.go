package main

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fasthttp/websocket"
	"github.com/redis/go-redis/v9"

	"github.com/parlorchat/parlor/testdata/long"
)

// Two of three nodes die while there is work in the queues. At the third, workers who want to
// wait for a second are told that nothing came, and not that they cannot be served, long after.
// Nothing is taken for them, nor for one who has left, when the others are back.
func TestWorkersWithoutAMajority(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := startGroup(t, 3, nil)
	ctx := t.Context()
	leader := g.leader(t)
	left := g.members[slices.IndexFunc(g.members, func(m *member) bool { return m != leader })]
	client := redis.NewClient(&redis.Options{Addr: left.resp, MaxRetries: -1, ReadTimeout: time.Minute, PoolSize: 20})
	defer func() { _ = client.Close() }()
	for _, args := range [][]any{
		{"RPUSH", "jobs", "1", "2", "3"}, {"ZADD", "ranked", 1, "a"}, {"XADD", "events", "1-1", "f", "v"}, {"XGROUP", "CREATE", "events", "g", "0"},
	} {
		if err := client.Do(ctx, args...).Err(); err != nil {
			t.Fatalf("%v: %v", args, err)
		}
	}

	for _, m := range g.members {
		if m != left {
			if err := m.kill(); err != nil {
				t.Fatal(err)
			}
		}
	}
	waits := []string{
		"BLPOP jobs 1", "BRPOP jobs 1", "BLMOVE jobs done LEFT RIGHT 1", "BLMPOP 1 1 jobs LEFT", "BZPOPMIN ranked 1", "BLPOP none 1",
		"XREAD BLOCK 1000 STREAMS events $", "XREADGROUP GROUP g c BLOCK 1000 STREAMS events >",
	}
	var workers sync.WaitGroup
	for _, wait := range waits {
		workers.Go(func() {
			var args []any
			for _, arg := range strings.Fields(wait) {
				args = append(args, arg)
			}
			if got, err := client.Do(ctx, args...).Result(); !errors.Is(err, redis.Nil) {
				t.Errorf("%s: %v, %v", wait, got, err)
			}
		})
	}
	workers.Wait()

	gone, err := net.Dial("tcp", left.resp)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := gone.Write([]byte("BLPOP jobs 0\r\n")); err != nil {
		t.Fatal(err)
	}
	blocked := func(n string) func() bool {
		return func() bool {
			return strings.Contains(client.Info(ctx, "clients").Val(), "blocked_clients:"+n+"\r\n")
		}
	}
	eventually(t, "a worker waits", blocked("1"))
	_ = gone.Close()
	eventually(t, "it has left", blocked("0"))

	for _, m := range g.members {
		if m != left {
			g.mustStart(t, m)
		}
	}
	g.settle(t)
	if got, err := client.LRange(ctx, "jobs", 0, -1).Result(); err != nil || !slices.Equal(got, []string{"1", "2", "3"}) {
		t.Errorf("of the jobs 1, 2 and 3 there are %v, %v", got, err)
	}
	if n, err := client.ZCard(ctx, "ranked").Result(); err != nil || n != 1 {
		t.Errorf("of one member of the sorted set there are %d, %v", n, err)
	}
	if p, err := client.XPending(ctx, "events", "g").Result(); err != nil || p.Count != 0 {
		t.Errorf("the group has pending entries: %+v, %v", p, err)
	}
}

// A node that hears nothing of the others cannot know whether they go on without it. A visitor
// who waits there for an answer is told to go elsewhere, and may come back when they are there again.
// A worker and a subscriber are told as well.
func TestNobodyIsLeftWaitingAtANodeThatIsAlone(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := startGroup(t, 3, demoSite())
	left, others := g.members[0], g.members[1:]
	ann := newPerson(t, "Ann", []string{left.http})
	var visit struct {
		Token, Epoch string
		Seq          uint64
	}
	ann.call("POST", "/v1/visitor/page", map[string]string{"site": "demo", "url": "https://shop.example/"}, &visit)
	ann.token, ann.epoch, ann.since = visit.Token, visit.Epoch, visit.Seq
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- ann.follow(ctx, left.http, "/v1/visitor/socket") }()
	eventually(t, "she listens", func() bool { return gauges(ctx, left)["parlor_http_sockets"] == 1 })
	client := redis.NewClient(&redis.Options{Addr: left.resp, MaxRetries: -1, ReadTimeout: time.Minute, ContextTimeoutEnabled: true})
	defer func() { _ = client.Close() }()
	subscriber := client.Subscribe(ctx, "news")
	defer func() { _ = subscriber.Close() }()
	if _, err := subscriber.Receive(ctx); err != nil {
		t.Fatal(err)
	}
	worker := make(chan error, 1)
	go func() { worker <- client.BLPop(ctx, 0, "jobs").Err() }()
	eventually(t, "the worker waits", func() bool { return strings.Contains(client.Info(ctx, "clients").Val(), "blocked_clients:1\r\n") })
	if err := client.Set(ctx, "k", "v", 0).Err(); err != nil { // and has been told by then that there is nothing yet
		t.Fatal(err)
	}

	for _, m := range others {
		if err := m.kill(); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-ended; !websocket.IsCloseError(err, 4002) {
		t.Fatalf("her socket ends with %v", err)
	}
	poll := func() error { return ann.once(t.Context(), left.http, "GET", "/v1/visitor/sync", nil, nil) }
	if p := (*problem)(nil); !errors.As(poll(), &p) || p.Status != 503 {
		t.Errorf("a long-poll is answered %v", p)
	}
	if err := <-worker; !redis.IsClusterDownError(err) {
		t.Errorf("the worker is told %v", err)
	}
	if _, err := subscriber.Receive(ctx); !errors.Is(err, io.EOF) {
		t.Errorf("the subscriber hears %v", err)
	}

	g.mustStart(t, others[0])
	eventually(t, "she is taken in again", func() bool { return poll() == nil })
	if err := client.BLPop(ctx, time.Second, "jobs").Err(); !errors.Is(err, redis.Nil) {
		t.Errorf("with a majority, the worker is told %v", err)
	}
}
