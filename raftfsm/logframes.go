package raftfsm

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
)

// Frames of a segment of the log below (raft-wal's format): 8 bytes that say
// the type and the length, or for a commit the CRC-32C of all since the commit
// before; then the payload, filled up to 8 bytes.
const (
	segmentHeader = 32
	frameHeader   = 8
	frameEntry    = 1
	frameIndex    = 2
	frameCommit   = 3
)

// segmentFile is what a segment's file holds.
type segmentFile struct {
	path         string
	used         []byte // without the zeros at its end
	good, latest int    // see goodPrefix
}

func readSegment(path string) (s segmentFile, err error) {
	s.path = path
	s.used, err = readUsed(path)
	s.good, s.latest = goodPrefix(s.used)
	return s, err
}

// checkRest says whether nothing whole follows the good appends.
func (s segmentFile) checkRest() error {
	if at := laterAppend(s.used, s.good); at > 0 {
		return damaged(s.path, fmt.Errorf("it does not make sense at byte %d, but goes on at byte %d: the disk has changed what was written", s.good, at))
	}
	return nil
}

// frames counts the entries of whole appends, and says where the index
// begins, behind its head; 0 if there is none.
func (s segmentFile) frames() (entries, index uint64) {
	b := s.used[:s.good]
	for at := segmentHeader; at+frameHeader <= len(b); {
		n := int(binary.LittleEndian.Uint32(b[at+4:]))
		switch b[at] {
		case frameEntry:
			entries++
		case frameIndex:
			index = uint64(at + frameHeader)
		default: // a commit, whose length is a sum
			n = 0
		}
		at += frameHeader + (n+7)&^7
	}
	return entries, index
}

// readUsed reads a file without the zeros at its end: segments are as long as
// they may become from the beginning.
func readUsed(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	length, err := usedLength(f) // first: a slice that grows takes five times the memory, and most of a start's time
	if err != nil {
		return nil, err
	}
	used := make([]byte, length)
	_, err = f.ReadAt(used, 0)
	return used, err
}

// usedLength is where the zeros at the end of a segment begin, with those that its last frame may end with.
func usedLength(f io.Reader) (used int, err error) {
	chunk, none := make([]byte, 256<<10), make([]byte, 256<<10)
	for size := 0; ; {
		n, err := io.ReadFull(f, chunk)
		if !bytes.Equal(chunk[:n], none[:n]) {
			used = size + len(bytes.TrimRight(chunk[:n], "\x00"))
		}
		if size += n; errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return min(used+frameHeader, size), nil
		}
		if err != nil {
			return 0, err
		}
	}
}

// goodPrefix is how many bytes of a segment are whole appends, and where the
// latest of them begins.
func goodPrefix(b []byte) (good, latest int) {
	begin := 0 // the first append includes the header of the file
	at := segmentHeader
	for {
		end := wholeAppend(b, begin, at)
		if end == 0 {
			return good, latest
		}
		latest = begin
		good, begin, at = end, end, end
	}
}

// wholeAppend gives the end of the append whose sum begins at begin and whose
// frames begin at at; 0 if there is none, or its sum is wrong.
func wholeAppend(b []byte, begin, at int) (end int) {
	for at+frameHeader <= len(b) {
		h := b[at : at+frameHeader]
		switch h[0] {
		case frameEntry, frameIndex:
			n := int(binary.LittleEndian.Uint32(h[4:]))
			if n > len(b)-at-frameHeader {
				return 0
			}
			at += frameHeader + (n+7)&^7
		case frameCommit:
			if crc32.Checksum(b[begin:at], castagnoli) != binary.LittleEndian.Uint32(h[4:]) {
				return 0
			}
			return at + frameHeader
		default:
			return 0
		}
	}
	return 0
}

// laterAppend finds a whole append beyond a place; 0 if there is none.
func laterAppend(b []byte, from int) int {
	for at := from + frameHeader; at+frameHeader <= len(b); at += frameHeader {
		if [4]byte(b[at:]) == [4]byte{frameEntry} && wholeAppend(b, at, at) > 0 {
			return at
		}
	}
	return 0
}
