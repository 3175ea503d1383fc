package main

import (
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// fillFeeds gives each of so many users a key of each type with 100 elements.
func (g *localGroup) fillFeeds(t *testing.T, users int) {
	c, text := dialRaw(t, g.members[0].resp), strings.Repeat("t", 60)
	defer c.close()
	for _, line := range []string{"RPUSH list | #@", "ZADD zset | # #@", "SADD set | #@", "HSET hash | # @", "XADD stream # f @ ; XGROUP CREATE stream g 50"} {
		c.doEach(t, strings.ReplaceAll(line, "@", text), 100, func(i int) string { return strconv.Itoa(i + 1) })
	}
	for _, key := range []string{"list", "zset", "set", "hash", "stream"} {
		c.doEach(t, "COPY "+key+" "+key+"#", users, strconv.Itoa)
	}
}

// An application has feeds and queues for each of its users, and nobody has looked at them for long. No
// argument names the rows that its commands need, and still they do not wait for the disk one after the other.
func TestFeedsOnTheDiskOnly(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const users, apart = 60, 3
	user := func(i int) string { return strconv.Itoa(i * apart) }
	g := startGroup(t, 1, nil)
	m := g.members[0]
	if isTmpfs(t, m.dataDir) {
		t.Skip("the temporary folder is in memory")
	}
	g.fillFeeds(t, users*apart)
	g.restartCold(t, m)
	for _, line := range []string{
		"LPUSH list# new , LTRIM list# 0 99", "SPOP set#", "MULTI ; XADD stream# MAXLEN 100 * f v ; EXEC",
		"ZRANGE zset# 0 4", "MULTI ; HSCAN hash# 0 COUNT 5 ; EXEC",
	} {
		if waits, _ := m.diskWaits(t, line, users, user); waits == 0 || waits > users/2 {
			t.Errorf("%s: the disk was waited for %d times for %d users", line, waits, users)
		}
	}
	// Nor does each read between writes cost a round through the log.
	g.restartCold(t, m)
	for _, line := range []string{"RPUSH list# new , LRANGE list# 0 4", "MULTI , ZINCRBY zset# 1 m , ZSCORE zset# m , EXEC"} {
		before := gauges(t.Context(), m)["parlor_applied_index"]
		m.diskWaits(t, line, users, user)
		if entries := gauges(t.Context(), m)["parlor_applied_index"] - before; entries > users/4 {
			t.Errorf("%s: %v entries of the log for %d users", line, entries, users)
		}
	}
}

// TestColdFeedFigures tells how long such a pipeline takes for 1000 users. See make cold.
func TestColdFeedFigures(t *testing.T) {
	if os.Getenv("PARLOR_COLD") == "" {
		t.Skip("takes minutes, and the right to take pages from another process: make cold")
	}
	const users, apart = 1000, 5
	g := startGroup(t, 1, nil)
	m := g.members[0]
	g.fillFeeds(t, users*apart)
	for _, line := range []string{"RPUSH backlog @#", "XADD events * f @# ; XGROUP CREATE events g 0"} {
		m.diskWaits(t, strings.ReplaceAll(line, "@", strings.Repeat("j", 2000)), 5*users, strconv.Itoa)
	}
	for _, line := range []string{
		"LPUSH list# new , LTRIM list# 0 99", "XADD stream# MAXLEN 100 * f v", "XREADGROUP GROUP g c COUNT 1 STREAMS stream# >", "XACK stream# g 51",
		"LMOVE list# taken LEFT RIGHT", "ZPOPMIN zset#", "ZREMRANGEBYSCORE zset# 0 5 , ZADD zset# 101 new , ZCARD zset#", "SPOP set#",
		"LRANGE list# 0 19", "XREVRANGE stream# + - COUNT 20", "HGETALL hash#", "HSET hash# 7 new , HGET hash# 8",
		"LMOVE backlog taken# LEFT RIGHT", "XREADGROUP GROUP g c# COUNT 1 STREAMS events >",
	} {
		g.restartCold(t, m)
		m.diskWaits(t, "INCR started", 1, strconv.Itoa)
		m.pageOut(t)
		order := rand.Perm(users)
		waits, took := m.diskWaits(t, line, users, func(i int) string { return strconv.Itoa(order[i] * apart) })
		if t.Logf("%-62s %5d ms, %5d waits", line, took.Milliseconds(), waits); waits == 0 || waits > users/3 {
			t.Fail()
		}
	}
}
