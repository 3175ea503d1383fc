//go:build linux

package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// writers are clients of a server with one loop.
type writers struct {
	t       *testing.T
	server  *Server
	store   *heldStore
	usher   *testClient
	clients []*testClient
}

func newWriters(t *testing.T, n int, longestStep time.Duration, store *heldStore) *writers {
	store.entered, store.leave = make(chan struct{}), make(chan struct{})
	store.fakeStore.disk = func(command.Args) {
		store.disk.RLock()
		defer store.disk.RUnlock()
	}
	srv, err := New(Config{Addr: "127.0.0.1:0", RequestTimeout: time.Hour}, store, nil)
	if err != nil {
		t.Fatal(err)
	}
	srv.lanes, srv.longestStep = srv.newLanes(1), longestStep
	var serving sync.WaitGroup
	serving.Go(func() { _ = srv.Serve() })
	t.Cleanup(func() {
		_ = srv.Close(t.Context())
		serving.Wait()
	})
	var clients []*testClient
	for range n + 1 {
		c := dial(t, srv.Addr())
		c.want("+PONG", "PING")
		clients = append(clients, c)
	}
	return &writers{t, srv, store, clients[n], clients[:n]}
}

// atOnce has each of the first clients send something while the loop does not look.
func (c *writers) atOnce(sends ...string) {
	awaitRest(c.t, c.server)
	c.usher.write(frame("LPUSH", "ushers", "one"))
	<-c.store.entered
	for i, s := range sends {
		c.clients[i].write(s)
	}
	c.store.leave <- struct{}{}
}

// steady writes until the loop goes in step.
func (c *writers) steady() {
	for range steadyAfter {
		awaitRest(c.t, c.server)
		c.clients[0].do("INCR", "steps")
	}
}

func (c *writers) want(client int, replies ...string) {
	c.t.Helper()
	for _, want := range replies {
		if got := c.clients[client].read(); !strings.HasPrefix(got, want) {
			c.t.Errorf("client %d is answered %s, want %s", client, got, want)
		}
	}
}

// Writes that come at once go to the store at once, and everybody gets his own replies:
// also where the store does not take them so.
func TestWritesOfManyGoTogether(t *testing.T) {
	const n = answeredTogether + 6
	for _, refuse := range []bool{false, true} {
		c := newWriters(t, n, time.Hour, &heldStore{fakeStore: newFakeStore(), refuse: refuse})
		var sends []string
		for i := range n {
			c.clients[i].want("+OK", "SELECT", fmt.Sprint(i%16))
			key := fmt.Sprint("key", i/16)
			sends = append(sends, strings.Repeat(frame("INCRBY", key, fmt.Sprint(i)), 1+i%2)+frame("SET")+frame("GET", key))
		}
		c.steady()
		c.atOnce(sends...)
		for i := range n {
			c.want(i, fmt.Sprint(":", i))
			if i%2 == 1 {
				c.want(i, fmt.Sprint(":", 2*i))
			}
			c.want(i, "-ERR wrong number", fmt.Sprintf(`"%d"`, i*(1+i%2)))
		}
		if got := c.store.submitted(); len(got) > n/10 {
			t.Errorf("the writes of %d clients were submitted by %v", n, got)
		}
		waitFor(t, "none to count as a crowd", func() bool { return c.server.crowd.weight.Load() == 0 })
	}
}

// Nobody's short write is refused, or waits, for the long one of another.
func TestLongWritesGoByThemselves(t *testing.T) {
	c := newWriters(t, 3, time.Hour, &heldStore{fakeStore: newFakeStore()})
	c.atOnce(frame("SET", "a", "v"), frame("SET", "b", strings.Repeat("v", bulkyWrites)), frame("SET", "c", "v"))
	for i := range 3 {
		c.want(i, "+OK")
	}
	if got := c.store.submitted(); !slices.Equal(got, []int{1, 1, 1}) {
		t.Errorf("submitted by %v", got)
	}
}

// A convoy is answered as a whole, so who went with a pipeline would have passed it in vain.
func TestShortWritesDoNotGoWithBulk(t *testing.T) {
	c := newWriters(t, 2, time.Hour, &heldStore{fakeStore: newFakeStore()})
	set := frame("SET", "k", "v")
	c.atOnce(strings.Repeat(set, bulkCommands), set)
	c.want(0, "+OK")
	c.want(1, "+OK")
	if got := c.store.submitted(); len(got) != 2 {
		t.Errorf("submitted by %v", got)
	}
}

// While two writes wait for a disk that hangs, a third client is served.
func TestNobodyWaitsLongForTheWritesOfOthers(t *testing.T) {
	for name, tc := range map[string]struct {
		longestStep time.Duration
		follower    bool
		before      []string
	}{
		"in step":                 {longestStep: longestStep},
		"in a group":              {longestStep: time.Hour, follower: true},
		"where somebody has read": {longestStep: time.Hour, before: []string{"GET", "steps"}},
		"after a transaction":     {longestStep: time.Hour, before: []string{"UNWATCH"}},
	} {
		t.Run(name, func(t *testing.T) {
			store := &heldStore{fakeStore: newFakeStore()}
			store.follower = tc.follower
			c := newWriters(t, 3, tc.longestStep, store)
			for round := range 3 { // a wait that was broken off is not taken for the next
				c.steady()
				if tc.before != nil {
					c.clients[2].do(tc.before...)
				}
				store.disk.Lock()
				c.atOnce(frame("INCR", "a"), frame("INCR", "b"))
				waitFor(t, "both writes", func() bool { return slices.Equal(store.submitted(), []int{2}) })
				c.clients[2].want("+PONG", "PING")
				store.disk.Unlock()
				c.want(0, fmt.Sprint(":", round+1))
				c.want(1, fmt.Sprint(":", round+1))
			}
		})
	}
}

// What comes one by one while the disk writes is read when it is done, all together.
func TestALoopGoesInStepWithTheLog(t *testing.T) {
	const n = 10
	store := &heldStore{fakeStore: newFakeStore()}
	c := newWriters(t, n, time.Hour, store)
	c.steady()
	store.disk.Lock()
	c.atOnce(frame("SET", "a", "v"), frame("SET", "b", "v"))
	waitFor(t, "both writes", func() bool { return slices.Equal(store.submitted(), []int{2}) })
	for _, late := range c.clients[2:] {
		late.write(frame("SET", "c", "v"))
		time.Sleep(time.Millisecond) // in which a loop that looks would take it
	}
	store.disk.Unlock()
	for i := range n {
		c.want(i, "+OK")
	}
	if got := store.submitted(); !slices.Equal(got, []int{2, n - 2}) {
		t.Errorf("submitted by %v", got)
	}
}

// A server that has no more time ends although writes of several wait for a leader.
func TestAConvoyIsGivenUpAtTheEnd(t *testing.T) {
	store := &heldStore{fakeStore: newFakeStore()}
	c := newWriters(t, 2, time.Hour, store)
	store.leaderless.Store(true)
	c.atOnce(frame("SET", "a", "v"), frame("SET", "b", "v"))
	waitFor(t, "both writes", func() bool { return slices.Equal(store.submitted(), []int{2}) })
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.server.Close(over); err != nil {
		t.Error(err)
	}
}
