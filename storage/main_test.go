package storage

import (
	"os"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// TestMain runs more tests side by side than there are processors: checkpoints and
// compactions rest for most of their time, here as in a node.
func TestMain(m *testing.M) {
	long.Parallel(6)
	long.Properties()
	m.Run()
}

// thorough says whether this is the battery (make damage), which tries many times as much.
func thorough() bool { return os.Getenv("PARLOR_DAMAGE") != "" }
