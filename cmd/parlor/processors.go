package main

import (
	"os"
	"runtime"
)

// leastProcessors is how many the runtime has on a machine with one, as in a container that is given less than two. The thread that waits
// for the sockets of Redis clients, or for the disk, keeps one meanwhile: if that is the only one, each write waits a millisecond for it.
const leastProcessors = 2

// setProcessors sees to that, unless the environment says a number.
func setProcessors() {
	if os.Getenv("GOMAXPROCS") == "" && runtime.GOMAXPROCS(0) < leastProcessors {
		runtime.GOMAXPROCS(leastProcessors)
	}
}
