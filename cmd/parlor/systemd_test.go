package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// TestSystemdIsToldHowTheProcessIs: starting, ready, alive as long as nothing is stuck,
// stopping.
func TestSystemdIsToldHowTheProcessIs(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "notify")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	heard := func(want string) {
		t.Helper()
		_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
		buf := make([]byte, 1000)
		for {
			n, err := conn.Read(buf)
			if err != nil {
				t.Fatalf("waiting for %s: %v", want, err)
			}
			if strings.HasPrefix(string(buf[:n]), want) {
				return
			}
		}
	}
	env := map[string]string{"NOTIFY_SOCKET": socket, "WATCHDOG_USEC": "30000"}
	m := newServiceManager(func(name string) string { return env[name] }, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var stuck atomic.Bool
	asked := make(chan struct{}, 1000)
	m.starting("reading")
	heard("EXTEND_TIMEOUT_USEC=900000000\nSTATUS=reading")
	m.serving(ctx, func() error {
		if stuck.Load() {
			asked <- struct{}{}
			return errors.New("stuck")
		}
		return nil
	})
	heard("READY=1\nSTATUS=")
	heard("WATCHDOG=1")
	heard("WATCHDOG=1")
	stuck.Store(true)
	<-asked // from here on no sign of life is sent
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	m.status("mark")
	heard("STATUS=mark")
	<-asked
	<-asked
	cancel()
	buf := make([]byte, 1000)
	n, err := conn.Read(buf)
	if err != nil || !strings.HasPrefix(string(buf[:n]), "STOPPING=1") {
		t.Errorf("after being stuck it said %q, %v", buf[:n], err)
	}

	// Without systemd nothing happens.
	newServiceManager(func(string) string { return "" }, slog.New(slog.DiscardHandler)).notify("READY=1")
}

// TestSystemdStartsANodeThatTheWatchdogAborts: it does not end as one whose
// settings are wrong, which the unit leaves alone.
func TestSystemdStartsANodeThatTheWatchdogAborts(t *testing.T) {
	unit, err := os.ReadFile("packaging/parlor.service")
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), program, "config", "check", "--config", "/dev/stdin")
	cmd.Dir = t.TempDir() // where some systems leave a core dump
	cmd.Env = os.Environ()
	for line := range strings.Lines(string(unit)) {
		if variable, ok := strings.CutPrefix(strings.TrimSpace(line), "Environment="); ok {
			cmd.Env = append(cmd.Env, variable)
		}
	}
	settings, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	// More than a pipe holds: once it is written, the program is reading.
	if _, err := settings.Write([]byte(strings.Repeat("#\n", 1<<20))); err != nil {
		t.Fatal(err, cmd.Wait())
	}
	if err := cmd.Process.Signal(syscall.SIGABRT); err != nil {
		t.Skip("this system has no signals: ", err)
	}
	_ = cmd.Wait()
	if code := cmd.ProcessState.ExitCode(); code != -1 { // -1: by a signal
		t.Errorf("it ends with exit code %d", code)
	}
}

func TestAServiceManagerThatReadsNothingHoldsNobodyUp(t *testing.T) {
	t.Parallel()
	socket := filepath.Join(t.TempDir(), "n")
	conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: socket, Net: "unixgram"})
	if err != nil {
		t.Skip(err) // the path is too long here
	}
	defer conn.Close()
	m := &serviceManager{socket: socket}
	for m.send("WATCHDOG=1") == nil { // until its queue is full
	}
}
