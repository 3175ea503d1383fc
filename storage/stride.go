package storage

import "time"

// The log's appends stand in one queue with the pages of a transaction. A disk that takes 500 requests a second, as small
// volumes of clouds do, needs a second for a whole step of scattered ones. So steps are as long as the disk has been fast.

const (
	// A transaction is to keep the disk for briefHold; for pressedHold when writers wait for the checkpoint anyway.
	briefHold   = 50 * time.Millisecond
	pressedHold = 250 * time.Millisecond
	// leastPages is what a transaction may write on any disk: each has two syncs and the way from the root besides.
	leastPages = 32
	// firstPageTime is what a page is believed to take before any was written.
	firstPageTime = time.Millisecond
	// trustGain is the part of its time by which a page may become faster with each transaction. It becomes slower at
	// once: the next pages may lie apart where the last ones lay together.
	trustGain = 16
)

// stride knows how long the disk takes for a page of a transaction. It is guarded by DB.disk.
type stride struct{ pageTime time.Duration }

// note is told of a transaction that has changed so many pages, and of its time at the disk.
func (s *stride) note(pages int64, took time.Duration) {
	if pages >= leastPages/2 { // of fewer it is the time of the syncs
		s.pageTime = max(took/time.Duration(pages), s.pageTime-s.pageTime/trustGain, 1)
	}
}

// pages is how many a transaction writes in a time, and leastPages at least.
func (s *stride) pages(within time.Duration) int {
	return max(int(within/s.pageTime), leastPages)
}

// shorten gives the pages of a step: usual ones on a disk that is fast.
func (s *stride) shorten(usual int, pressed bool) int {
	hold := briefHold
	if pressed {
		hold = pressedHold
	}
	return min(usual, s.pages(hold))
}
