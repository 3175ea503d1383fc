package raftfsm

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage"
)

// SnapshotStore shows raft the checkpoint in the data file as its one
// snapshot. Where raft starts from is thus read from the same transaction as
// the rows, and cannot differ from what the rows hold. Snapshots from other
// nodes pass through it on their way to FSM.Restore.
type SnapshotStore struct {
	db   *storage.DB
	tell func(error)

	mu      sync.Mutex
	arrived map[string]*received // closed by raft, not yet opened
	count   int

	coming  atomic.Int32 // snapshots from other nodes, until they are installed or dropped
	refused atomic.Pointer[refusedSnapshot]
}

// refusedSnapshot is why the last snapshot from another node could not be taken, and which
// state the table kept.
type refusedSnapshot struct {
	err  error
	kept uint64
}

var (
	_ raft.SnapshotStore = (*SnapshotStore)(nil)
	_ raft.SnapshotSink  = (*sink)(nil)
)

// NewSnapshotStore makes the snapshot store of a table. refused is told why a snapshot
// of another node was no good.
func NewSnapshotStore(db *storage.DB, refused func(error)) *SnapshotStore {
	return &SnapshotStore{db: db, tell: refused, arrived: map[string]*received{}}
}

// List implements raft.SnapshotStore.
func (s *SnapshotStore) List() ([]*raft.SnapshotMeta, error) {
	_, m := s.db.Checkpointed()
	if m.Index == 0 {
		return nil, nil
	}
	meta, err := raftMeta(m, s.db.SnapshotSize())
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

func raftMeta(m storage.Meta, size int64) (*raft.SnapshotMeta, error) {
	c, err := decodeConfiguration(m.Config)
	if err != nil {
		return nil, fmt.Errorf("checkpoint %d: %w", m.Index, err)
	}
	return &raft.SnapshotMeta{
		Version:            raft.SnapshotVersionMax,
		ID:                 fmt.Sprintf("checkpoint-%d-%d", m.Term, m.Index),
		Index:              m.Index,
		Term:               m.Term,
		Configuration:      c,
		ConfigurationIndex: m.ConfigIndex,
		Size:               size,
	}, nil
}

// decodeConfiguration: raft's own function panics.
func decodeConfiguration(b []byte) (c raft.Configuration, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("membership is corrupt: %v", p)
		}
	}()
	return raft.DecodeConfiguration(b), nil
}

// Members decodes who belongs to a group, as the meta data of a checkpoint and
// entries of the log say it; nobody, if it cannot be read.
func Members(configuration []byte) []raft.Server {
	if len(configuration) == 0 {
		return nil
	}
	c, err := decodeConfiguration(configuration)
	if err != nil {
		return nil
	}
	return c.Servers
}

// Open implements raft.SnapshotStore: the checkpoint as a stream for another
// node, or a snapshot that has arrived, for Restore.
func (s *SnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	r := s.arrived[id]
	delete(s.arrived, id)
	s.mu.Unlock()
	if r != nil {
		return r.meta, r, nil
	}
	stream, err := s.db.OpenStream()
	if err != nil {
		return nil, nil, err
	}
	meta, err := raftMeta(stream.Meta(), stream.Size())
	if err == nil && meta.Index == 0 {
		err = errors.New("there is no checkpoint yet")
	}
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("opening snapshot %s: %w", id, err), stream.Close())
	}
	return meta, stream, nil
}

// Arrived says whether id is of a snapshot from another node that waits to be
// installed.
func (s *SnapshotStore) Arrived(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.arrived[id] != nil
}

// Coming says whether a snapshot from another node is received or installed now.
// raft's main loop does nothing else meanwhile.
func (s *SnapshotStore) Coming() bool { return s.coming.Load() > 0 }

// Refused says why a snapshot from another node could not be taken, as long as the table
// has not gone on without it.
func (s *SnapshotStore) Refused() error {
	if r := s.refused.Load(); r != nil && r.kept == s.db.State().Index {
		return r.err
	}
	return nil
}

// refuse notes and tells why a snapshot could not be taken, and gives that back.
func (s *SnapshotStore) refuse(err error) error {
	s.refused.Store(&refusedSnapshot{err: err, kept: s.db.State().Index})
	s.tell(err)
	return err
}

