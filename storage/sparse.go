package storage

import (
	"bytes"
	"io"
	"os"
)

// SparseFile is a new file with holes where zeros were written: they take no room on the
// disk. It goes there as it grows, so that others do not wait for all of it at once.
type SparseFile struct {
	f      steadyFile
	filled int64 // bytes that are no holes
	length int64 // of the file, until Sync
}

// NewSparseFile writes to an empty file. What was written can be read at once, but zeros may follow it until Sync.
func NewSparseFile(f *os.File) *SparseFile { return &SparseFile{f: steadyFile{File: f}} }

// Write implements io.Writer.
func (s *SparseFile) Write(p []byte) (n int, err error) {
	err = s.lengthen(s.f.written + int64(len(p)))
	for n < len(p) && err == nil {
		size, zeros := s.piece(p[n:])
		if zeros {
			_, err = s.f.Seek(int64(size), io.SeekCurrent)
			s.f.written += int64(size)
		} else {
			size, err = s.f.Write(p[n : n+size])
			s.filled += int64(size)
		}
		n += size
	}
	return n, err
}

// lengthenBy is how far the end of a SparseFile is ahead of what is written, at most.
const lengthenBy = 4 << 20

// lengthen puts the end of the file behind what is about to be written. For a file that is written
// at its end XFS takes as much again of the disk, up to 8 GB: a snapshot that fits would be refused half-way.
func (s *SparseFile) lengthen(to int64) error {
	if to <= s.length {
		return nil
	}
	s.length = to + lengthenBy
	return s.f.Truncate(s.length)
}

// Sync puts the file on disk.
func (s *SparseFile) Sync() error {
	s.length = s.f.written
	if err := s.f.Truncate(s.length); err != nil {
		return err
	}
	return s.f.Sync()
}

// Close closes the file.
func (s *SparseFile) Close() error { return s.f.Close() }

// Name is that of the file.
func (s *SparseFile) Name() string { return s.f.Name() }

const holeBlock = 4 << 10 // file systems have larger ones, or these

// piece gives the length of what comes next of p: zeros, which are left out of the
// file, or not.
func (s *SparseFile) piece(p []byte) (n int, zeros bool) {
	var none [holeBlock]byte
	for n < len(p) {
		at := s.f.written + int64(n)
		block := p[n:min(len(p), n+int(holeBlock-at%holeBlock))]
		if z := bytes.Equal(block, none[:len(block)]); n == 0 {
			zeros = z
		} else if z != zeros {
			break
		}
		n += len(block)
	}
	return n, zeros
}
