package node

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/storage/command"
)

// Somebody makes room on a disk, and takes a member's log for one that is only read by people.
func TestAMemberWhoseLogIsRemovedEnds(t *testing.T) {
	t.Parallel()
	ended := make(chan error, 3)
	g := form(t, 3, func(o *Options) { o.Fatal = func(err error) { ended <- err } })
	i := g.follower()
	dir := g.members[i].opt.Dir
	g.kill(i)
	g.restart(i, dir) // its files are of an earlier start
	waitReady(t, g.members[i])
	g.do(g.members[i], "INCR", "n")
	files, err := filepath.Glob(filepath.Join(dir, folder.Log, "*.wal"))
	must(t, err)
	must(t, os.Remove(files[0]))
	g.wait("it to end", func() bool { return len(ended) > 0 })
	if err := <-ended; !strings.Contains(err.Error(), files[0]+" was removed") {
		t.Errorf("it ends with %v", err)
	}
}

// The only member has the last copy of what is removed. It acknowledges nothing more, and can be read and backed up.
func TestTheOnlyMemberOutlivesItsFiles(t *testing.T) {
	t.Parallel()
	const table, log = folder.Table + "/*.db", folder.Log + "/*.wal"
	emptied := func(path string) error { return os.Truncate(path, 0) }
	putBack := func(path string) error { // as rsync does
		content, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(path+".new", content, 0o600), os.Rename(path+".new", path))
	}
	for _, c := range []struct {
		pattern string
		mishap  func(path string) error
	}{{table, os.Remove}, {table, putBack}, {log, os.Remove}, {log, putBack}, {log, emptied}, {folder.Log + "/*.db", os.Remove}} {
		g := form(t, 1, nil)
		m := g.members[0]
		must(t, m.write(t.Context(), command.New("SET", "k", "kept")))
		files, err := filepath.Glob(filepath.Join(m.opt.Dir, c.pattern))
		must(t, err)
		must(t, c.mishap(files[0]))
		g.wait("it to notice", func() bool { return m.Unlinked() != nil })

		if err := m.write(t.Context(), command.New("SET", "k", "lost")); !errors.Is(err, command.ErrNoLeader) || !strings.Contains(err.Error(), files[0]) {
			t.Errorf("a write is answered %v", err)
		}
		if m.Submit([]command.Request{{Commands: []command.Args{command.New("SET", "k", "lost")}}}, 0, nil, nil) != nil {
			t.Fatal("a write is taken in")
		}
		if got := get(t, m, "k"); got != "kept" {
			t.Errorf("it has %q", got)
		}
		_, err = m.Restore(t.Context(), strings.NewReader("into files that are gone"), RestoreOptions{})
		if err == nil || !strings.Contains(err.Error(), files[0]) {
			t.Errorf("a restore is answered %v", err)
		}
		backup, err := m.startBackup(t.Context(), BackupOptions{})
		must(t, err)
		backup.stream.Close()
	}
}

// Somebody takes the data folder for another one, and removes it with all that is in it.
func TestABackupIsTakenOfAMemberWhoseFolderIsGone(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	m := g.members[0]
	g.do(m, "SET", "k", "in the table")
	m.checkpoint()
	g.do(m, "SET", "other", "in memory")
	g.wait("the folder to be gone", func() bool { return os.RemoveAll(m.opt.Dir) == nil })
	g.wait("it to notice", func() bool { return m.Unlinked() != nil })

	must(t, os.MkdirAll(m.opt.Dir, 0o700))
	g.wait("the command line to reach it", func() bool {
		_, err := NewAdmin(m.opt.Dir).Status(t.Context())
		return err == nil
	})
	manifest, err := m.Backup(t.Context(), io.Discard, BackupOptions{})
	must(t, err)
	if want := m.state().StateHash; manifest.StateHash != want {
		t.Errorf("the backup has the state %s, the member %s", manifest.StateHash, want)
	}
}
