package resp

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parlorchat/parlor/crowd"
)

// That crowds leave the leader its office is shown on real nodes: TestTightMemory and TestStrangers in cmd/parlor.
func TestEachKindOfClientHasItsTurnstile(t *testing.T) {
	t.Parallel()
	pipeline := strings.Repeat(frame("CLIENT", "GETNAME"), 2)
	for _, c := range []struct {
		name, sent string
		known      bool
		at         func(*turnstiles) *func()
	}{
		{"a stranger's command", frame("PING"), false, func(t *turnstiles) *func() { return &t.strangers }},
		{"a stranger's empty lines", "\r\n\r\n", false, func(t *turnstiles) *func() { return &t.strangers }},
		{"a command that the loop does not serve", frame("MULTI"), true, func(t *turnstiles) *func() { return &t.singles }},
		{"a pipeline", frame("MULTI") + pipeline, true, func(t *turnstiles) *func() { return &t.pipelines }},
	} {
		t.Run(c.name, func(t *testing.T) {
			srv, err := New(Config{Addr: "127.0.0.1:0", Password: "pw"}, newFakeStore(), nil)
			if err != nil {
				t.Fatal(err)
			}
			var passed atomic.Int64
			*c.at(&srv.turnstiles) = func() { passed.Add(1) }
			client := dial(t, serve(t, srv).Addr())
			if c.known {
				client.want("+OK", "AUTH", "pw")
			}
			since := srv.stopwatch()
			waitFor(t, "a stint to pass", func() bool { return srv.stopwatch()-since > crowd.Stint })
			client.write(c.sent)
			waitFor(t, "the client to pass", func() bool { return passed.Load() > 0 })
		})
	}
}
