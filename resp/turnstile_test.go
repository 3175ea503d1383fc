package resp

import (
	"strings"
	"testing"

	"github.com/parlorchat/parlor/crowd"
)

// Nobody waits where another kind does. That crowds leave the leader its office is shown on
// real nodes: TestTightMemory and TestStrangers in cmd/parlor.
func TestEachKindOfClientHasItsTurnstile(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, sent string
		known      bool
		want       string
	}{
		{"a stranger's command", frame("PING"), false, "strangers"},
		{"a stranger's empty lines", "\r\n\r\n", false, "strangers"},
		{"a command that the loop does not serve", frame("CLIENT", "GETNAME"), true, "singles"},
		{"a pipeline", frame("MULTI") + strings.Repeat(frame("CLIENT", "GETNAME"), 2), true, "pipelines"},
	} {
		t.Run(c.name, func(t *testing.T) {
			srv, err := New(Config{Addr: "127.0.0.1:0", Password: "pw"}, newFakeStore(), nil)
			if err != nil {
				t.Fatal(err)
			}
			passed := make(chan string, 16)
			at := func(name string) func() { return func() { passed <- name } }
			srv.turnstiles = turnstiles{at("strangers"), at("singles"), at("pipelines")}
			client := dial(t, serve(t, srv).Addr())
			if c.known {
				client.want("+OK", "AUTH", "pw")
			}
			for len(passed) > 0 {
				<-passed
			}
			since := srv.stopwatch()
			waitFor(t, "a stint to pass", func() bool { return srv.stopwatch()-since > crowd.Stint })
			client.write(c.sent)
			waitFor(t, "the client to pass", func() bool { return len(passed) > 0 })
			if got := <-passed; got != c.want {
				t.Errorf("he waits among the %s", got)
			}
		})
	}
}
