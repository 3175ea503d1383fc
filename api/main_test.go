package api_test

import (
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

func TestMain(m *testing.M) {
	long.Parallel(4)
	m.Run()
}
