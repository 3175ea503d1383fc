//go:build unix

package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
)

// startWithLongBackup starts a node whose log and backup are more than a pipe holds.
func startWithLongBackup(t *testing.T) (*localGroup, []byte) {
	t.Helper()
	g := startGroup(t, 1, demoSite())
	m := g.members[0]
	client := redis.NewClient(&redis.Options{Addr: m.resp})
	defer func() { _ = client.Close() }()
	if err := client.Set(t.Context(), "more than a pipe holds", strings.Repeat("v", 2<<20), 0).Err(); err != nil {
		t.Fatal(err)
	}
	backup, err := parlor(t.Context(), "backup", "-", "--data-dir", m.dataDir)
	if err != nil {
		t.Fatal(err)
	}
	return g, backup
}

// The operator must not take it that nothing has happened, and needs to know where the state before is.
func TestANodeDiesWhileAnOperatorRestores(t *testing.T) {
	t.Parallel()
	g, backup := startWithLongBackup(t)
	m := g.members[0]

	// A pipe lets the node die just before the end of the backup.
	file := filepath.Join(g.dir, "noon.parlor")
	if err := syscall.Mkfifo(file, 0o600); err != nil {
		t.Fatal(err)
	}
	fed := make(chan error, 1)
	go func() {
		pipe, err := os.OpenFile(file, os.O_WRONLY, 0)
		if err == nil {
			_, err = pipe.Write(backup[:len(backup)-1])
			err = errors.Join(err, m.kill(), pipe.Close())
		}
		fed <- err
	}()
	before := filepath.Join(g.dir, "before.parlor")
	_, err := parlor(t.Context(), "restore", file, "--data-dir", m.dataDir, "--yes", "--save", before)
	for _, want := range []string{"was saved as " + before, "parlor: UNKNOWN ", "may have either state"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("the operator is not told %q: %v", want, err)
		}
	}
	if err := <-fed; err != nil {
		t.Fatal(err)
	}
}

// What they put into the folder for temporary files has everything that the group knows.
func TestToolsThatAreEndedLeaveNoCopies(t *testing.T) {
	t.Parallel()
	g, backup := startWithLongBackup(t)
	m := g.members[0]
	m.terminate(t)
	program, err := m.executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"snapshot", "verify", "-"}, {"log", "dump", "--full", "--data-dir", m.dataDir}} {
		tmp := t.TempDir()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		if args[0] == "snapshot" {
			_, err = in.Write(backup[:len(backup)-1])
		} else {
			_, err = out.Read(make([]byte, 1))
		}
		if err = errors.Join(err, cmd.Process.Signal(syscall.SIGTERM)); err != nil || cmd.Wait() == nil {
			t.Fatalf("%v was not ended in the middle: %v", args, err)
		}
		if left, _ := os.ReadDir(tmp); len(left) > 0 {
			t.Errorf("%v has left %v", args, left)
		}
	}
}
