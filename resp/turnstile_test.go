package resp

import (
	"strings"
	"testing"

	"github.com/parlorchat/parlor/crowd"
)

// That a crowd of pipelines leaves the leader its office is shown on real nodes: TestTightMemory in cmd/parlor.
func TestOnlyPipelinesWaitAtTheTurnstile(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{}, newFakeStore())
	waitFor(t, "a stint to pass", func() bool { return srv.stopwatch() > crowd.Stint })
	for range cap(srv.turnstile) {
		srv.turnstile <- struct{}{}
	}
	pipeline, other := dial(t, srv.Addr()), dial(t, srv.Addr())
	pipeline.write(strings.Repeat(frame("INCR", "n"), 2*shortBatch))
	waitFor(t, "the pipeline to be read", func() bool { return srv.batches.open.Load() == 1 })
	for range 100 {
		other.want(":0", "EXISTS", "n")
		other.want("+OK", "SELECT", "0")
	}
	<-srv.turnstile
	if got := pipeline.read(); got != ":1" {
		t.Errorf("afterwards the pipeline gets %s", got)
	}
}
