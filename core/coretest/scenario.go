package coretest

import (
	"strings"
	"testing"
)

// Words splits a command of a scenario in testdata/core as a shell does, with "…" and '…'.
func Words(t testing.TB, line string) []string {
	var out []string
	for line = strings.TrimSpace(line); line != ""; line = strings.TrimSpace(line) {
		quote := line[:1]
		if quote != `"` && quote != `'` {
			word, rest, _ := strings.Cut(line, " ")
			out, line = append(out, word), rest
			continue
		}
		word, rest, ok := strings.Cut(line[1:], quote)
		if !ok {
			t.Fatalf("no closing %s: %s", quote, line)
		}
		out, line = append(out, word), rest
	}
	return out
}
