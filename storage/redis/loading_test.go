package redis_test

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/keyspace/keyspacetest"
	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// effect is what must not differ between nodes.
type effect struct {
	reply string
	cost  keyspace.Cost
	hash  storage.Hash
}

// effectOn runs a command as in the log, on o's rows as they are given, and takes it back.
func (o *ours) effectOn(rows storage.Writer, args []string) effect {
	raw, e := command.New(args...), effect{hash: o.state.Hash}
	spec := o.table.Find(raw[0])
	if spec == nil || !spec.ArityOK(len(raw)) {
		return effect{reply: "-ERR"}
	}
	o.state.Rows.Mark()
	defer o.state.Rows.Rollback()
	call := command.Call{Now: o.state.Now, Index: o.state.Index + 1, Rand: rand.New(rand.NewPCG(1, 2))}
	call.Tx = keyspace.NewWriter(rows, call.Now, call.Index, &e.hash)
	call.Answering(!spec.Is(command.Write))
	e.cost, _ = call.Afford(unlimited, func() { e.reply = show(outcome(spec.Run(&call, raw))) })
	return e
}

// unwary rows do not say that they are cold, so nothing is loaded for them.
type unwary struct{ *keyspacetest.ColdRows }

func (unwary) Cold() bool { return false }

// expanded makes arguments of a line. What follows "|" stands n times, with multiples of step in the place of "#".
func expanded(line string, n, step int) []string {
	head, each, _ := strings.Cut(line, "|")
	args := strings.Fields(head)
	for i := 1; i <= n; i++ {
		args = append(args, strings.Fields(strings.ReplaceAll(each, "#", strconv.Itoa(i*step)))...)
	}
	return args
}

func TestCommandsWaitForTheDiskOnceForManyRows(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const some, apart, inALeaf = 320, 20, 4
	const all = some * apart
	o := newOurs()
	for _, id := range expanded("| #", all, 1) {
		o.do("XADD", "stream", id, "f", "v")
	}
	for _, line := range []string{
		"MSET | k# #", "HSET hash | # v", "HSET timed | # v", "HEXPIRE timed 100 FIELDS 6400 | #", "SADD set | #", "ZADD zset | # #",
		"XGROUP CREATE stream g 0", "XREADGROUP GROUP g busy STREAMS stream >", "XGROUP CREATE stream old $",
		"SETRANGE long 1 " + strings.Repeat("v", 2<<20),
	} {
		o.do(expanded(line, all, 1)...)
	}
	o.do(expanded("SADD some | #", some, apart)...)
	o.do(expanded("SADD others | other#", 2*some, 1)...)
	o.do("SADD", "others", "20", "400", "2000", "4000")
	o.do(expanded("XCLAIM stream g gone 0 | #", some, apart)...)
	o.do(append(expanded("XCLAIM stream old gone 0 | #", some, apart), "FORCE")...)
	for _, line := range []string{
		"MGET | k#", "MSET | k# v", "MSETNX | k#x v", "DEL | k#", "EXISTS | k#", "BITOP OR to | k#", "PFCOUNT | k#x", "PFMERGE to | k#x",
		"SCAN 0 COUNT 320 TYPE string", "SORT some BY k*", "SORT some GET k*x->field GET # STORE to", "SETRANGE long 5 " + strings.Repeat("w", 2<<20),
		"HSET hash | # w", "HDEL hash | #", "HMGET hash | #", "HRANDFIELD hash 320", "HSETEX hash FXX FIELDS 320 | # w", "HTTL hash FIELDS 320 | #",
		"HSET timed | # w", "HDEL timed | #", "HEXPIRE timed 200 FIELDS 320 | #", "HGETDEL timed FIELDS 320 | #", "HTTL timed FIELDS 320 | #", "DUMP timed",
		"SADD set | #x", "SREM set | #", "SMISMEMBER set | #", "SPOP set 320", "SRANDMEMBER set -320",
		"SINTERSTORE to some set", "SDIFFSTORE to some set", "SUNIONSTORE to | k#x", "SINTER some others set",
		"ZADD zset | 1 #", "ZADD zset GT | 1 #", "ZREM zset | #", "ZMSCORE zset | #", "GEOPOS zset | #", "ZRANDMEMBER zset 320",
		"ZINTERSTORE to 2 zset some", "ZUNIONSTORE to 320 | k#x",
		"XDEL stream | #", "XACK stream g | #", "XCLAIM stream g new 0 | #", "XAUTOCLAIM stream old new 0 0 COUNT 320",
		"XREADGROUP GROUP g gone STREAMS stream 0", "XPENDING stream g - + 320 gone", "XGROUP DELCONSUMER stream g gone",
	} {
		args, cold, singly := expanded(line, some, apart), o.state.Rows.OnDisk(inALeaf), o.state.Rows.OnDisk(inALeaf)
		if got, want := o.effectOn(cold, args), o.effectOn(unwary{singly}, args); got != want || strings.HasPrefix(got.reply, "-") {
			t.Errorf("%.50s: %.80v on a cold table, %.80v on another", line, got, want)
		}
		if cold.Waits > some/10 || len(cold.Read) > len(singly.Read) || len(cold.Read) < some/2 {
			t.Errorf("%.50s: %d waits for %d leaves; one by one it is %d for %d", line, cold.Waits, len(cold.Read), singly.Waits, len(singly.Read))
		}
	}
}

// One node of a group has the rows in memory, and another does not.
func TestAColdTableChangesNoEffect(t *testing.T) {
	t.Parallel()
	total, seed := redistest.Game(t, long.Rounds(8000))
	for ; total > 0; total, seed = total-2000, seed+1 {
		h := newHostile(t, seed)
		cold := h.state.Rows.OnDisk(1)
		for i := range 2000 {
			h.play(redistest.Templates, 1)
			args := h.Command(h.Pick(redistest.Templates...))
			if i%2 == 0 {
				args = h.AtEdges(args)
			}
			if got, want := h.effectOn(cold, args), h.effectOn(&h.state.Rows, args); got != want {
				t.Fatalf("seed %d, %.40q: %.80v on a cold table, %.80v on another", seed, args, got, want)
			}
		}
	}
}
