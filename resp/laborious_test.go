package resp

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// storeWithLongKey is one in which a command on the key "long" is so much work.
func storeWithLongKey(work int64) *fakeStore {
	store := newFakeStore(domainSpecs()...)
	store.work = func(args command.Args) int64 {
		if string(args[1]) == "long" {
			return work
		}
		return 10
	}
	return store
}

func TestAPipelineOfLaboriousWritesGoesInTurns(t *testing.T) {
	t.Parallel()
	const times, each = 60, 5
	store := storeWithLongKey(fullTurn / each)
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	c.do("RPUSH", "long", "a")
	c.do("RPUSH", "short", "a")
	insert := func(c *testClient, key string) []int {
		return partsOf(t, store, c, times, "LINSERT", key, "AFTER", "a", "b")
	}

	if parts := insert(c, "long"); parts[0] != 1 || slices.Max(parts) != each {
		t.Errorf("the first ones go in parts of %v", parts)
	}
	if parts := insert(dial(t, srv.Addr()), "long"); slices.Max(parts) != each {
		t.Errorf("those of a second client go in parts of %v", parts)
	}
	if parts := partsOf(t, store, c, times, "RPUSH", "long", "b"); len(parts) != 1 {
		t.Errorf("other writes go in parts of %v", parts)
	}
	other := dial(t, srv.Addr())
	insert(other, "short")
	if parts := insert(other, "short"); !slices.Equal(parts, []int{untried, times - untried}) {
		t.Errorf("those on a short key go in parts of %v", parts)
	}
	if parts := insert(c, "long"); slices.Max(parts) != each {
		t.Errorf("beside these, those on a long key go in parts of %v", parts)
	}
	insert(other, "short")
	if parts := insert(other, "long"); parts[0] != untried || slices.Max(parts[1:]) != each {
		t.Errorf("out of the blue they go in parts of %v", parts)
	}
}

// The chat's writes have no budget, so nothing else keeps a pipeline of them from holding everybody up.
func TestTheChatsWritesGoInTurnsWhereTheyAreMuchWork(t *testing.T) {
	t.Parallel()
	const times, each = 60, 5
	store := storeWithLongKey(fullTurn / each)
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	if parts := partsOf(t, store, c, times, "VISITOR.CREATE", "long", "shop"); slices.Max(parts) != each {
		t.Errorf("they go in parts of %v", parts)
	}
	partsOf(t, store, c, times, "VISITOR.CREATE", "short", "shop")
	takeTurn(srv)
	c.want("+OK", "VISITOR.CREATE", "short", "shop")
}

// laboriousWays each count n up once, behind or with something that takes long.
func laboriousWays() map[string]string {
	search, count := frame("LREM", "long", "1", "a"), frame("INCR", "n")
	multi := func(commands string) string { return frame("MULTI") + commands + count + frame("EXEC") }
	return map[string]string{
		"a pipeline":              search + count,
		"a transaction":           multi(search),
		"a watched one":           frame("WATCH", "long") + multi(search),
		"a read in a transaction": multi(frame("LPOS", "long", "a")),
		"a write of the chat":     frame("WATCH", "long") + multi(frame("VISITOR.CREATE", "long", "shop")),
	}
}

// lastReply gives the last of the replies to some commands.
func (c *testClient) lastReply(commands string) (reply string) {
	for range strings.Count(commands, "*") {
		reply = c.read()
	}
	return reply
}

func TestLaboriousWritesWaitBeforeTheLogAndOthersPass(t *testing.T) {
	t.Parallel()
	for name, commands := range laboriousWays() {
		t.Run(name, func(t *testing.T) {
			srv := startServer(t, Config{}, storeWithLongKey(fullTurn))
			slow, killed, quick := dial(t, srv.Addr()), dial(t, srv.Addr()), dial(t, srv.Addr())
			slow.write(commands)
			slow.lastReply(commands)
			id := killed.do("CLIENT", "ID")[1:]

			turn := takeTurn(srv)
			killed.write(commands)
			awaitHeldBack(t, srv, 1)
			slow.write(commands)
			awaitHeldBack(t, srv, 2)
			quick.want(":2", "INCR", "n")
			quick.want(":1", "CLIENT", "KILL", "ID", id)
			srv.labour.leave(turn)
			if got := slow.lastReply(commands); !strings.Contains(got, ":3") {
				t.Errorf("who has waited gets %s", got)
			}
		})
	}
}

func TestWhoseTurnDoesNotComeIsToldThatNothingWasDone(t *testing.T) {
	t.Parallel()
	for name, commands := range laboriousWays() {
		t.Run(name, func(t *testing.T) {
			store := storeWithLongKey(fullTurn)
			srv := startServer(t, Config{RequestTimeout: 50 * time.Millisecond}, store)
			c := dial(t, srv.Addr())
			c.write(commands)
			c.lastReply(commands)
			takeTurn(srv)
			c.write(commands)
			if got := c.lastReply(commands); got != "-"+command.ErrBusy.Error() {
				t.Errorf("answered %s", got)
			}
			store.leaderless.Store(true)
			c.write(commands)
			if got := c.lastReply(commands); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
				t.Errorf("without a leader: %s", got)
			}
			store.leaderless.Store(false)
			c.want(`"1"`, "GET", "n")
		})
	}
}

// takeTurn is somebody whose write lasts until the test says.
func takeTurn(srv *Server) *claim {
	turn := srv.labour.await(0, fullTurn, nil)
	srv.labour.complete(turn, fullTurn)
	return turn
}
