package simulation

import (
	"bytes"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"

	"github.com/hashicorp/raft"
)

// state is what the entries up to one have come to.
type state struct {
	Index, Term uint64
	Sum         uint32
	Restored    bool // from a backup, and no entry has come since: the group may yet go on without it
}

func (s state) position() position { return position{s.Index, s.Term} }

// table is a process's raft.FSM and raft.SnapshotStore: the one snapshot is the last checkpoint.
type table struct{ *process }

func (p *process) state() state { return *p.applied.Load() }

func (p *process) checkpointed() (at position) {
	p.look(func(d *disk) { at = d.table.position() })
	return at
}

func (t table) Apply(l *raft.Log) any {
	t.dawdle()
	t.comeTo(state{Index: l.Index, Term: l.Term, Sum: crc32.Update(t.state().Sum, crc32.IEEETable, l.Data)})
	return nil
}

func (t table) ApplyBatch(logs []*raft.Log) []any {
	for _, l := range logs {
		t.Apply(l)
	}
	return make([]any, len(logs))
}

func (t table) comeTo(s state) {
	if t.lives() && !s.Restored {
		if was := t.state(); s.Index < was.Index && !was.Restored {
			t.history.violate("a state goes back: that of %s from %v to %v", t.id, was.position(), s.position())
		}
		t.history.applies(t.id, s)
		t.group.checkDurable()
	}
	t.applied.Store(&s)
	select {
	case t.further <- struct{}{}:
	default:
	}
}

func (t table) Snapshot() (raft.FSMSnapshot, error) {
	return &frozen{state: t.state(), installs: t.installs.Load()}, nil
}

func (t table) Restore(from io.ReadCloser) error {
	var s state
	if err := json.NewDecoder(from).Decode(&s); err != nil {
		return err
	}
	s.Index, s.Term = t.arrived.meta.Index, t.arrived.meta.Term
	t.filing <- struct{}{}
	defer func() { <-t.filing }()
	t.write(t.weather().crash/10, func(d *disk) {
		t.note("installs %v", s.position())
		t.installs.Add(1)
		d.meta, d.table = t.arrived.meta, s
	})
	if chance(t.weather().crash) {
		t.end("it is killed with a new table and its old log")
	}
	t.comeTo(s)
	return nil
}

func (t table) List() ([]*raft.SnapshotMeta, error) {
	if meta, _, _ := t.Open(""); meta.Index > 0 {
		return []*raft.SnapshotMeta{meta}, nil
	}
	return nil, nil
}

func (t table) Open(id string) (meta *raft.SnapshotMeta, _ io.ReadCloser, err error) {
	if id == arrivedID {
		return &t.arrived.meta, io.NopCloser(t.arrived), nil
	}
	var data []byte
	t.look(func(d *disk) {
		meta = new(d.meta)
		data, err = json.Marshal(d.table)
	})
	meta.Size = int64(len(data))
	return meta, io.NopCloser(bytes.NewReader(data)), err
}

func (t table) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{of: t.process, meta: raft.SnapshotMeta{Version: v, Index: index, Term: term, Configuration: c, ConfigurationIndex: at}}, nil
}

// sink takes a snapshot of another member, or is given to Persist.
type sink struct {
	bytes.Buffer
	of     *process
	meta   raft.SnapshotMeta
	frozen *frozen // by Persist
}

const arrivedID = "arrived"

func (k *sink) ID() string    { return arrivedID }
func (k *sink) Cancel() error { return nil }

func (k *sink) Close() error {
	if k.frozen != nil {
		k.of.filing <- struct{}{}
		if k.frozen.filing = k.of.filing; k.frozen.installs != k.of.installs.Load() {
			return errors.New("the table was replaced since the checkpoint began")
		}
		k.of.dawdle()
		return nil
	}
	if s := k.of.state(); k.meta.Index < s.Index && k.meta.Term <= s.Term {
		return errors.New("the snapshot is older than the state")
	}
	k.of.arrived = k
	return nil
}

// frozen is a state that is to be a checkpoint.
type frozen struct {
	state
	installs int64
	filing   chan struct{} // if it is held
}

func (f *frozen) Release() {
	if f.filing != nil {
		<-f.filing
	}
}

func (f *frozen) Persist(to raft.SnapshotSink) error {
	k := to.(*sink)
	k.frozen = f
	k.of.write(k.of.weather().crash/10, func(d *disk) {
		if f.installs == k.of.installs.Load() {
			k.of.note("has a checkpoint at %v, with members as of %d", f.position(), k.meta.ConfigurationIndex)
			d.meta, d.table = k.meta, f.state
		}
	})
	return nil
}
