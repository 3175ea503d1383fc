package node

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

func TestWhenFollowersHearOfCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int64
		news := commitNews{tell: func() { told.Add(1) }}
		commit := func(times, requests int) {
			for range times {
				news.committed(requests)
				time.Sleep(newsDelay / 5)
			}
		}
		want := func(when string, times int64) {
			t.Helper()
			if got := told.Swap(0); got != times {
				t.Errorf("%s: told %d times, want %d", when, got, times)
			}
		}
		commit(100, crowd-1)
		want("a few write", 100)
		commit(100, crowd)
		want("a crowd writes at the leader", 0)
		time.Sleep(newsDelay)
		want("it has stopped", 1)
		news.want()
		commit(100, crowd)
		want("it goes on after a follower has read", unwantedAfter)
	})
}

// Neither raft nor a later entry says it here, and nobody asks.
func TestFollowersHearOfTheLastWritesOfACrowd(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { o.Timing.Commit = time.Hour })
	leader := g.members[g.leader()]
	const entries = 2 * unwantedAfter
	for range entries {
		writes := slices.Repeat([]command.Request{{Commands: []command.Args{command.New("INCR", "n")}}}, crowd)
		for _, r := range leader.Propose(t.Context(), writes) {
			must(t, r.Err)
		}
	}
	for _, m := range g.members {
		g.wait("the last write at every member", func() bool { return get(t, m, "n") == fmt.Sprint(entries*crowd) })
	}
}
