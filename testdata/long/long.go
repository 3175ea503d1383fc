// Package long keeps a plain "go test ./..." short. It knows nothing of what is tested.
package long

import (
	"flag"
	"testing"
)

// Test skips a test that takes seconds of a processor, unless tests are chosen by name:
// -run with its own name runs it, and so do "-run ." and make long, which CI calls.
// It is for tests that try at length what a shorter one shows once, or that need much data.
func Test(t testing.TB) {
	t.Helper()
	if flag.Lookup("test.run").Value.String() == "" {
		t.Skip("a long test: run it by its name, or all with make long")
	}
}
