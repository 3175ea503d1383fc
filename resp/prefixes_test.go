package resp

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// A client takes patterns up and drops them at random. Each message goes to him once for each that
// matches, as found by trying them all; and when he has dropped all, nothing is left of them.
func TestPatternsAreFoundByHowTheyBegin(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	word := func(letters string) string {
		b := make([]byte, r.IntN(5))
		for i := range b {
			b[i] = letters[r.IntN(len(letters))]
		}
		return string(b)
	}
	srv := startServer(t, Config{}, newFakeStore())
	listener, publisher := dial(t, srv.Addr()), dial(t, srv.Addr())
	patterns := map[string]bool{}
	for range 600 {
		if pattern := word(`aaabbb*?[]\`); patterns[pattern] {
			listener.do("PUNSUBSCRIBE", pattern)
			delete(patterns, pattern)
		} else {
			listener.do("PSUBSCRIBE", pattern)
			patterns[pattern] = true
		}
		channel, matches := word(`aaabbb*]`), 0
		for pattern := range patterns {
			if keyspace.Match([]byte(channel), []byte(pattern)) {
				matches++
			}
		}
		if got := publisher.do("PUBLISH", channel, "m"); got != ":"+strconv.Itoa(matches) {
			t.Fatalf("%q goes to %s, and %d patterns match", channel, got, matches)
		}
		for range matches {
			listener.read()
		}
	}
	for pattern := range patterns {
		listener.do("PUNSUBSCRIBE", pattern)
	}
	srv.pubsub.mu.Lock()
	defer srv.pubsub.mu.Unlock()
	if left := srv.pubsub.patterns; len(left.under)+len(left.lengths) > 0 {
		t.Errorf("left are %v", left)
	}
}
