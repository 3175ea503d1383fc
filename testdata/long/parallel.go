package long

import (
	"flag"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
)

// Parallel has n tests run at a time, also on fewer processors, unless -parallel is given. It is for TestMain,
// before flags are parsed, in packages whose tests wait for much of their time. Under the race detector
// they compute instead, and it does nothing.
func Parallel(n int) {
	if !Raced() {
		_ = flag.Set("test.parallel", strconv.Itoa(max(n, runtime.GOMAXPROCS(0)))) // it takes any number
	}
}

// Raced says whether the race detector is built in.
func Raced() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
