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

// On a machine with two, one is soon kept by the state machine, a checkpoint or the garbage collector, and the other by a
// thread that waits. Under pipelines a core is then idle beside work that could be done. With more of them it is the system
// that chooses who runs. That is not for always: each goroutine that is woken then wakes a thread, which makes
// single commands and chats slower.
const smallMachine, pipeliningProcessors = 2, 4

// spareProcessors gives what is to be told of pipelines (resp.Config.Pipelining); nil if the environment says a number, or
// the machine is another. On a large one that has a quota of two, more threads would only use that up sooner.
func spareProcessors() func(pipelining bool) {
	if os.Getenv("GOMAXPROCS") != "" || runtime.NumCPU() != smallMachine {
		return nil
	}
	return func(pipelining bool) {
		if pipelining {
			runtime.GOMAXPROCS(pipeliningProcessors)
		} else {
			runtime.SetDefaultGOMAXPROCS()
		}
	}
}
