package node

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
)

// measuring is the files of a log that note whether an append had more entries than go ahead of raft.
type measuring struct {
	logFiles
	longer *atomic.Bool
}

func (m measuring) StoreLogs(logs []*raft.Log) error {
	if len(logs) > transport.AheadLimit {
		m.longer.Store(true)
	}
	return m.LogStore.StoreLogs(logs)
}

// What it pays for each request, a round trip and a sync, would keep it behind for good otherwise.
func TestAMemberCatchesUpInLongerAppendsThanRaftMakes(t *testing.T) {
	t.Parallel()
	var longer atomic.Bool
	g := form(t, 3, func(o *Options) {
		o.Limits.appendMost = 2
		o.store = func(files raft.LogStore) raft.LogStore { return measuring{logFiles{files}, &longer} }
	})
	f := g.follower()
	dir, other := g.members[f].opt.Dir, g.others(g.members[f])[0]
	g.kill(f)
	g.fill(other, 200)
	longer.Store(false)
	g.restart(f, dir)
	g.converge()
	if !longer.Load() {
		t.Error("it has stored a few entries at a time")
	}
}

func TestALongerRequestHasItsBounds(t *testing.T) {
	for name, c := range map[string]struct {
		bytes int           // of an entry
		every time.Duration // one is written
		kept  uint64        // entries of the log
		hole  uint64
		sent  uint64 // by raft
		want  int    // more
	}{
		"the end of the log":     {kept: 10_000, sent: 4, want: 996},
		"raft has sent all":      {kept: 10_000, sent: 3},
		"bytes":                  {bytes: longBytes/10 - entryOverhead + 1, kept: 10_000, sent: 4, want: 6},
		"time":                   {every: longTime / 10, kept: 10_000, sent: 4, want: 7},
		"a clock that runs back": {every: -longTime / 10, kept: 10_000, sent: 4, want: 7},
		"half of what is kept":   {kept: 100, sent: 4, want: 46},
		"a restore":              {kept: 10_000, hole: 7, sent: 4, want: 2},
	} {
		store, data := raft.NewInmemStore(), make([]byte, c.bytes)
		var all []*raft.Log
		for i := uint64(1); i <= 1000; i++ {
			if i != c.hole {
				all = append(all, &raft.Log{Index: i, Data: data, AppendedAt: time.Unix(1e9, 0).Add(time.Duration(i) * c.every)})
			}
		}
		must(t, store.StoreLogs(all))
		var err error
		n := &Node{opt: Options{Limits: Limits{LogEntries: c.kept, appendMost: 4}}}
		n.logs, err = raft.NewLogCache(1, store)
		must(t, err)
		if got := len(n.following(all[:c.sent])); got != c.want {
			t.Errorf("%s: %d entries more, want %d", name, got, c.want)
		}
	}
}
