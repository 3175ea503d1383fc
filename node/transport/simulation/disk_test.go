package simulation

import (
	"cmp"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
)

// disk is what outlives a process. The group's mutex guards it.
type disk struct {
	log     []raft.Log
	origin  position // see raftfsm.LogBeside
	numbers map[string]uint64
	texts   map[string][]byte
	meta    raft.SnapshotMeta // of the table
	table   state
}

func (d *disk) clone() *disk {
	return &disk{slices.Clone(d.log), d.origin, maps.Clone(d.numbers), maps.Clone(d.texts), d.meta, d.table}
}

// bounds are those of the log; zeros, if it is empty.
func (d *disk) bounds() (first, last uint64) {
	if len(d.log) == 0 {
		return 0, 0
	}
	return d.log[0].Index, d.log[len(d.log)-1].Index
}

func (d *disk) entry(index uint64) (_ raft.Log, ok bool) {
	if i, ok := slices.BinarySearchFunc(d.log, index, func(l raft.Log, index uint64) int { return cmp.Compare(l.Index, index) }); ok {
		return d.log[i], true
	}
	return raft.Log{}, false
}

func (d *disk) has(at position) bool {
	l, ok := d.entry(at.index)
	return d.table.Index >= at.index || ok && l.Term == at.term
}

// end is what the next entry comes behind.
func (d *disk) end() position {
	if n := len(d.log); n > 0 {
		return position{d.log[n-1].Index, d.log[n-1].Term}
	}
	return d.table.position()
}

// reconcile is raftfsm.Reconcile.
func (d *disk) reconcile() error {
	first, last := d.bounds()
	log := raft.NewInmemStore()
	for i := range d.log {
		_ = log.StoreLog(&d.log[i])
	}
	useless, err := raftfsm.Superseded(log, first, last, storage.Meta{Index: d.table.Index, Term: d.table.Term})
	if useless {
		d.log = nil
	}
	return err
}

// look calls f with the process's disk.
func (p *process) look(f func(*disk)) {
	p.group.mu.Lock()
	defer p.group.mu.Unlock()
	f(p.disk)
}

// write is look for an f that changes it, which takes time. The process ends before that with a chance.
func (p *process) write(crash float64, f func(*disk)) {
	time.Sleep(rand.N(p.weather().sync))
	if p.dawdle(); chance(crash) {
		p.end("it is killed before a write")
	}
	p.look(f)
	p.dawdle()
}

// files are a process's raft.LogStore and raft.StableStore.
type files struct{ *process }

func (f files) IsMonotonic() bool { return true }

func (f files) FirstIndex() (first uint64, _ error) {
	f.look(func(d *disk) { first, _ = d.bounds() })
	return first, nil
}

func (f files) LastIndex() (last uint64, _ error) {
	f.look(func(d *disk) { _, last = d.bounds() })
	return last, nil
}

func (f files) GetLog(index uint64, out *raft.Log) error {
	f.dawdle()
	var ok bool
	f.look(func(d *disk) { *out, ok = d.entry(index) })
	if first, _ := f.FirstIndex(); !ok && first == index+1 {
		*out, ok = f.trans.StandIn(index)
	}
	if !ok && index > f.checkpointed().index && (!f.lives() || f.history.violated() != "") { // raft may panic, and it does not matter any more
		*out, ok = raft.Log{Index: index, Type: raft.LogNoop}, true
	}
	if !ok {
		return raft.ErrLogNotFound
	}
	return nil
}

func (f files) origin(index uint64) (term uint64, ok bool) {
	f.look(func(d *disk) { term, ok = d.origin.term, d.origin.index == index })
	return term, ok
}

func (f files) StoreLog(l *raft.Log) error { return f.StoreLogs([]*raft.Log{l}) }

func (f files) StoreLogs(logs []*raft.Log) error {
	f.trans.Ahead(logs)
	f.write(f.weather().crash/100, func(d *disk) {
		if !f.lives() {
			return
		}
		if len(d.log) == 0 {
			d.origin = d.table.position()
		}
		for _, l := range logs {
			f.history.stores(f.id, l, d.end())
			d.log = append(d.log, *l)
		}
		f.note("has stored %d to %v", logs[0].Index, d.end())
	})
	return nil
}

func (f files) DeleteRange(first, last uint64) error {
	if at := f.checkpointed().index; first <= at && at < last { // raftfsm.LogBeside
		f.end("its log goes on behind a snapshot")
	}
	f.write(f.weather().crash/10, func(d *disk) {
		f.note("removes %d to %d", first, last)
		if begin, end := d.bounds(); begin < first && last < end && f.lives() {
			f.history.violate("a hole: %s removes the middle of its log", f.id)
		}
		d.log = slices.DeleteFunc(d.log, func(l raft.Log) bool { return first <= l.Index && l.Index <= last })
	})
	f.group.checkDurable()
	return nil
}

func (f files) Set(key, value []byte) error {
	f.write(f.weather().crash, func(d *disk) {
		f.note("%s is %s", key, value)
		d.texts[string(key)] = value
	})
	return nil
}

func (f files) SetUint64(key []byte, value uint64) error {
	f.write(f.weather().crash/2, func(d *disk) {
		f.note("%s is %d", key, value)
		d.numbers[string(key)] = value
	})
	return nil
}

func (f files) Get(key []byte) (value []byte, _ error) {
	f.look(func(d *disk) { value = d.texts[string(key)] })
	return value, nil
}

func (f files) GetUint64(key []byte) (value uint64, _ error) {
	f.look(func(d *disk) { value = d.numbers[string(key)] })
	return value, nil
}
