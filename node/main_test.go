package node

import (
	"testing"

	"github.com/parlorchat/parlor/node/folder/foldertest"
)

func TestMain(m *testing.M) { foldertest.RunInMemory(m) }
