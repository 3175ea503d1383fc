package node

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
)

// Somebody makes room in a stopped member's folder, or puts files of last night back.
// What it has acknowledged may be on no other member that is left, so it must not
// go on as one that merely lags.
func TestAMemberWhoseFilesAreGoneOrOlderDoesNotStart(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) {
		shortLog(o)
		o.Limits.SegmentBytes = 64 << 10
	})
	f := g.follower()
	dir := g.members[f].opt.Dir
	g.do(g.members[f], "SET", "x", "old")
	must(t, g.members[f].Close(t.Context()))
	night := copyOf(t, dir)
	g.restart(f, dir)
	for range 40 {
		g.do(g.members[f], "SET", "large", strings.Repeat("x", 16<<10))
	}
	g.converge()
	g.members[f].checkpoint()
	g.do(g.members[f], "SET", "x", "acknowledged")
	g.members[f].rememberPeers()
	g.kill(f)

	files := func(dir string) []string {
		files, err := filepath.Glob(filepath.Join(dir, folder.Log, "*.wal"))
		must(t, err)
		return files
	}
	putBack := func(dir, name string) {
		must(t, os.RemoveAll(filepath.Join(dir, name)))
		must(t, folder.Copy(t.Context(), filepath.Join(night, name), filepath.Join(dir, name)))
	}
	const anew, away, reseed = "parlor cluster remove", " away; `parlor recover`", "parlor cluster reseed"
	for name, c := range map[string]struct {
		damage func(dir string)
		says   string
	}{
		"the last file of the log is gone": {func(dir string) { must(t, os.Remove(slices.Max(files(dir)))) }, anew},
		"an old file of the log is gone":   {func(dir string) { must(t, os.Remove(slices.Min(files(dir)))) }, anew},
		"the log is an older one":          {func(dir string) { putBack(dir, folder.Log) }, anew},
		"the log's record is empty":        {func(dir string) { must(t, os.Truncate(filepath.Join(dir, folder.Log, "wal-meta.db"), 0)) }, away},
		"the log's record is a stump":      {func(dir string) { must(t, os.Truncate(filepath.Join(dir, folder.Log, "wal-meta.db"), 100)) }, away},
		"the table is gone":                {func(dir string) { must(t, os.RemoveAll(filepath.Join(dir, folder.Table))) }, reseed},
		"the table is an older one":        {func(dir string) { putBack(dir, folder.Table) }, reseed},
	} {
		damaged := copyOf(t, dir)
		c.damage(damaged)
		o := g.options(damaged)
		o.Cluster = ""
		for range 2 { // a start that is refused changes nothing
			_, err := Open(o)
			if err == nil {
				t.Fatalf("%s, and the member starts", name)
			}
			if wantCode(t, err, fault.Damaged); !strings.Contains(err.Error(), c.says) {
				t.Errorf("%s: it is refused with %q", name, err)
			}
		}
		_, err := ReseedStopped(t.Context(), o)
		if c.says != reseed { // what it has forgotten, no table brings back
			wantCode(t, err, fault.Damaged)
			if strings.HasPrefix(name, "an old file") || c.says == away {
				must(t, os.Rename(filepath.Join(damaged, folder.Log), filepath.Join(damaged, "away")))
			}
			_, err = g.recoverAlone(damaged)
		}
		must(t, err)
		n, err := Open(o)
		must(t, err)
		must(t, n.stop())
	}

	g.restart(f, dir)
	must(t, g.members[f].WaitReady(t.Context()))
	if got := get(t, g.members[f], "x"); got != "acknowledged" {
		t.Errorf("with all its files, the member has %q", got)
	}
}
