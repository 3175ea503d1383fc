package folder

import (
	"syscall"
	"testing"
)

func TestRoomIsCountedInTheUnitOfTheFileSystem(t *testing.T) {
	if unit := blockOf(&syscall.Statfs_t{Frsize: 4 << 10, Bsize: 1 << 20}); unit != 4<<10 {
		t.Errorf("one that likes to be written a megabyte at a time counts in %d", unit)
	}
	if unit := blockOf(&syscall.Statfs_t{Bsize: 512}); unit != 512 {
		t.Errorf("one that names no unit counts in %d", unit)
	}
}
