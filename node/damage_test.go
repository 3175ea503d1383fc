package node

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
)

// withRottenRow has a member's disk change a row that nobody reads, far from those that it writes by itself.
func (g *group) withRottenRow(m *Node) {
	g.t.Helper()
	const value = "a value that nobody reads"
	for _, key := range []string{"a", "b", "y", "z"} {
		g.do(m, "SET", key, strings.Repeat(key, 3000))
	}
	g.do(m, "SET", "precious", value)
	g.wait("a checkpoint with the row", func() bool {
		m.checkpoint()
		return rot(g.t, m.opt.Dir, value)
	})
}

func TestANodeAloneFindsDamageAndServesOn(t *testing.T) {
	t.Parallel()
	g := form(t, 1, func(o *Options) {
		renewing(o)
		o.Timing.Scrub, o.Limits.ScrubBytes = 20*time.Millisecond, 50_000 // a few rows at a time
	})
	m := g.members[0]
	admin := NewAdmin(m.opt.Dir)
	damage := func() string {
		s, err := admin.Status(t.Context())
		must(t, err)
		return s.Damage
	}
	var good bytes.Buffer
	_, err := m.Backup(t.Context(), &good, BackupOptions{})
	must(t, err)

	g.withRottenRow(m)
	g.wait("that the node tells of the row", func() bool { return strings.Contains(damage(), "precious") })
	g.do(m, "SET", "a", "is written all the same")

	_, err = m.Restore(t.Context(), &good, RestoreOptions{})
	must(t, err)
	passes := m.metrics.scrubPasses.Get()
	g.wait("that all rows were read again", func() bool { return m.metrics.scrubPasses.Get() > passes+1 })
	if left := damage(); left != "" {
		t.Errorf("after a restore: %s", left)
	}
}

func TestAMemberWithADamagedTableGivesNoBackup(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) {
		settledTime(o)
		o.Timing.Scrub = time.Hour // it would find it as well, later
	})
	m := g.members[g.follower()]
	g.withRottenRow(m)
	_, _, err := NewAdmin(m.opt.Dir).Backup(t.Context(), io.Discard, BackupOptions{})
	wantCode(t, err, fault.Damaged)
	if m.Quarantined() == nil || !strings.Contains(err.Error(), "on another node") {
		t.Errorf("quarantine: %v; the operator is told: %v", m.Quarantined(), err)
	}
	g.reseed(m)
	_, err = m.Backup(t.Context(), io.Discard, BackupOptions{})
	must(t, err)
}

// The row of before agrees with its sum, and stands where one belongs.
func TestThereIsNoBackupOfATableOfWhichTheDiskHasLostAWrite(t *testing.T) {
	t.Parallel()
	const rowSum = 4
	g := form(t, 1, settledTime)
	m := g.members[0]
	g.do(m, "HSET", "large", "padding", strings.Repeat("p", 3000))
	path := filepath.Join(m.opt.Dir, folder.Table, "data.db")
	write := func(value string) (at int64, stored []byte) {
		g.do(m, "HSET", "large", "field", value)
		_, err := m.Backup(t.Context(), io.Discard, BackupOptions{})
		must(t, err)
		file, err := os.ReadFile(path)
		must(t, err)
		i := bytes.Index(file, []byte(value))
		return int64(i), file[i:][:len(value)+rowSum]
	}
	_, former := write("the former value")
	at, _ := write("the latter value")
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt(former, at)
	must(t, errors.Join(err, f.Close()))

	_, _, err = NewAdmin(m.opt.Dir).Backup(t.Context(), io.Discard, BackupOptions{})
	if wantCode(t, err, fault.Damaged); !strings.Contains(m.damage(), "not those that were written last") {
		t.Errorf("the status says: %s", m.damage())
	}
}
