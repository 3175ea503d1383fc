// Package long keeps a plain "go test ./..." short. It knows nothing of what is tested.
//
// Tests that are chosen by name are done in full: by -run with their own name, by "-run .",
// and by make long, which CI calls.
package long

import (
	"flag"
	"strconv"
	"testing"
)

// share is which part of its rounds a test does in a plain run.
const share = 4

func plain() bool {
	return flag.Lookup("test.run").Value.String() == "" && flag.Lookup("test.fuzz").Value.String() == ""
}

// Test skips a test that takes seconds of a processor in a plain run.
// It is for tests that try at length what a shorter one shows once, or that need much data.
func Test(t testing.TB) {
	t.Helper()
	if plain() {
		t.Skip("a long test: run it by its name, or all with make long")
	}
}

// Rounds gives how many of all its rounds a test is to do.
func Rounds[N int | uint64](all N) N {
	if plain() {
		return max(all/share, 1)
	}
	return all
}

// Properties is Rounds for all that rapid checks, unless -rapid.checks is given. TestMain calls it.
func Properties() {
	flag.Parse()
	checks := flag.Lookup("rapid.checks")
	if all, err := strconv.Atoi(checks.DefValue); err == nil && checks.Value.String() == checks.DefValue {
		_ = checks.Value.Set(strconv.Itoa(Rounds(all))) // it takes any number
	}
}
