package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/parlorchat/parlor/node/folder"
	"go.etcd.io/bbolt"
)

// formed gives the options of a group of one that has served once, with the addresses that it had.
func formed(t *testing.T) Options {
	t.Helper()
	return formedIn(t, t.TempDir())
}

func formedIn(t *testing.T, dir string) Options {
	t.Helper()
	const free = "127.0.0.77:0" // where no other test takes a port between two starts
	ln, err := net.Listen("tcp", free)
	if err != nil {
		t.Skip("this system has one loopback address only: ", err)
	}
	ln.Close()
	o := Options{Dir: dir, Cluster: free, HTTP: free, RESP: free, DiskReserve: -1, Log: slog.New(slog.DiscardHandler)}
	if _, err := Form(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	o.Cluster = ""
	o.HTTP, o.RESP = serveOnce(t, o)
	return o
}

// serveOnce runs a member until it is ready.
func serveOnce(t *testing.T, o Options) (httpAddr, respAddr string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	o.Ready = func(http, resp, _ string) {
		httpAddr, respAddr = http, resp
		stop()
	}
	if err := Run(ctx, o); err != nil || httpAddr == "" {
		t.Fatalf("it has not served: %v", err)
	}
	return httpAddr, respAddr
}

// unlist leaves a table as a crash does where there is no room to compact it.
func unlist(t *testing.T, o Options) {
	t.Helper()
	b, err := bbolt.Open(filepath.Join(o.Dir, folder.Table, "data.db"), 0o600, &bbolt.Options{NoFreelistSync: true})
	if err == nil {
		err = errors.Join(b.Update(func(*bbolt.Tx) error { return nil }), b.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A client that was let in would wait there, though other members could serve it.
func TestAStartThatTakesLongRefusesClientsSaysSoAndCanBeStopped(t *testing.T) {
	o := formed(t)
	unlist(t, o)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	said := ""
	o.Starting = func(doing string) {
		said = doing
		for _, addr := range []string{o.HTTP, o.RESP} {
			if conn, err := net.Dial("tcp", addr); err == nil {
				conn.Close()
				t.Errorf("a client is let in at %s", addr)
			}
		}
		stop()
	}
	o.Serving = func(func() error) { t.Error("it serves although it was stopped") }
	if err := Run(ctx, o); err != nil || !strings.HasPrefix(said, "reading the table") {
		t.Fatalf("it has said %q, and ended with %v", said, err)
	}

	o.Serving, said = nil, ""
	o.Starting = func(doing string) { said = doing }
	if serveOnce(t, o); said == "" {
		t.Error("the next start does not begin again")
	}
}

// A service manager tries such a start again every few seconds, and a folder remembers its last starts only.
func TestAnAddressInUseCountsAsNoStart(t *testing.T) {
	o := formed(t)
	taken, err := net.Listen("tcp", o.RESP)
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	starts := func() string {
		content, err := os.ReadFile(filepath.Join(o.Dir, folder.BootsFile))
		if err != nil {
			t.Fatal(err)
		}
		return string(content)
	}
	before := starts()
	if err := Run(t.Context(), o); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("it ends with %v", err)
	}
	if starts() != before {
		t.Error("it was counted")
	}
}
