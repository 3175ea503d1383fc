package resp

import (
	"strings"
	"testing"
	"time"
)

// Workers wait at a node that then finds itself cut off. They are told, those too who ask
// again and again for a moment; but not who has said that this node's own state will do.
func TestWorkersAtAStaleNode(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	srv := startServer(t, Config{RequestTimeout: time.Hour}, store)
	p, content := dial(t, srv.Addr()), dial(t, srv.Addr())
	p.want("+OK", "XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
	content.want("+OK", "READONLY")
	content.write(frame("XREAD", "BLOCK", "0", "STREAMS", "s", "$"))
	waits := []string{
		"BLPOP q 0", "BLPOP q 0", "BLMOVE q done LEFT RIGHT 1000", "BZPOPMIN z 0", "XREAD BLOCK 0 STREAMS s $",
		"XREADGROUP GROUP g a BLOCK 0 STREAMS s >", "XREADGROUP GROUP g b BLOCK 0 STREAMS s >",
	}
	var workers []*testClient
	for _, wait := range waits {
		w := dial(t, srv.Addr())
		w.write(frame(strings.Fields(wait)...))
		workers = append(workers, w)
	}
	waitBlocked(t, srv, int64(len(waits))+1)

	store.leaderless.Store(true)
	store.stale.Store(true)
	for i, w := range workers {
		if got := w.read(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
			t.Errorf("%s: %s", waits[i], got)
		}
	}
	if got := workers[0].do("BLPOP", "q", "0.01"); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
		t.Errorf("who waits for a moment is told %s", got)
	}

	store.leaderless.Store(false)
	store.stale.Store(false)
	workers[0].want("nil-array", "BLPOP", "q", "0.01")
	p.want(`"1-1"`, "XADD", "s", "1-1", "f", "v")
	if got := content.read(); !strings.Contains(got, "1-1") {
		t.Errorf("who reads this node's own state got %s", got)
	}
	noQueues(t, srv)
}

// A node that is far behind gets messages, but tells of keys too late. One that is cut off gets
// neither, and keeps no subscriber for long: he may come again to the same one.
func TestSubscribersAtAStaleNode(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	srv := startServer(t, Config{RequestTimeout: housePeriod}, store)
	p := dial(t, srv.Addr())
	p.want("+OK", "CONFIG", "SET", "notify-keyspace-events", "KEA")
	listen := func(channel string) *testClient {
		c := dial(t, srv.Addr())
		c.do("SUBSCRIBE", channel)
		return c
	}
	news, keys := listen("news"), listen("__keyevent@0__:expired")

	store.stale.Store(true)
	keys.wantClosed()
	news.want(`["pong" ""]`, "PING")

	store.leaderless.Store(true)
	news.wantClosed()
	listen("news").wantClosed()
	p.want("+PONG", "PING")
}
