package node

import (
	"testing"

	"github.com/parlorchat/parlor/node/folder/foldertest"
	"github.com/parlorchat/parlor/testdata/long"
)

func TestMain(m *testing.M) {
	long.Parallel(4)
	foldertest.RunInMemory(m)
}
