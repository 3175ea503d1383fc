package storage

import (
	"flag"
	"os"
	"runtime"
	"strconv"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// TestMain runs more tests side by side than there are processors: checkpoints and
// compactions rest for most of their time, here as in a node. -parallel overrides this.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", strconv.Itoa(max(6, runtime.GOMAXPROCS(0)))); err != nil {
		panic(err)
	}
	long.Properties()
	m.Run()
}

// thorough says whether this is the battery (make damage), which tries many times as much.
func thorough() bool { return os.Getenv("PARLOR_DAMAGE") != "" }
