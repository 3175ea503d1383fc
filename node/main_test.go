package node

import (
	"flag"
	"runtime"
	"strconv"
	"testing"

	"github.com/parlorchat/parlor/node/folder/foldertest"
)

func TestMain(m *testing.M) {
	// The stories here wait for elections and timeouts for half of their time. -parallel overrides this.
	if !raced {
		if err := flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0)))); err != nil {
			panic(err)
		}
	}
	foldertest.RunInMemory(m)
}
