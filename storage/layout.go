package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math"
)

// bbolt tells how many pages of a file are free, but not which. So its list of
// them is read here, where the last transaction wrote it. All of it is checked: a
// layout that is not understood has no free pages. It is written here for relist alone.

// span is a part of a data file, in bytes.
type span struct{ from, to int64 }

const (
	boltMagic    = 0xED0CDAED
	boltVersion  = 2
	pageHeader   = 16   // id (8), flags (2), count (2), overflow (4)
	freelistFlag = 0x10 // of the page with the list
	longList     = 0xFFFF
	metaLen      = 56 // without its sum
	noList       = math.MaxUint64
)

// boltMeta is what a file's first two pages say: the later one counts.
type boltMeta struct {
	pageSize int64
	root     uint64 // page that the buckets are found from
	freelist uint64 // page that the list begins at, or noList
	pages    uint64 // that the file has
	tx       uint64 // transaction that wrote it
}

// size is that of the file in bytes.
func (m boltMeta) size() int64 { return int64(m.pages) * m.pageSize }

// pagesFor is how many pages so many bytes take.
func (m boltMeta) pagesFor(bytes int64) uint64 { return uint64((bytes + m.pageSize - 1) / m.pageSize) }

// readBoltMeta reads one of the first two pages.
func readBoltMeta(page []byte) (m boltMeta, ok bool) {
	if len(page) < pageHeader+metaLen+8 {
		return m, false
	}
	b, n := page[pageHeader:], binary.NativeEndian
	m = boltMeta{pageSize: int64(n.Uint32(b[8:])), root: n.Uint64(b[16:]), freelist: n.Uint64(b[32:]), pages: n.Uint64(b[40:]), tx: n.Uint64(b[48:])}
	return m, n.Uint32(b) == boltMagic && n.Uint32(b[4:]) == boltVersion && n.Uint64(b[metaLen:]) == boltSum(b)
}

// boltSum is what follows the bytes of a boltMeta.
func boltSum(meta []byte) uint64 {
	sum := fnv.New64a()
	_, _ = sum.Write(meta[:metaLen])
	return sum.Sum64()
}

// lastBoltMeta gives what the last transaction wrote.
func lastBoltMeta(f io.ReaderAt, pageSize int) (last boltMeta, err error) {
	page := make([]byte, pageSize)
	for i := range int64(2) {
		if _, err := f.ReadAt(page, i*int64(pageSize)); err != nil {
			return last, err
		}
		if m, ok := readBoltMeta(page); ok && m.tx >= last.tx {
			last = m
		}
	}
	if last.pageSize != int64(pageSize) {
		return last, errors.New("its first pages are not understood")
	}
	return last, nil
}

// findBoltMeta is lastBoltMeta for who does not know the size of pages.
func findBoltMeta(f io.ReaderAt) (m boltMeta, ok bool) {
	for size := 1 << 10; size <= boltHead/2; size *= 2 {
		if m, err := lastBoltMeta(f, size); err == nil {
			return m, true
		}
	}
	return m, false
}

// before gives what the other of the first two pages says, if that is of the transaction before m.
func (m boltMeta) before(f io.ReaderAt) (other boltMeta, ok bool) {
	page := make([]byte, m.pageSize)
	if _, err := f.ReadAt(page, int64((m.tx+1)%2)*m.pageSize); err != nil {
		return other, false
	}
	other, ok = readBoltMeta(page)
	return other, ok && other.tx+1 == m.tx && other.pageSize == m.pageSize
}

// listPages makes a list of free pages that is to lie behind all others.
func (m boltMeta) listPages(free []uint64) []byte {
	n := binary.NativeEndian
	pages := int64(pageHeader+8+8*len(free))/m.pageSize + 1
	b := make([]byte, 0, pages*m.pageSize)
	b = n.AppendUint64(b, m.pages)
	b = n.AppendUint16(b, freelistFlag)
	b = n.AppendUint16(b, uint16(min(len(free), longList)))
	b = n.AppendUint32(b, uint32(pages-1))
	if len(free) >= longList {
		b = n.AppendUint64(b, uint64(len(free)))
	}
	for _, id := range free {
		b = n.AppendUint64(b, id)
	}
	return b[:cap(b)]
}

// next gives what the transaction with the number tx, which leads to the root, list and pages of to, would
// write at last, and where: the two first pages take turns.
func (m boltMeta) next(f io.ReaderAt, to boltMeta, tx uint64) (page []byte, at int64, err error) {
	page = make([]byte, m.pageSize)
	if _, err := f.ReadAt(page, int64(m.tx%2)*m.pageSize); err != nil {
		return nil, 0, err
	}
	if there, ok := readBoltMeta(page); !ok || there != m {
		return nil, 0, errors.New("its first pages are not in the order of their transactions")
	}
	b, n, id := page[pageHeader:], binary.NativeEndian, tx%2
	n.PutUint64(page, id)
	n.PutUint64(b[16:], to.root)
	n.PutUint64(b[32:], to.freelist)
	n.PutUint64(b[40:], to.pages)
	n.PutUint64(b[48:], tx)
	n.PutUint64(b[metaLen:], boltSum(b))
	return page, int64(id) * m.pageSize, nil
}

// freeSpans gives what no row of the state that m is of lies in, in order.
// Readers of earlier states may look there.
func (m boltMeta) freeSpans(f io.ReaderAt) ([]span, error) {
	head := make([]byte, pageHeader+8)
	at := int64(m.freelist) * m.pageSize
	if _, err := f.ReadAt(head, at); err != nil {
		return nil, fmt.Errorf("reading the list of free pages: %w", err)
	}
	n := binary.NativeEndian
	if n.Uint64(head) != m.freelist || n.Uint16(head[8:]) != freelistFlag {
		return nil, errors.New("there is no list of free pages where it should be")
	}
	count := uint64(n.Uint16(head[10:]))
	at += pageHeader
	if count == longList {
		count = n.Uint64(head[pageHeader:])
		at += 8
	}
	if count > m.pages {
		return nil, errors.New("the list of free pages is longer than the file")
	}
	ids := make([]byte, 8*count)
	if _, err := f.ReadAt(ids, at); err != nil {
		return nil, fmt.Errorf("reading the list of free pages: %w", err)
	}
	var spans []span
	for ; len(ids) > 0; ids = ids[8:] {
		id := n.Uint64(ids)
		from := int64(id) * m.pageSize
		last := len(spans) - 1
		switch {
		case id < 2 || id >= m.pages || last >= 0 && from < spans[last].to:
			return nil, fmt.Errorf("the list of free pages has page %d, of %d, where it cannot be", id, m.pages)
		case last >= 0 && from == spans[last].to:
			spans[last].to += m.pageSize
		default:
			spans = append(spans, span{from, from + m.pageSize})
		}
	}
	return spans, nil
}
