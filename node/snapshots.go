package node

import (
	"io"
	"log/slog"

	"github.com/hashicorp/raft"
)

// sentSnapshots is the snapshot store of a member that may be in quarantine:
// then no other member gets its table. It counts what comes and goes.
type sentSnapshots struct {
	raft.SnapshotStore
	serves  func() error
	arrived func(id string) bool
	coming  func() bool
	refused func() error
	metrics *nodeMetrics
	log     *slog.Logger
}

// Open is part of raft.SnapshotStore.
func (s sentSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	arrived := s.arrived(id)
	if err := s.serves(); err != nil && !arrived {
		return nil, nil, err
	}
	meta, r, err := s.SnapshotStore.Open(id)
	if err != nil {
		return nil, nil, err
	}
	if arrived {
		s.metrics.snapshotsIn.Inc()
		s.metrics.bytesIn.AddInt64(meta.Size)
		return meta, r, nil
	}
	s.metrics.snapshotsSent.Inc()
	s.log.Info("sending the table to a member that is further behind than the log reaches", "index", meta.Index, "bytes", meta.Size)
	return meta, sentStream{r, s.metrics}, nil
}

// sentStream is a table on its way to another member.
type sentStream struct {
	io.ReadCloser
	metrics *nodeMetrics
}

// Read implements io.Reader.
func (s sentStream) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	s.metrics.bytesSent.Add(n)
	return n, err
}
