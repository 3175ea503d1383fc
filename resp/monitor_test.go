package resp

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// An operator sees what clients send, without passwords, until he stops.
func TestMonitorShowsCommands(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{PubsubLimit: 1 << 20}, newFakeStore(domainSpecs()...))
	op, c := dial(t, srv.Addr()), dial(t, srv.Addr())
	op.want("+OK", "MONITOR")
	c.do("SELECT", "3")
	c.do("SET", "k", "a \"b\"\\\n\r\t\a\b\x00\x7f\xff")
	c.do("AGENT.CREATE", "alice", "hunter2 hunter2")
	c.do("AUTH", "bob", "hunter2")
	c.do("CONFIG", "GET", "maxclients")
	c.do("GET", "k")
	for _, want := range []string{`0 \S+\] "SELECT" "3"`, `3 \S+\] "SET" "k" "a \\"b\\"\\\\\\n\\r\\t\\a\\b\\x00\\x7f\\xff"`,
		`3 \S+\] "AGENT.CREATE" "\(redacted\)" "\(redacted\)"`, `3 \S+\] "AUTH" "\(redacted\)" "\(redacted\)"`, `3 \S+\] "GET" "k"`} {
		if got := op.read(); !regexp.MustCompile(`^\+\d+\.\d{6} \[` + want + `$`).MatchString(got) {
			t.Errorf("the monitor got %s, want %s", got, want)
		}
	}
	op.want("+RESET", "RESET")
	c.do("GET", "k")
	op.want("+PONG", "PING")

	// One that does not read is dropped, and nobody waits for it.
	op.want("+OK", "MONITOR")
	if got := c.do("CLIENT", "LIST"); !strings.Contains(got, " flags=O ") {
		t.Errorf("another operator does not see him: %s", got)
	}
	large := strings.Repeat("x", 100<<10)
	waitFor(t, "the monitor to go", func() bool {
		c.do("ECHO", large)
		return srv.Stats().Clients.Load() == 1
	})
	waitFor(t, "the monitor to be forgotten", func() bool { return srv.monitors.count.Load() == 0 })
}

// Somebody stores pictures while an operator looks on, who sees how they begin, and what comes after.
func TestMonitorCutsLongCommands(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	op, c := dial(t, srv.Addr()), dial(t, srv.Addr())
	op.want("+OK", "MONITOR")
	picture := strings.Repeat("\xff", 5*monitorBytes)
	c.want("+OK", "MSET", "a", picture, "b", picture)
	shown := monitorBytes - len("MSETa")
	want := fmt.Sprintf(`] "MSET" "a" "%s... (%d more bytes)" "... (2 more arguments)"`, strings.Repeat(`\xff`, shown), len(picture)-shown)
	if got := op.read(); !strings.HasSuffix(got, want) {
		t.Errorf("the monitor got %d bytes that end in %s", len(got), got[max(len(got)-80, 0):])
	}
	c.do("DEL", "a")
	if got := op.read(); !strings.HasSuffix(got, `] "DEL" "a"`) {
		t.Errorf("then the monitor got %.80s", got)
	}
}
