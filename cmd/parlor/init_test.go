package main

import (
	"strings"
	"testing"
)

// TestLinksForPeople: what is printed can be opened, and says from where.
func TestLinksForPeople(t *testing.T) {
	for _, c := range []struct{ publicURL, addr, base, note string }{
		{"", "127.0.0.1:8080", "https://127.0.0.1:8080", "works once"},
		{"", "10.0.0.1:443", "https://10.0.0.1:443", "works once"},
		{"", ":8080", "https://127.0.0.1:8080", "in the place of 127.0.0.1"},
		{"", "0.0.0.0:8080", "https://127.0.0.1:8080", "in the place of 127.0.0.1"},
		{"", "[::]:8080", "https://127.0.0.1:8080", "in the place of 127.0.0.1"},
		{"https://chat.example.com/", "0.0.0.0:8080", "https://chat.example.com", "works once"},
	} {
		if got := consoleBase(c.publicURL, c.addr, true); got != c.base {
			t.Errorf("%+v: the base is %s", c, got)
		}
		if got := setupNote(c.publicURL, c.addr); !strings.HasSuffix(got, c.note) {
			t.Errorf("%+v: the note is %q", c, got)
		}
	}
}

func TestTheHintForRedisCLIReachesTheNode(t *testing.T) {
	for addr, want := range map[string]string{"127.0.0.1:6380": "-p 6380", "[::]:6380": "-p 6380", "10.0.0.1:6380": "-h 10.0.0.1 -p 6380", "[::1]:1": "-h ::1 -p 1"} {
		if got := redisCLI(addr, true); got != "redis-cli --tls "+want {
			t.Errorf("at %s: %s", addr, got)
		}
	}
}

// TestNextAfterInit: nobody is sent to an address that he cannot reach.
func TestNextAfterInit(t *testing.T) {
	for cluster, warned := range map[string]bool{"127.0.0.1:7400": true, "localhost:7400": true, "[::1]:7400": true, "10.0.0.1:7400": false, "node1:7400": false} {
		var out strings.Builder
		printNext(&out, "data", cluster)
		if got := strings.Contains(out.String(), "Other machines do not reach "+cluster); got != warned {
			t.Errorf("for %s it prints:\n%s", cluster, &out)
		}
	}
}
