package node

import (
	"flag"
	"os"
	"testing"

	"github.com/parlorchat/parlor/node/folder"
)

// TestMain puts the members' folders into memory where there is room: the tests make
// some five hundred members, and cut no power. They stay on the disk for benchmarks, where
// TMPDIR is set, and under the race detector: its pauses bring other orders of events about.
func TestMain(m *testing.M) {
	const memory = "/dev/shm"
	flag.Parse()
	measuring := flag.Lookup("test.bench").Value.String() != ""
	if slowness == 1 && !measuring && os.Getenv("TMPDIR") == "" && folder.DiskOf(memory).Free > 4<<30 {
		if dir, err := os.MkdirTemp(memory, "parlor"); err == nil { // else the disk will do
			defer os.RemoveAll(dir)
			if err := os.Setenv("TMPDIR", dir); err != nil {
				panic(err)
			}
		}
	}
	m.Run()
}
