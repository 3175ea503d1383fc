package raftfsm

import (
	"sync"

	"github.com/hashicorp/raft-wal/types"
)

// raft-wal goes on reading a full file through the writer that filled it, and that keeps a buffer as large as its
// largest append. With large entries a third of the log would so be in memory, however long it grows for a member
// that is behind. So a file that is full is opened anew, as after a start.

// sealingFiler makes segments that let go of their writer.
type sealingFiler struct{ types.SegmentFiler }

// Create implements types.SegmentFiler.
func (f sealingFiler) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := f.SegmentFiler.Create(info)
	if err != nil {
		return nil, err
	}
	return &sealingSegment{filer: f.SegmentFiler, info: info, now: w}, nil
}

// sealingSegment is a types.SegmentWriter. raft-wal writes from one goroutine at a time, and reads from any.
type sealingSegment struct {
	filer types.SegmentFiler
	info  types.SegmentInfo

	mu  sync.RWMutex // against who reads while now is changed
	now types.SegmentWriter
}

func (s *sealingSegment) Append(entries []types.LogEntry) error {
	if err := s.now.Append(entries); err != nil {
		return err
	}
	if sealed, indexStart, _ := s.now.Sealed(); sealed {
		s.reopen(indexStart)
	}
	return nil
}

// reopen only spares memory: the entries are on disk whatever fails here, and the writer can read them too.
func (s *sealingSegment) reopen(indexStart uint64) {
	writer, info := s.now, s.info
	info.IndexStart, info.MaxIndex = indexStart, writer.LastIndex()
	reader, err := s.filer.Open(info)
	if err != nil {
		return
	}
	s.mu.Lock()
	s.now = sealedSegment{reader, info}
	s.mu.Unlock()
	_ = writer.Close()
}

func (s *sealingSegment) Sealed() (bool, uint64, error) { return s.now.Sealed() }
func (s *sealingSegment) ForceSeal() (uint64, error)    { return s.now.ForceSeal() }

func (s *sealingSegment) GetLog(index uint64) (*types.PooledBuffer, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.now.GetLog(index)
}

func (s *sealingSegment) LastIndex() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.now.LastIndex()
}

func (s *sealingSegment) Close() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.now.Close()
}

// sealedSegment answers as a writer does whose file is full.
type sealedSegment struct {
	types.SegmentReader
	info types.SegmentInfo
}

func (s sealedSegment) Append([]types.LogEntry) error { return types.ErrSealed }
func (s sealedSegment) Sealed() (bool, uint64, error) { return true, s.info.IndexStart, nil }
func (s sealedSegment) ForceSeal() (uint64, error)    { return s.info.IndexStart, nil }
func (s sealedSegment) LastIndex() uint64             { return s.info.MaxIndex }
