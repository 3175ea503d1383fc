package redistest

import (
	"io"
	"os"
	"strconv"
	"testing"
	"time"
)

// Game says how many random commands a test is to run, those that are usual or
// PARLOR_DIFFERENTIAL, and of which seed.
func Game(t testing.TB, usual int) (commands int, seed uint64) {
	t.Helper()
	if n, asked := number(t, "PARLOR_DIFFERENTIAL"); asked {
		usual = int(n)
	}
	return usual, Seed(t)
}

// Seed is that of a test's random input. In go test it is the same each time,
// so that what fails came with the last change; whoever sets PARLOR_DIFFERENTIAL
// gets one that nobody has had yet, or that of PARLOR_DIFFERENTIAL_SEED.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, given := number(t, "PARLOR_DIFFERENTIAL_SEED")
	if _, asked := number(t, "PARLOR_DIFFERENTIAL"); asked && !given {
		seed = uint64(time.Now().UnixNano())
	} else if !given {
		seed = 1
	}
	t.Logf("PARLOR_DIFFERENTIAL_SEED=%d", seed)
	return seed
}

// Transcript is where a test tells what comes of each command: the end of the file that
// PARLOR_TRANSCRIPT names, or io.Discard.
func Transcript(t testing.TB) io.Writer {
	t.Helper()
	path := os.Getenv("PARLOR_TRANSCRIPT")
	if path == "" {
		return io.Discard
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f
}

func number(t testing.TB, name string) (n uint64, given bool) {
	t.Helper()
	s := os.Getenv(name)
	if s == "" {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n, true
}
