package storage

import (
	"flag"
	"runtime"
	"strconv"
	"testing"
)

// TestMain runs more tests side by side than there are processors: checkpoints and
// compactions rest for most of their time, here as in a node. -parallel overrides this.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(6, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	m.Run()
}
