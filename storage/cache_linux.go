package storage

import (
	"errors"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// linuxPager asks the kernel. What that refuses is read when it is touched.
type linuxPager struct{}

func systemPager() pager { return linuxPager{} }

// wholePages gives a part of a map from the beginning of its first page on.
func wholePages(mapped []byte, s span) []byte {
	return mapped[s.from&^int64(unix.Getpagesize()-1) : s.to]
}

func (linuxPager) has(mapped []byte, s span) bool {
	var states [256]byte
	size := unix.Getpagesize()
	for part := range slices.Chunk(wholePages(mapped, s), len(states)*size) {
		_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&part[0])), uintptr(len(part)), uintptr(unsafe.Pointer(&states)))
		if errno != 0 {
			return errno != unix.ENOMEM // which is for what is not mapped; where nobody may ask, nobody waits for nothing
		}
		for _, state := range states[:(len(part)+size-1)/size] {
			if state&1 == 0 {
				return false
			}
		}
	}
	return true
}

func (linuxPager) ask(mapped []byte, s span) {
	const most = 128 << 10 // of one call the kernel does no more than the disk's read-ahead
	for part := range slices.Chunk(wholePages(mapped, s), most) {
		_ = unix.Madvise(part, unix.MADV_WILLNEED)
	}
}

func (linuxPager) await(mapped []byte, s span) {
	pages := wholePages(mapped, s)
	if errors.Is(unix.Madvise(pages, unix.MADV_POPULATE_READ), unix.EINVAL) { // before Linux 5.14
		awaitEach(pages)
	}
}

// awaitEach has the kernel touch pages, so that they are waited for in a call of the system. futex(2) reads a word, and
// needs nothing but its address: told to move no waiters if the word is 0, it does nothing else.
func awaitEach(pages []byte) {
	const compareAndRequeue = 4 | 128 // FUTEX_CMP_REQUEUE_PRIVATE
	for page := range slices.Chunk(pages, unix.Getpagesize()) {
		word := unsafe.Pointer(&page[0])
		_, _, _ = unix.Syscall6(unix.SYS_FUTEX, uintptr(word), compareAndRequeue, 0, 0, uintptr(word), 0)
	}
}
