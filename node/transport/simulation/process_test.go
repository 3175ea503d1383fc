package simulation

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
	"github.com/parlorchat/parlor/raftfsm"
)

// process is a member from a start to its end. It does for raft and the transport what package node does.
// Goroutines cannot be killed: after the end they go on for a moment, unheard, with a disk that is nobody's.
type process struct {
	id      raft.ServerID
	group   *group
	history *history
	disk    *disk
	wire    *wire
	trans   *transport.Transport
	raft    *raft.Raft
	ended   chan struct{}

	stillUntil atomic.Int64 // in Unix nanoseconds
	applied    atomic.Pointer[state]
	further    chan struct{}
	arrived    *sink // between its Close and Restore
	restoring  atomic.Int64
	installs   atomic.Int64
	filing     chan struct{} // raftfsm's mutex; no virtual time passes while somebody waits for a real one
}

// start makes a process on a member's disk.
func (g *group) start(m *member) *process {
	p := &process{id: m.id, group: g, history: g.history, ended: make(chan struct{}), further: make(chan struct{}, 1), filing: make(chan struct{}, 1)}
	g.mu.Lock()
	p.disk = m.disk
	if err := p.disk.reconcile(); err != nil {
		g.history.violate("%s cannot start: %v", p.id, err)
	}
	p.applied.Store(new(p.disk.table))
	p.note("starts with a table of %v, and a log up to %v", p.disk.table.position(), p.disk.end())
	g.mu.Unlock()

	c := raft.DefaultConfig()
	c.LocalID, c.Logger, c.NoLegacyTelemetry = m.id, hclog.NewNullLogger(), true
	c.LeaderLeaseTimeout, c.CommitTimeout = c.HeartbeatTimeout, 200*time.Millisecond
	c.MaxAppendEntries, c.TrailingLogs, c.SnapshotThreshold = g.appendMost, g.trailing, 1<<40
	c.BatchApplyCh, c.NoSnapshotRestoreOnStart, c.ShutdownOnRemove = true, true, false
	p.wire = &wire{process: p, requests: make(chan raft.RPC)}
	p.trans = transport.New(transport.Member{
		MayStand: func() error { return nil }, Meet: func(raft.ServerID) error { return nil },
		Overtake: p.overtake, Installed: p.installed, Following: p.following, Origin: files{p}.origin,
		Checkpoint: func() (_, _ uint64) { at := p.checkpointed(); return at.index, at.term },
		Takes:      p.takes, Applied: p.further, Silence: c.HeartbeatTimeout / 3, Absence: c.HeartbeatTimeout,
	}, p.wire)
	var err error
	if p.raft, err = raft.NewRaft(c, table{p}, files{p}, raftfsm.NewStableStore(files{p}, nil), table{p}, p.trans); err != nil {
		panic(err)
	}
	p.trans.Begin(p.raft)
	return p
}

func (p *process) end(why string) {
	p.look(func(d *disk) {
		if p.lives() {
			p.note("ends: %s", why)
			close(p.ended)
			p.group.member(p.id).disk = d.clone()
		}
	})
}

func (p *process) lives() bool {
	select {
	case <-p.ended:
		return false
	default:
		return true
	}
}

func (p *process) note(format string, args ...any) {
	if p.lives() {
		p.history.note(string(p.id)+" "+format, args...)
	}
}

func (p *process) weather() *weather { return p.group.weather.Load() }

// dawdle is where a goroutine may lose its processor, or all of them do.
func (p *process) dawdle() {
	if chance(p.weather().dawdle) {
		time.Sleep(while())
	}
	time.Sleep(time.Until(time.Unix(0, p.stillUntil.Load())))
}

func (p *process) leadsIn(term uint64) bool {
	return p.lives() && p.raft.State() == raft.Leader && p.raft.CurrentTerm() == term
}

// until waits for something, as long as the process leads in a term, and no longer than a limit.
func (p *process) until(term uint64, limit time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(20 * time.Millisecond) {
		if !p.leadsIn(term) || time.Since(began) > limit {
			return false
		}
	}
	return true
}

