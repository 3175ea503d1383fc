// Package foldertest is for tests that make data folders by the hundred, and cut no power.
package foldertest

import (
	"flag"
	"os"
	"testing"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/testdata/long"
)

// RunInMemory is for TestMain. It puts temporary folders into memory where there is room. They stay on the disk for
// benchmarks, where TMPDIR is set, and under the race detector: the disk's pauses bring other orders of events about.
func RunInMemory(m *testing.M) {
	const memory = "/dev/shm"
	flag.Parse()
	measuring := flag.Lookup("test.bench").Value.String() != ""
	if !long.Raced() && !measuring && os.Getenv("TMPDIR") == "" && folder.DiskOf(memory).Free > 4<<30 {
		if dir, err := os.MkdirTemp(memory, "parlor"); err == nil { // else the disk will do
			defer os.RemoveAll(dir)
			if err := os.Setenv("TMPDIR", dir); err != nil {
				panic(err)
			}
		}
	}
	m.Run()
}
