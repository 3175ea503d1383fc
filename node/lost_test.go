package node

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/stopped"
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
	const anew, reseed = "parlor cluster remove", "parlor cluster reseed"
	for name, c := range map[string]struct {
		damage func(dir string)
		says   string
	}{
		"the last file of the log is gone": {func(dir string) { must(t, os.Remove(slices.Max(files(dir)))) }, anew},
		"an old file of the log is gone":   {func(dir string) { must(t, os.Remove(slices.Min(files(dir)))) }, anew},
		"the log is an older one":          {func(dir string) { putBack(dir, folder.Log) }, anew},
		"the log's record is empty":        {func(dir string) { must(t, os.Truncate(filepath.Join(dir, folder.Log, "wal-meta.db"), 0)) }, anew},
		"the log's record is a stump":      {func(dir string) { must(t, os.Truncate(filepath.Join(dir, folder.Log, "wal-meta.db"), 100)) }, anew},
		"the table is gone":                {func(dir string) { must(t, os.RemoveAll(filepath.Join(dir, folder.Table))) }, reseed},
		"the table is empty":               {func(dir string) { must(t, os.Truncate(filepath.Join(dir, folder.Table, "data.db"), 0)) }, reseed},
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
			_, err = g.recoverAlone(damaged)
		}
		must(t, err)
		n, err := Open(o)
		must(t, err)
		must(t, n.stop())
	}

	g.restart(f, dir)
	waitReady(t, g.members[f])
	if got := get(t, g.members[f], "x"); got != "acknowledged" {
		t.Errorf("with all its files, the member has %q", got)
	}
}

// A node that is alone has the writes since its last checkpoint in its log and nowhere else. Its operator checks
// the folder, is told what the start tells him, and recovers.
func TestALoneMemberWhoseLogIsDamagedKeepsWhatIsWhole(t *testing.T) {
	t.Parallel()
	const writes = 20
	g := form(t, 1, func(o *Options) { o.Limits.SegmentBytes = 64 << 10 })
	dir := g.members[0].opt.Dir
	g.do(g.members[0], "DEL", "write 00")
	g.members[0].checkpoint()
	for i := range writes {
		g.do(g.members[0], "SET", "x", fmt.Sprintf("write %02d%s", i+1, strings.Repeat(".", 4<<10)))
	}
	g.kill(0)
	// change replaces bytes in the files of the log.
	change := func(old, changed string) func(string) {
		return func(log string) {
			files, err := filepath.Glob(filepath.Join(log, "*"))
			must(t, err)
			for _, file := range files {
				b, err := os.ReadFile(file)
				must(t, err)
				must(t, os.WriteFile(file, bytes.ReplaceAll(b, []byte(old), []byte(changed)), 0o600))
			}
		}
	}
	for name, c := range map[string]struct {
		damage func(log string)
		starts bool // and ends when it comes to the entry
		past   bool // the table has what was in it
		left   int  // writes
	}{
		"the record is gone":                {damage: func(log string) { must(t, os.Remove(filepath.Join(log, "wal-meta.db"))) }, left: writes},
		"the record names another file":     {damage: change(`"ID":1,`, `"ID":3,`), left: writes},
		"the record lacks all files":        {damage: change(`"Segments"`, `"Segmdnts"`), left: writes},
		"the last file has rotted":          {damage: change("write 18", "write 08"), left: 17},
		"a full file has rotted":            {damage: change("write 05", "write 04"), left: 4, starts: true},
		"the checkpoint's entry has rotted": {damage: change("write 00", "write 40"), left: writes, starts: true, past: true},
	} {
		damaged := copyOf(t, dir)
		c.damage(filepath.Join(damaged, folder.Log))
		o := g.options(damaged)
		o.Cluster = ""
		if r, err := stopped.CheckStorage(damaged, nil); err != nil || len(r.Damage) != 1 {
			t.Errorf("%s, and a check finds %q, %v", name, r.Damage, err)
		}
		if !c.starts {
			_, err := Open(o)
			wantCode(t, err, fault.Damaged)
			_, err = stopped.DumpLog(damaged, stopped.DumpOptions{}, func(stopped.DumpedEntry) error { return nil })
			wantCode(t, err, fault.Damaged)
		}
		r, err := g.recoverAlone(damaged)
		must(t, err)
		g.restart(0, damaged)
		waitReady(t, g.members[0])
		if got := get(t, g.members[0], "x"); !strings.HasPrefix(got, fmt.Sprintf("write %02d", c.left)) || r.Damage == "" && !c.past {
			t.Errorf("%s: a recovery tells of %q and leaves %.8q", name, r.Damage, got)
		}
		g.kill(0)
	}
}
