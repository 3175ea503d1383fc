package node

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// dropSockets closes all connections and ports of a process that is about to exit. The exit would, but only when the last
// thread has ended, and one that waits for a disk that hangs does not: clients would wait as long, and new ones be let in to wait.
func dropSockets() {
	const all = "/proc/self/fd"
	// It takes the place of each. A number that became free could be a file's next, and a reply be written into that.
	inert, err := unix.Open(all, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return
	}
	for range 2 { // who was accepted during the first round
		open, _ := os.ReadDir(all) // what has been read is of use
		for _, e := range open {
			// Not by stat, which would ask the disk. Standard output and error may be sockets, and stay.
			if fd, _ := strconv.Atoi(e.Name()); fd > unix.Stderr {
				if _, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE); err == nil {
					_ = unix.Dup3(inert, fd, 0)
				}
			}
		}
	}
}
