package main

import (
	"io"
	"testing"
)

// The agent has room for the visitors of one run.
func TestTheLoadGeneratorLeavesAGroupFitForTheNextRun(t *testing.T) {
	t.Parallel()
	o := benchOptions{site: "bench", visitors: 4, agents: 1, messages: 4, seconds: 60, logins: []string{benchAgent(0)}, password: benchPassword}
	o.servers = []string{startGroup(t, 1, o.benchSite()).members[0].http}
	for run := range 2 {
		if err := runBench(t.Context(), io.Discard, io.Discard, o); err != nil {
			t.Fatalf("run %d: %v", run, err)
		}
	}
}
