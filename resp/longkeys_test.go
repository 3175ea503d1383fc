package resp

import (
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
)

func TestAPipelineOfRenewalsGoesInTurnsWhileItsKeyIsLong(t *testing.T) {
	t.Parallel()
	const times, each = 60, 5
	var shrunk atomic.Bool
	store := newFakeStore()
	store.work = func(args command.Args) int64 {
		if string(args[1]) == "long" && !shrunk.Load() {
			return fullTurn / each
		}
		return slightHandling
	}
	srv := startServer(t, Config{}, store)
	c := dial(t, srv.Addr())
	c.do("MSET", "long", "a", "short", "a")
	renew := func(c *testClient, key string) []int { return partsOf(t, store, c, times, "EXPIRE", key, "1000") }

	c.want(":1", "EXPIRE", "long", "1000")
	if parts := renew(dial(t, srv.Addr()), "long"); slices.Max(parts) != each {
		t.Errorf("those of a second client go in parts of %v", parts)
	}
	if parts := renew(c, "short"); len(parts) != 1 {
		t.Errorf("those of a short key go in parts of %v", parts)
	}
	if parts := renew(c, "long"); slices.Max(parts) != each {
		t.Errorf("after these, those of the long key go in parts of %v", parts)
	}
	shrunk.Store(true)
	renew(c, "long")
	if parts := renew(c, "long"); len(parts) != 1 {
		t.Errorf("when it has become short they go in parts of %v", parts)
	}
}

func TestWhoHandlesALongKeyWaitsBeforeTheLogAndOthersPass(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"EXPIRE % 1000", "PEXPIRE % 1000000", "EXPIREAT % 99999999999", "PEXPIREAT % 99999999999000", "PERSIST %", "GETEX % EX 1000",
		"RENAME % other", "RENAMENX % other", "MOVE % 1",
		"DEL %; HSET % f v; HEXPIRE % 1000 FIELDS 1 f", "DEL %; XGROUP CREATE % g 0 MKSTREAM; XAUTOCLAIM % g c 0 0 JUSTID",
		"MULTI; EXPIRE % 1000; EXEC", "WATCH %; MULTI; EXPIRE % 1000; EXEC",
	} {
		t.Run(line, func(t *testing.T) {
			of := func(key string) string {
				commands := frame("SET", key, "a")
				for one := range strings.SplitSeq(strings.ReplaceAll(line, "%", key), ";") {
					commands += frame(strings.Fields(one)...)
				}
				return commands
			}
			srv := startServer(t, Config{}, storeWithLongKey(fullTurn))
			slow, quick := dial(t, srv.Addr()), dial(t, srv.Addr())
			slow.write(of("long"))
			slow.lastReply(of("long"))

			turn := takeTurn(srv)
			slow.write(of("long"))
			awaitHeldBack(t, srv, 1)
			passes := func(c *testClient, key string) {
				if got := c.lastReply(of(key)); got[0] == '-' {
					t.Errorf("that of the %s key gets %s", key, got)
				}
			}
			quick.write(of("short"))
			passes(quick, "short")
			srv.labour.leave(turn)
			passes(slow, "long")
		})
	}
}

func TestAKeyIsNotTakenForLongBecauseOfOtherWorkInItsTransaction(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, storeWithLongKey(fullTurn))
	c := dial(t, srv.Addr())
	both := frame("MULTI") + frame("LREM", "long", "1", "a") + frame("EXPIRE", "short", "1000") + frame("EXEC")
	c.write(both)
	c.lastReply(both)
	takeTurn(srv)
	c.want(":0", "EXPIRE", "short", "1000")
}

func TestShortKeysAreNotTakenForALongOneNorTakeItsPlace(t *testing.T) {
	t.Parallel()
	keys := newLongKeys()
	renewal := func(key string, work int64) *item {
		return &item{entry: &entry{handles: true}, args: command.New("EXPIRE", key, "1"), work: work}
	}
	keys.learn(renewal("long", 100*fullTurn))
	for i := range 20 * rememberedKeys {
		short := renewal(strconv.Itoa(i), 10)
		if _, work := keys.forecast(short); work != 0 {
			t.Fatalf("key %d is expected to be %d", i, work)
		}
		keys.learn(short)
	}
	if _, work := keys.forecast(renewal("long", 0)); work != fullTurn {
		t.Errorf("the long key is expected to be %d", work)
	}
}