// propose waits for no outcome: whatever is carried out anywhere counts as acknowledged.
func (p *process) propose() {
	p.raft.Apply(strconv.AppendUint(nil, rand.Uint64(), 36), time.Millisecond)
}

// read checks that a leader whom a majority confirms knows of all that was committed before.
func (p *process) read() {
	before, term := p.history.lastCommitted(), p.state().Term
	if !p.leadsIn(term) {
		return
	}
	p.dawdle()
	asked, index := p.trans.Standing.Now(), p.raft.CommitIndex()
	p.trans.Sound(term)
	confirmed := p.until(term, requestTimeout, func() bool {
		yes, _ := p.trans.Standing.Holds(string(p.id), p.raft.GetConfiguration().Configuration().Servers, term, asked)
		return yes
	})
	if confirmed && p.leadsIn(term) && index < before.index {
		p.history.violate("a stale read: %s reads at %d in term %d, and %v was committed", p.id, index, term, before)
	}
}

func (p *process) tellCommit() {
	if s := p.state(); p.raft.State() == raft.Leader && !s.Restored {
		p.dawdle()
		p.trans.Commit(s.Index, s.Term)
	}
}

func (p *process) takes() uint64 { return p.raft.AppliedIndex() + pick[uint64](0, 1, 4, 4, 4, 4) }

func (p *process) following(sent []*raft.Log) (more []*raft.Log) {
	if len(sent) < p.group.appendMost {
		return nil
	}
	for index := sent[len(sent)-1].Index + 1; index < sent[0].Index+p.group.trailing/2; index++ {
		var l raft.Log
		var ok bool
		p.dawdle()
		if p.look(func(d *disk) { l, ok = d.entry(index) }); !ok {
			break
		}
		more = append(more, &l)
	}
	return more
}

func (p *process) overtake(term, end uint64) bool {
	p.note("is to overtake %d", end)
	if !p.until(term, time.Second, func() bool { return p.state().Term == term && !p.state().Restored }) {
		return false
	}
	for i := p.raft.LastIndex(); i <= end+1; i++ {
		p.propose()
	}
	if !p.until(term, requestTimeout, func() bool { return p.state().Index > end }) {
		return false
	}
	if p.checkpointed().index <= end {
		p.raft.Snapshot()
	}
	return p.until(term, requestTimeout, func() bool { return p.checkpointed().index > end }) && files{p}.DeleteRange(1, 1) == nil
}

func (p *process) installed(index, term uint64) {
	stats := p.raft.Stats()
	last, _ := strconv.ParseUint(stats["last_log_index"], 10, 64)
	if kept, _ := (files{p}).LastIndex(); kept == 0 && (last > index || last == index && stats["last_log_term"] != strconv.FormatUint(term, 10)) {
		p.end("raft believes in entries that it has removed")
	}
}

// govern lets a member join or, as long as the weather is bad, gives one a vote.
func (p *process) govern() {
	servers := p.raft.GetConfiguration().Configuration().Servers
	if p.raft.State() != raft.Leader {
		return
	}
	if s := pick(servers...); s.Suffrage != raft.Voter && p.weather() != fine {
		p.raft.AddVoter(s.ID, s.Address, 0, time.Second)
	} else if len(servers) < p.group.size {
		id := p.group.members[len(servers)].id
		p.raft.AddNonvoter(id, raft.ServerAddress(id), 0, time.Second)
	}
}

// urge has a member stand for election, as one does who is handed the leadership, or whose leader refuses connections.
func (p *process) urge(id raft.ServerID) {
	_ = p.wire.TimeoutNow(id, "", &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, new(raft.TimeoutNowResponse))
}

// restore puts any state in the place of the group's.
func (p *process) restore() {
	backup := fmt.Sprintf(`{"Sum":%d,"Restored":true}`, rand.Uint32())
	meta := raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Index: p.raft.LastIndex() + pick[uint64](0, 0, 20), Size: int64(len(backup))}
	if p.leadsIn(p.state().Term) {
		p.restoring.Add(1)
		defer p.restoring.Add(-1)
		_ = p.raft.Restore(&meta, strings.NewReader(backup), time.Second)
	}
}
