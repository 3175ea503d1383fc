package redis_test

import (
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

func TestMain(m *testing.M) {
	long.Properties()
	m.Run()
}
