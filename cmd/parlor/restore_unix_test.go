//go:build unix

package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"
)

// The operator must not take it that nothing has happened, and needs to know where the state before is.
func TestANodeDiesWhileAnOperatorRestores(t *testing.T) {
	t.Parallel()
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

	// The command reads the file twice, to check it and to send it. Pipes let the node die in the middle of the second.
	file, second := filepath.Join(g.dir, "noon.parlor"), filepath.Join(g.dir, "second")
	if err := errors.Join(syscall.Mkfifo(file, 0o600), syscall.Mkfifo(second, 0o600)); err != nil {
		t.Fatal(err)
	}
	feed := func(part []byte, beforeTheEnd func() error) error {
		pipe, err := os.OpenFile(file, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = pipe.Write(part)
		return errors.Join(err, beforeTheEnd(), pipe.Close())
	}
	fed := make(chan error, 1)
	go func() {
		fed <- errors.Join(feed(backup, func() error { return os.Rename(second, file) }), feed(backup[:len(backup)-1], m.kill))
	}()
	before := filepath.Join(g.dir, "before.parlor")
	_, err = parlor(t.Context(), "restore", file, "--data-dir", m.dataDir, "--yes", "--save", before)
	for _, want := range []string{"was saved as " + before, "parlor: UNKNOWN ", "may have either state"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("the operator is not told %q: %v", want, err)
		}
	}
	if err := <-fed; err != nil {
		t.Fatal(err)
	}
}