// Create implements raft.SnapshotStore. What it is for shows later: a
// snapshot from elsewhere is written to the sink, a checkpoint of this table
// never is.
func (s *SnapshotStore) Create(version raft.SnapshotVersion, index, term uint64,
	configuration raft.Configuration, configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	if version != raft.SnapshotVersionMax {
		return nil, fmt.Errorf("snapshot version %d is not supported", version)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	s.coming.Add(1)
	return &sink{
		store: s, over: sync.OnceFunc(func() { s.coming.Add(-1) }),
		meta: raft.SnapshotMeta{
			Version: version, ID: fmt.Sprintf("incoming-%d-%d-%d", term, index, s.count),
			Index: index, Term: term,
			Configuration: configuration, ConfigurationIndex: configurationIndex,
		},
	}, nil
}

// sink takes a snapshot: one from another node through Write, or one of this
// table through snapshot.Persist.
type sink struct {
	store   *SnapshotStore
	meta    raft.SnapshotMeta
	in      *storage.Incoming // from the first Write on
	checked bool              // in was finished before it came: Ready
	written *snapshot         // by Persist
	ended   bool
	over    func() // nothing comes any more, or it never did
}

// ID implements raft.SnapshotSink.
func (k *sink) ID() string { return k.meta.ID }

// Write implements io.Writer for a snapshot from another node.
func (k *sink) Write(p []byte) (int, error) {
	if k.ended {
		return 0, errors.New("writing to a closed snapshot")
	}
	if k.in == nil {
		if err := k.checkNewer(); err != nil {
			return 0, k.store.refuse(err)
		}
		in, err := k.store.db.Receive()
		if err != nil {
			return 0, k.store.refuse(err)
		}
		k.in = in
	}
	n, err := k.in.Write(p)
	k.meta.Size += int64(n)
	if err != nil {
		return n, k.store.refuse(err)
	}
	return n, nil
}

// checkNewer refuses a snapshot that would take entries away which this member has
// acknowledged. One of a later term may be of a lower index: then the table is that of a restore
// which the group has not taken, and a majority has all that it has taken without this member.
func (k *sink) checkNewer() error {
	if st := k.store.db.State(); k.meta.Index < st.Index && k.meta.Term <= st.Term {
		return fmt.Errorf("the snapshot is of entry %d in term %d, this member's state of entry %d in term %d", k.meta.Index, k.meta.Term, st.Index, st.Term)
	}
	return nil
}

// position is what the snapshot is filed under.
func (k *sink) position() storage.Meta {
	return storage.Meta{
		Index: k.meta.Index, Term: k.meta.Term,
		Config: raft.EncodeConfiguration(k.meta.Configuration), ConfigIndex: k.meta.ConfigurationIndex,
	}
}

// Close implements raft.SnapshotSink. A snapshot from another node is checked
// and put on disk. For a checkpoint everything was done by Persist; if the
// table was replaced since, raft must not believe in the checkpoint.
func (k *sink) Close() error {
	if k.ended {
		return nil
	}
	k.ended = true
	switch {
	case k.in != nil:
		if err := k.finish(); err != nil {
			k.over()
			return errors.Join(k.store.refuse(err), k.in.Discard())
		}
		meta := k.meta
		k.store.mu.Lock()
		k.store.arrived[meta.ID] = &received{in: k.in, meta: &meta, over: k.over}
		k.store.mu.Unlock()
		return nil
	case k.written == nil:
		k.over()
		return errors.New("closing a snapshot that nothing was written to")
	}
	return k.written.file()
}

func (k *sink) finish() error {
	m := k.position()
	if k.checked {
		return k.in.Refile(m)
	}
	return k.in.Finish(&m)
}

// Cancel implements raft.SnapshotSink.
func (k *sink) Cancel() error {
	if k.ended {
		return nil
	}
	k.ended = true
	k.over()
	if k.in == nil {
		return nil
	}
	return k.in.Discard()
}

// received is a snapshot from another node on its way to FSM.Restore, which
// knows it and does not read it.
type received struct {
	in   *storage.Incoming
	meta *raft.SnapshotMeta
	over func()
}

// Read implements io.Reader.
func (r *received) Read([]byte) (int, error) {
	return 0, errors.New("an arrived snapshot is installed, not read")
}

// Close drops the snapshot unless it was installed.
func (r *received) Close() error {
	r.over()
	return r.in.Discard()
}

// snapshot is a frozen table.
type snapshot struct {
	checkpoint *storage.Checkpoint
	filing     *sync.Mutex // the FSM's
	holds      bool
}

// Persist implements raft.FSMSnapshot: it writes the frozen rows to the data
// file, together with what raft files them under. raft shortens its log only
// after that.
func (s *snapshot) Persist(to raft.SnapshotSink) error {
	k, ok := to.(*sink)
	if !ok {
		return fmt.Errorf("a checkpoint goes to the table's own snapshot store, not to a %T", to)
	}
	k.over()
	m := k.position()
	_, before := k.store.db.Checkpointed()
	m.Logged = before.Logged || m.Index > before.Index // else it came from elsewhere, and nothing since
	if err := s.checkpoint.Write(m); err != nil {
		return err
	}
	k.written = s
	return nil
}

// file fails if the table was replaced since Persist, and keeps it from that until Release.
func (s *snapshot) file() error {
	s.filing.Lock()
	if s.holds = true; s.checkpoint.Stale() {
		return storage.ErrStale
	}
	return nil
}

// Release implements raft.FSMSnapshot.
func (s *snapshot) Release() {
	s.checkpoint.Release()
	if s.holds {
		s.holds = false
		s.filing.Unlock()
	}
}
