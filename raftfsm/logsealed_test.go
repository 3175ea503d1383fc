package raftfsm

import (
	"bytes"
	"runtime"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
)

// A member is behind and reads the log, which grows by large entries meanwhile.
func TestFullFilesOfTheLogKeepNoMemory(t *testing.T) {
	const entries, size = 40, 1 << 20
	inUse := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	dataOf := func(index uint64) []byte { return bytes.Repeat([]byte{byte(index)}, size) }
	log := openWAL(t, memory(t), 2*size)
	defer func() { _ = log.Close() }()
	read := func(index uint64) {
		var l raft.Log
		if err := log.GetLog(index, &l); err != nil || !bytes.Equal(l.Data, dataOf(index)) {
			t.Errorf("entry %d is not what was written: %v", index, err)
		}
	}
	before := inUse()
	for index := uint64(1); index <= entries; index++ {
		var reader sync.WaitGroup
		if index > 1 {
			reader.Go(func() { read(index - 1) })
		}
		if err := log.StoreLog(&raft.Log{Index: index, Term: 1, Data: dataOf(index)}); err != nil {
			t.Fatal(err)
		}
		reader.Wait()
	}
	if took := inUse() - before; took > entries*size/4 {
		t.Errorf("a log of %d MB takes %d MB of memory", entries*size>>20, took>>20)
	}
	for index := range uint64(entries) {
		read(index + 1)
	}
}
