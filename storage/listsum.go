package storage

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
)

// bbolt believes its list of free pages. With one bit of it turned over, the next checkpoint writes over a page
// that is used: rows are gone, and those in their place have good sums. The list is made after the last moment at
// which a transaction could put a sum into the file, so the sum is in a file beside it, and names the transaction.
// That file is not synced, and nothing depends on it: without it the list is believed, and a wrong one costs the time
// to find the free pages anew.

// listSumName has what the first pages said (40 bytes), and a CRC-32 of the pages of the list.
const (
	listSumName = "free.sum"
	listSumSize = 5*8 + crc32.Size
)

// sumOfList gives what that file should hold; nil if the data file has no list, or cannot be read.
func sumOfList(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }()
	m, ok := findBoltMeta(f)
	if !ok || m.freelist == noList {
		return nil
	}
	return m.sumOfList(f)
}

// sumOfList is that of a state which has a list.
func (m boltMeta) sumOfList(f io.ReaderAt) []byte {
	at, head := int64(m.freelist)*m.pageSize, make([]byte, pageHeader)
	if _, err := f.ReadAt(head, at); err != nil {
		return nil
	}
	pages, sum := 1+int64(binary.NativeEndian.Uint32(head[12:])), crc32.NewIEEE()
	if _, err := io.Copy(sum, io.NewSectionReader(f, at, pages*m.pageSize)); err != nil {
		return nil
	}
	var note []byte
	for _, n := range []uint64{uint64(m.pageSize), m.root, m.freelist, m.pages, m.tx} {
		note = binary.BigEndian.AppendUint64(note, n)
	}
	return sum.Sum(note)
}

// summedMeta gives the state that a sum is of.
func summedMeta(sum []byte) boltMeta {
	u := func(i int) uint64 { return binary.BigEndian.Uint64(sum[8*i:]) }
	return boltMeta{pageSize: int64(u(0)), root: u(1), freelist: u(2), pages: u(3), tx: u(4)}
}

func listSumPath(path string) string { return filepath.Join(filepath.Dir(path), listSumName) }

// noteList keeps the sum of a list that has just been written, and gives it. It writes in place: that takes no room, and
// makes no file system flush anything.
func noteList(path string) []byte {
	note := sumOfList(path)
	if note == nil {
		return nil
	}
	if f, err := os.OpenFile(listSumPath(path), os.O_WRONLY|os.O_CREATE, 0o600); err == nil {
		_, _ = f.Write(note)
		_ = f.Close()
	}
	return note
}

// listHasChanged says whether a data file's list is known not to be as it was written.
func listHasChanged(path string) bool {
	noted, _ := os.ReadFile(listSumPath(path))
	now := sumOfList(path)
	of := len(now) - crc32.Size
	return now != nil && len(noted) == len(now) && bytes.Equal(noted[:of], now[:of]) && !bytes.Equal(noted[of:], now[of:])
}
