package node

import (
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/parlorchat/parlor/node/folder/foldertest"
	"github.com/parlorchat/parlor/testdata/long"
)

func TestMain(m *testing.M) {
	const races = "races.txt"
	if long.Raced() && !strings.Contains(os.Getenv("GORACE"), races) {
		log.Printf("the known race in raft may be reported: %v", restartKnowingRaces(filepath.Join("..", "testdata", races)))
	}
	long.Parallel(4)
	foldertest.RunInMemory(m)
}

// restartKnowingRaces gives the race detector a list of races, which it reads only when a process starts.
// It returns only if it cannot.
func restartKnowingRaces(list string) error {
	list, err := filepath.Abs(list)
	if err != nil {
		return err
	}
	if _, err := os.Stat(list); err != nil { // the detector would end the process
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	if err := os.Setenv("GORACE", fmt.Sprintf(`%s suppressions="%s"`, os.Getenv("GORACE"), list)); err != nil {
		return err
	}
	return syscall.Exec(self, os.Args, os.Environ())
}
