package node

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/storage/command"
)

// mostTogether sends a command many times at once, and says how many were in one entry at most.
func mostTogether(t *testing.T, m *Node, times int, args ...string) int {
	t.Helper()
	entries := map[uint64]int{}
	for _, r := range m.Propose(t.Context(), slices.Repeat([]command.Request{{Commands: []command.Args{command.New(args...)}}}, times)) {
		must(t, r.Err)
		entries[r.Index]++
	}
	return slices.Max(slices.Collect(maps.Values(entries)))
}

func TestAnEntryHasFewCommandsThatWriteMuch(t *testing.T) {
	t.Parallel()
	const fit = 4
	large := strings.Repeat("v", entryRows/fit)
	for role, at := range map[string]func(*group) int{"leader": (*group).leader, "follower": (*group).follower} {
		t.Run(role, func(t *testing.T) {
			g := form(t, 2, nil)
			m := g.members[at(g)]
			g.do(m, "SET", "large", large)
			g.do(m, "SET", "small", "v")
			if n := mostTogether(t, m, 4*fit, "COPY", "large", "k"); n > fit {
				t.Errorf("the first copies of a large key were %d in an entry", n)
			}
			g.do(m, "LMOVE", "large", "k")
			if n := mostTogether(t, m, 4*fit, "LMOVE", "large", "k"); n > 2*fit {
				t.Errorf("commands that have written much before were %d in an entry", n)
			}
			if n := mostTogether(t, m, 1000, "COPY", "small", "k"); n <= 4*fit {
				t.Errorf("copies of a small key were no more than %d in an entry", n)
			}
		})
	}
}

// raft holds so many entries in memory, sends so many at a time and keeps so many on disk.
func TestEntriesAreAMeasureOfBytes(t *testing.T) {
	t.Parallel()
	const size, writes = 3*logEntryMost + 1000, 5
	g := form(t, 1, nil)
	m := g.members[0]
	for range writes {
		g.do(m, "SET", "k", strings.Repeat("v", size))
	}
	last := m.raft.LastIndex()
	bytes := 0
	for index := last; index > 0; index-- {
		var l raft.Log
		must(t, m.logs.GetLog(index, &l))
		if bytes += len(l.Data); bytes > int(last-index+1)*logEntryMost+size {
			t.Fatalf("the last %d entries have %d KB", last-index+1, bytes>>10)
		}
	}
}

// A pipeline that does not fit into one entry ends with a small one.
func TestASmallEntryDoesNotUndoWhatWasFoundOutAboutCopies(t *testing.T) {
	var w copyWindow
	for w.size() < 64 {
		w.landed(w.size(), 100)
	}
	if w.landed(1, 100); w.size() != 32 {
		t.Errorf("after one entry with a single copy, %d fit", w.size())
	}
	for range 4 {
		w.landed(1, 100)
	}
	if w.size() != 2 {
		t.Errorf("after five of them, %d fit", w.size())
	}
	w.more.Store(63)
	if w.landed(1, entryRows); w.size() != 1 {
		t.Errorf("after a large copy, %d fit", w.size())
	}
}

// A follower is given some entries at a time, and the leader has two under way: not of those that fill the memory.
func TestEntriesThatTakeMuchMemoryComeOneAtATime(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	m := g.members[0]
	g.do(m, "SET", "large", strings.Repeat("v", 8<<20))
	heavy := command.Request{Commands: slices.Repeat([]command.Args{command.New("COPY", "large", "k")}, applyAhead)}
	last := uint64(0)
	for _, r := range m.Propose(t.Context(), slices.Repeat([]command.Request{heavy}, 4)) {
		must(t, r.Err)
		if last > 0 && r.Index-last < applyAhead {
			t.Errorf("entries %d and %d have each copied %d MB", last, r.Index, 8*applyAhead)
		}
		last = r.Index
	}
}

// What a removal takes is known only when it is done, and a small member has no memory for two that take all they may.
func TestASmallGroupHasOneEntryUnderWay(t *testing.T) {
	t.Parallel()
	for memory, want := range map[uint64]int64{1 << 30: 1, 4 << 30: 2} {
		g, diskOf := formWithDisks(t, func(o *Options) { o.memory = memory })
		leader := g.members[g.leader()]
		g.do(leader, "SET", "k", "v")
		// writeThree gives the entries of writes of which two come while the first waits for the disk.
		writeThree := func() (entries [3]uint64) {
			g.converge()
			g.wait("the entries before to land", func() bool { return leader.batcher.underWay.Load() == 0 })
			release := diskOf(leader).hold(t)
			var writers sync.WaitGroup
			for i := range entries {
				before := leader.pending.issued()
				writers.Go(func() {
					entries[i] = leader.Propose(t.Context(), []command.Request{{Commands: []command.Args{command.New("DEL", "k")}}})[0].Index
				})
				g.wait("the write to be taken in", func() bool {
					return leader.pending.issued() > before && leader.batcher.underWay.Load() >= min(int64(i+1), want)
				})
			}
			release()
			writers.Wait()
			return entries
		}
		if want == 2 { // now and then the group's own writes have the second place
			g.wait("a write to go beside the first", func() bool { e := writeThree(); return e[1] != e[2] })
		} else if entries := writeThree(); entries[1] != entries[2] {
			t.Errorf("with %d GB, writes that came while the first waited for the disk are in entries %d", memory>>30, entries)
		}
	}
}
