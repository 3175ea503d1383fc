package main

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/parlorchat/parlor/testdata/long"
	"github.com/redis/go-redis/v9"
)

// The collector of one follower's log hangs, and that of the other has gone. Then the leader
// dies. The two elect another, and stop in good order when they are told to.
func TestNobodyReadsTheLog(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := layOutGroup(t, 3, nil)
	pipes := map[*member]*os.File{}
	for _, m := range g.members {
		m.logFile = filepath.Join(g.dir, m.name+".pipe")
		if err := syscall.Mkfifo(m.logFile, 0o600); err != nil {
			t.Fatal(err)
		}
		pipe, err := os.OpenFile(m.logFile, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { m.logFile, _ = os.DevNull, pipe.Close() }) // or who looks for its end waits for ever
		pipes[m] = pipe
	}
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	leader := g.leader(t)
	var followers []*member
	for _, m := range g.members {
		if m != leader {
			followers = append(followers, m)
		}
	}
	hangs := pipes[followers[0]]
	_ = hangs.SetWriteDeadline(time.Now().Add(time.Second))
	if n, err := hangs.Write(make([]byte, 2<<20)); n == 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("filling the pipe: %d bytes, %v", n, err)
	}
	_ = pipes[followers[1]].Close()

	if err := leader.kill(); err != nil {
		t.Fatal(err)
	}
	for _, m := range followers {
		client := redis.NewClient(&redis.Options{Addr: m.resp, ReadTimeout: time.Minute})
		defer func() { _ = client.Close() }()
		eventually(t, "a write at "+m.name, func() bool { return client.Set(t.Context(), "k", "v", 0).Err() == nil })
	}
	if text := fetch(t, "http://"+followers[1].http+"/metrics"); !regexp.MustCompile(`\nparlor_lost_log_lines_total [1-9]`).MatchString(text) {
		t.Error("the metrics do not tell of the lines that were lost")
	}
	g.stop(time.Minute)
	for _, m := range followers {
		if state := m.cmd.ProcessState; !state.Success() {
			t.Errorf("%s has ended with %v", m.name, state)
		}
	}
}
