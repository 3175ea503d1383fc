package raftfsm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft"
)

// What raft keeps of an entry beside its data (index, term, type) has no sum
// in the store below: an entry whose type turned into a no-op's would simply be
// left out. So each entry carries one in its extensions: a byte that says how,
// and a CRC-32C over all of it. The data of our own entries ends with a sum of
// its own, which stands for the rest.
const (
	sumVersion = 1
	sumSize    = 1 + 4
)

func sumOf(l *raft.Log) []byte {
	var head [17]byte
	binary.BigEndian.PutUint64(head[0:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	sum := crc32.Checksum(head[:], castagnoli)
	data := l.Data
	if l.Type == raft.LogCommand && len(data) > trailerSize {
		data = data[len(data)-trailerSize:]
	}
	sum = crc32.Update(sum, castagnoli, data)
	return binary.BigEndian.AppendUint32(append(make([]byte, 0, sumSize), sumVersion), sum)
}

// checkSum says whether an entry is as it was stored. Logs of programs that
// did not write sums yet have none.
func checkSum(l *raft.Log) error {
	if len(l.Extensions) == 0 || bytes.Equal(l.Extensions, sumOf(l)) {
		return nil
	}
	return fmt.Errorf("%w: its sum is wrong", ErrDamaged)
}
