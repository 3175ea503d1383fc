package api_test

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/api"
	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

const volumeBurst = 200 << 10

// withVolume is a node behind a proxy whose only limit is that of what visitors store.
func withVolume(c *api.Config) {
	c.Limits = &api.Limits{Volume: api.Rate{PerSecond: 1 << 10, Burst: volumeBurst}}
	c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
}

// untilRefused changes a short variable until that is answered 429, and says how often it was not.
func (a *actor) untilRefused() int {
	a.w.t.Helper()
	for n := range 100 {
		if got := a.do("PUT", "/v1/visitor/variables", object{"n": n}); got.status != http.StatusOK {
			got.fails(429, "too_many_requests")
			return n
		}
	}
	return 100
}

// escaped is a variable that has 6 KB in JSON.
var escaped = strings.Repeat("\x01", core.MaxVarValue)

// A visitor fills his variables and then changes a short one, which has all of them told each time.
func TestAVisitorCannotFillTheDiskWithShortCalls(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, withVolume)
	w.online("bob")
	from := func(address string) *actor {
		visitor, _ := w.stranger().with("X-Forwarded-For", address).visit("https://shop.example/")
		return visitor
	}
	mallory, neighbour, elsewhere := from("127.0.0.1"), from("127.0.0.1"), from("203.0.113.2") // a test's sockets come from the first
	mallory.request("Mallory")
	mallory.do("PUT", "/v1/visitor/variables", object{"a": escaped, "b": escaped, "c": escaped}).ok()
	if n := mallory.untilRefused(); n < 10 || n > 14 {
		t.Fatalf("he was shown %d times with his 18 KB", n)
	}
	mallory.do("POST", "/v1/visitor/page", object{"site": "shop", "url": "https://shop.example/", "screen": "1x1"}).fails(429, "too_many_requests")

	// What is ordinary goes on, for him too; what is long, at other addresses.
	long := object{"client_id": "long", "text": "a" + strings.Repeat(`"`, 16_000)}
	mallory.do("POST", "/v1/visitor/messages", object{"client_id": "short", "text": "Hello"}).ok()
	mallory.do("POST", "/v1/visitor/messages", long).fails(429, "too_many_requests")
	socket := mallory.dial("/v1/visitor/socket", "")
	socket.send(object{"op": "send", "client_id": "long", "text": long["text"]})
	for got := (frames{}); got.Nack == nil || got.Nack.Code != "too_many_requests"; got = socket.next() {
		if got.Ack != nil {
			t.Fatal("his long message was taken on a socket")
		}
	}
	if n := neighbour.untilRefused(); n != 100 {
		t.Errorf("an ordinary visitor at his address was refused after %d changes", n)
	}
	elsewhere.request("Else")
	elsewhere.do("POST", "/v1/visitor/messages", long).ok()

	w.clock.advance(time.Minute)
	mallory.do("POST", "/v1/visitor/messages", long).ok()
}

// That he is back is told with all of him as well.
func TestAVisitorCannotFillTheDiskByComingBack(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, withVolume)
	w.online("bob")
	mallory, _ := w.stranger().visit("https://shop.example/")
	_, chat, _ := mallory.request("Mallory")
	w.run(core.ChatAccept{Chat: chat.ID, Agent: "bob"}.Args())
	mallory.do("PUT", "/v1/visitor/variables", object{"a": escaped, "b": escaped, "c": escaped}).ok()
	mallory.untilRefused()
	w.group.advance(core.VisitorLease + 1)
	w.run(core.SystemTick{Limit: 100}.Args())

	mallory.do("GET", "/v1/visitor/sync", nil).fails(429, "too_many_requests")
	mallory.do("POST", "/v1/visitor/messages", object{"client_id": "short", "text": "Hello"}).fails(429, "too_many_requests")
	if _, answer, err := mallory.dialRaw("/v1/visitor/socket", ""); err == nil || answer.StatusCode != http.StatusTooManyRequests {
		t.Errorf("his socket got %v, %v", answer, err)
	}
	w.clock.advance(time.Minute)
	mallory.do("GET", "/v1/visitor/sync", nil).ok()
}

// crowdedNode holds writes back until so many calls have caught up with the group.
type crowdedNode struct {
	api.Node
	missing atomic.Int64
	come    chan struct{}
}

func (n *crowdedNode) ReadIndex(ctx context.Context) error {
	if n.missing.Add(-1) == 0 {
		close(n.come)
	}
	return n.Node.ReadIndex(ctx)
}

func (n *crowdedNode) Propose(ctx context.Context, reqs []command.Request) []command.Result {
	if n.missing.Load() > 0 {
		<-n.come
	}
	return n.Node.Propose(ctx, reqs)
}

// Each of these calls would be ordinary by what the visitor was before all of them, and together they would store 2 MB.
func TestAVisitorCannotFillTheDiskWithCallsAtOnce(t *testing.T) {
	t.Parallel()
	node := &crowdedNode{come: make(chan struct{})}
	w := newWorld(t, 1, withVolume, func(c *api.Config) { node.Node, c.Node = c.Node, node })
	mallory, page := w.stranger().visit("https://shop.example/")
	var calls sync.WaitGroup
	node.missing.Store(40)
	for i := range 40 {
		calls.Go(func() { mallory.do("PUT", "/v1/visitor/variables", object{fmt.Sprint("v", i): escaped[:500]}) })
	}
	calls.Wait()
	events, stored := 0, 0
	err := w.nodes[0].View(func(tx *keyspace.Tx) error {
		return core.EachEvent(tx, "shop", page.Seq, func(e core.Event) bool {
			events, stored = events+1, stored+len(e.Data)
			return true
		})
	})
	if err != nil || events < 10 || stored > volumeBurst+events*4<<10 {
		t.Errorf("he has stored %d KB in %d events (%v)", stored>>10, events, err)
	}
}
