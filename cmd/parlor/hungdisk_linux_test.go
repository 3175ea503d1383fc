package main

import (
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/disktest"
	"github.com/parlorchat/parlor/testdata/long"
	"github.com/redis/go-redis/v9"
)

// startOnDiskThatHangs starts a group whose first node has a disk of its own, and lets that take no more
// writes until thaw is called, as a snapshot of the machine does, or a lost path to the storage.
func startOnDiskThatHangs(t *testing.T, nodes int) (g *localGroup, freeze, thaw func()) {
	t.Helper()
	if _, err := exec.LookPath("fsfreeze"); err != nil {
		t.Skip("a disk that hangs takes fsfreeze")
	}
	g = layOutGroup(t, nodes, nil)
	dir := g.members[0].dataDir
	disktest.Mount(t, "ext4", 256<<20, dir)
	if err := g.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	run := func(flag string) {
		if out, err := exec.Command("fsfreeze", flag, dir).CombinedOutput(); err != nil {
			t.Errorf("fsfreeze %s: %v: %s", flag, err, out)
		}
	}
	thaw = sync.OnceFunc(func() { run("-u") })
	return g, func() { run("-f"); t.Cleanup(thaw) }, thaw
}

// The node's process cannot end before the disk answers. Its clients must not wait for that.
func TestClientsLeaveANodeWhoseDiskHangs(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g, freeze, _ := startOnDiskThatHangs(t, 3)
	m := g.members[0]
	client, err := net.Dial("tcp", m.resp)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	freeze()
	_ = client.SetDeadline(time.Now().Add(time.Minute))
	if _, err = io.WriteString(client, "SET k v\r\n"); err == nil {
		_, err = io.Copy(io.Discard, client)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatal("a client is left waiting")
	}
	for _, door := range []string{m.resp, m.http} {
		eventually(t, "new clients are refused at "+door, func() bool {
			next, err := net.Dial("tcp", door)
			if err == nil {
				next.Close()
			}
			return errors.Is(err, syscall.ECONNREFUSED)
		})
	}
}

// Nobody could take its place.
func TestANodeThatIsAloneWaitsForItsDisk(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g, freeze, thaw := startOnDiskThatHangs(t, 1)
	client := redis.NewClient(&redis.Options{Addr: g.members[0].resp, ReadTimeout: time.Minute, MaxRetries: -1})
	defer client.Close()
	freeze()
	// The node gives up on the write after twice as long as one with others bears with its disk.
	if err := client.Incr(t.Context(), "n").Err(); !redis.HasErrorPrefix(err, "UNKNOWN") && !redis.HasErrorPrefix(err, "BUSY") {
		t.Fatalf("a write to a disk that hangs: %v", err)
	}
	thaw()
	if err := client.Incr(t.Context(), "n").Err(); err != nil {
		t.Fatalf("a write afterwards: %v", err)
	}
}
