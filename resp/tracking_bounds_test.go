package resp

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// A client that misses too much is told to forget everything, and what is kept
// of keys is bounded.
func TestTrackingIsBounded(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	c, w := dial(t, srv.Addr()), dial(t, srv.Addr())
	c.do("HELLO", "3")
	c.want("+OK", "CLIENT", "TRACKING", "ON")
	c.want("+OK", "CONFIG", "SET", "tracking-table-max-keys", "2")
	c.write(frame("MGET", "a", "b", "c"))
	if got := c.read(); got != "[null null null]" {
		t.Fatalf("MGET answered %s", got)
	}
	evicted := c.read()
	if !strings.HasPrefix(evicted, `>["invalidate" ["`) {
		t.Errorf("of three keys where two are kept one is evicted: %s", evicted)
	}
	if info := w.do("INFO", "stats"); !strings.Contains(info, `tracking_total_keys:2\r\n`) {
		t.Error("two keys are not two keys in INFO")
	}
	w.want("+OK", "CONFIG", "SET", "tracking-table-max-keys", "1")
	if got := c.read(); !strings.HasPrefix(got, `>["invalidate" ["`) || got == evicted {
		t.Errorf("the second eviction is %s", got)
	}
	x := srv.clients()[0].tracker.Load()
	srv.tracking.hold(x)
	for i := range heldKeys + 1 {
		srv.tracking.tell(x, invalidationOf(strconv.Itoa(i), 0))
	}
	srv.tracking.letGo(x)
	if got := c.read(); got != `>["invalidate" null]` {
		t.Errorf("after too many keys the client is told %s", got)
	}
	srv.tracking.hold(x)
	srv.tracking.tell(x, invalidationOf(strings.Repeat("k", heldKeys*heldKeyBytes), 0))
	srv.tracking.letGo(x)
	if got := c.read(); got != `>["invalidate" null]` {
		t.Errorf("after keys that are too long the client is told %.40s", got)
	}
	c.conn.Close()
	waitFor(t, "the table to be empty", func() bool {
		clients, keys, items, _ := srv.tracking.figures()
		return clients+keys+items == 0
	})
}

// A crowd that follows all keys is held up while many change. What is kept for them is bounded together, and
// who has missed little is told just that.
func TestWhatWaitsForACrowdOfCachesIsBounded(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	var crowd []*testClient
	for range 11 {
		c := dial(t, srv.Addr())
		c.do("HELLO", "3")
		c.want("+OK", "CLIENT", "TRACKING", "ON", "BCAST")
		crowd = append(crowd, c)
	}
	awaitRest(t, srv)
	var trackers []*tracker
	for _, s := range srv.clients() {
		trackers = append(trackers, s.tracker.Load())
		srv.tracking.hold(s.tracker.Load())
	}
	msg, most := invalidationOf("k", 0), 0
	srv.tracking.mu.Lock()
	for range heldKeys {
		kept := 0
		for _, x := range trackers[1:] {
			srv.tracking.tell(x, msg)
			kept += len(x.waiting)
		}
		most = max(most, kept)
	}
	srv.tracking.tell(trackers[0], msg)
	srv.tracking.mu.Unlock()
	if most > 2*allHeldKeys {
		t.Errorf("%d messages were kept", most)
	}
	for _, x := range trackers {
		srv.tracking.letGo(x)
	}
	if got := crowd[0].read(); got != `>["invalidate" ["k"]]` {
		t.Errorf("who has missed one key is told %s", got)
	}
	if got := crowd[1].read(); got != `>["invalidate" null]` {
		t.Errorf("one of the crowd is told %s", got)
	}
	crowd[1].want("+PONG", "PING") // and nothing more
	srv.tracking.mu.Lock()
	defer srv.tracking.mu.Unlock()
	if srv.tracking.waits != 0 {
		t.Errorf("all are told, and %d keys are counted as waiting", srv.tracking.waits)
	}
}

// A node with little memory remembers fewer keys, and tells which it has given up.
func TestTheTrackingTableFitsTheNode(t *testing.T) {
	t.Parallel()
	const memory, long = 4 << 20, 8000
	srv := startServer(t, Config{ClientMemory: memory}, newFakeStore())
	c := dial(t, srv.Addr())
	c.do("HELLO", "3")
	c.want("+OK", "CLIENT", "TRACKING", "ON")
	fit := memory / trackedShare / (long + trackedKeyBytes + trackedItemBytes)
	for i := range fit + 1 {
		c.want("null", "GET", fmt.Sprintf("%0*d", long, i))
	}
	if _, keys, _, _ := srv.tracking.figures(); keys != fit {
		t.Fatalf("%d keys are remembered, and %d fit", keys, fit)
	}
	if got := c.read(); !strings.HasPrefix(got, `>["invalidate" ["0`) {
		t.Errorf("of the key that was given up the client is told %.40s", got)
	}
}

// Who takes its time over a large reply is told of changes behind it, however much
// more waits for it than may for a subscriber.
func TestInvalidationBehindALargeReply(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{PubsubLimit: 1 << 20}, newFakeStore())
	reader, writer := dialNarrow(t, srv.Addr()), dial(t, srv.Addr())
	writer.want("+OK", "MSET", "large", strings.Repeat("x", moreThanSocketsHold), "small", "1")
	reader.do("HELLO", "3")
	reader.want("+OK", "CLIENT", "TRACKING", "ON")
	reader.want(`"1"`, "GET", "small")
	reader.write(frame("MGET", "large", "large"))
	c := srv.clients()[0]
	waitFor(t, "the reply to wait", func() bool { return c.guard.out.waiting() > 2<<20 && !c.serving.Load() })
	writer.want("+OK", "SET", "small", "2")
	if got := reader.read(); len(got) != len(`["" ""]`)+2*moreThanSocketsHold {
		t.Errorf("the reply has %d bytes: %.40q", len(got), got)
	}
	if got := reader.read(); got != `>["invalidate" ["small"]]` {
		t.Errorf("behind it comes %.40q", got)
	}
}
