package node

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// machine is what a member has on disk: the ordered table with the state
// machine that fills it, and the raft log.
type machine struct {
	db        *storage.DB
	fsm       *raftfsm.FSM
	snapshots sentSnapshots
	files     *wal.WAL
	logFiles  *raftfsm.LogFiles // that it is in
	wal       *watchedLog
	guarded   *raftfsm.LogStore
	beside    raftfsm.LogBeside
	logs      *raft.LogCache
	stable    raft.StableStore
}

// logCache is how many entries are kept in memory for followers: see
// logEntryMost.
const logCache = 64

var clusterName = []byte("parlor-cluster")

// streamRate is how fast a snapshot is sent to another member, in bytes per
// second: the sender has writes to carry.
const streamRate = 128 << 20

func (m *machine) open(n *Node) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, m.close())
		}
	}()
	if err = n.openTable(); err != nil {
		return err
	}
	if err = m.openLog(n); err != nil {
		return err
	}
	return m.openState(n)
}

// openTable turns what is wrong with the table into an error that says what to do.
// Who opens it trusts the pages that he reads.
func (n *Node) openTable() (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", storage.ErrDamaged, p)
		}
		if errors.Is(err, storage.ErrDamaged) {
			err = fault.New(fault.Damaged, "the table cannot be opened: "+err.Error()+". What this member has promised is in its log. "+reseedHelps)
		} else if err != nil {
			err = fmt.Errorf("opening the table: %w", err)
		}
	}()
	dir := filepath.Join(n.opt.Dir, folder.Table)
	n.db, err = storage.Open(dir, storage.Options{
		ClusterID: n.id.ClusterID, Fatal: n.tableFailed, Logger: n.log, MapSize: n.opt.Limits.TableMap,
		OverlayBudget: n.opt.Limits.OverlayBytes, OverlayHard: n.opt.Limits.OverlayHard,
		LookedUp: keyspace.LookedUp, InOrder: keyspace.InOrder, Appended: keyspace.Appended, StreamRate: streamRate,
		Disk: folder.TableDisk(n.opt.disk, dir), Reading: n.opt.Reading, Memory: int64(n.opt.memory), WarmBytes: int64(n.opt.memory / 2),
	})
	return err
}

// reseedHelps is what to do about a table that is no good.
const reseedHelps = "`parlor cluster reseed` gives it the group's state. If there is no other node: restore a backup"

func (m *machine) openLog(n *Node) error {
	dir := filepath.Join(n.opt.Dir, folder.Log)
	if err := storage.MakeDir(dir); err != nil {
		return fmt.Errorf("making the folder of the log: %w", err)
	}
	storage.WriteInPlace(dir)
	err := m.mendLog(n, dir)
	if err != nil {
		return err
	}
	if m.logFiles, err = raftfsm.NewLogFiles(dir, n.opt.Limits.SegmentBytes); err != nil {
		return err
	}
	m.files, err = wal.Open(dir, wal.WithLogger(rotationWatch{newRaftLog(n.log, "raft-log"), n.opt.Fatal}),
		wal.WithSegmentSize(n.opt.Limits.SegmentBytes), wal.WithSegmentFiler(m.logFiles.Segments()))
	if err != nil {
		return fmt.Errorf("opening the log: %w", err)
	}
	m.logFiles.WatchMeta()
	m.stable = m.files
	of, err := m.stable.Get(clusterName)
	if err != nil && !errors.Is(err, wal.ErrNotFound) {
		return fmt.Errorf("reading whose log it is: %w", err)
	}
	switch _, at := m.db.Checkpointed(); {
	case string(of) == n.id.ClusterID && n.opt.recovering != nil:
		return nil
	case string(of) == n.id.ClusterID:
		if err = raftfsm.CheckReach(m.db, m.files, n.id.StartsAt); errors.Is(err, raftfsm.ErrLogDamaged) {
			return n.errForgotten(err.Error() + ": files in " + n.opt.Dir + " are gone, or older ones are in their place")
		}
		return err
	case len(of) > 0:
		return fault.New(fault.WrongCluster, fmt.Sprintf("the log in %s is of group %s, the member is of group %s", dir, of, n.id.ClusterID))
	case at.Index == 0 && n.id.StartsAt == 0:
		return m.markLog(n)
	case n.opt.recovering != nil:
		return nil // who recovers marks it when that is done
	}
	return n.errForgotten("this member's log is gone, as if " + dir + " was emptied or its disk is not mounted")
}

// mendLog makes the log fit to be opened. A damaged one is refused, unless somebody recovers: he goes on with what is there.
func (m *machine) mendLog(n *Node, dir string) error {
	err := raftfsm.MendLog(dir)
	if !errors.Is(err, raftfsm.ErrLogDamaged) {
		return err
	}
	if n.opt.recovering == nil {
		return n.errForgotten(err.Error())
	}
	n.opt.recovering.Damage = err.Error()
	_, at := m.db.Checkpointed()
	if err := raftfsm.SalvageLog(dir, at.Index); err != nil {
		return err
	}
	return raftfsm.MendLog(dir)
}

// errForgotten is for a member whose log lacks something.
func (n *Node) errForgotten(what string) *fault.Error {
	return fault.New(fault.Damaged, what+". The member does not know any more what it has acknowledged and whom it has voted for. Bring back what is missing; "+
		"or take the member out, with `parlor cluster remove "+n.id.NodeID+"` on another node, and let this machine join again: `parlor reset --yes`, `parlor join`. "+
		"If there is no other node: `parlor recover` goes on with what is here")
}

// markLog says in the log whose it is. From then on it has what the member has promised.
func (m *machine) markLog(n *Node) error {
	if err := m.stable.Set(clusterName, []byte(n.id.ClusterID)); err != nil {
		return fmt.Errorf("marking the log: %w", err)
	}
	return nil
}

// close closes what is open.
func (m *machine) close() error {
	if m.guarded != nil {
		m.guarded.End()
	}
	var errs []error
	if m.files != nil {
		errs = append(errs, m.files.Close())
	}
	if m.logFiles != nil {
		errs = append(errs, m.logFiles.Close())
	}
	if m.db != nil {
		errs = append(errs, m.db.Close())
	}
	return errors.Join(errs...)
}

// raftConfig follows what was learnt from other systems on raft: see DESIGN.md.
func (n *Node) raftConfig() *raft.Config {
	t := n.opt.Timing
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(n.id.NodeID)
	c.HeartbeatTimeout = t.Heartbeat
	c.ElectionTimeout = t.Election
	c.LeaderLeaseTimeout = t.Heartbeat // nobody would take his place sooner
	c.CommitTimeout = t.Commit
	c.MaxAppendEntries = n.opt.Limits.appendMost
	c.BatchApplyCh = true
	c.TrailingLogs = n.trailingLogs()
	c.SnapshotInterval = time.Hour // checkpoints are taken by bytes and time: checkpoint.go
	c.SnapshotThreshold = 1 << 40
	c.NoSnapshotRestoreOnStart = true // the table on disk is the snapshot
	c.ShutdownOnRemove = false
	c.NoLegacyTelemetry = true
	c.NotifyCh = n.notify
	c.Logger = newRaftLog(n.log, "raft")
	return c
}

// openState makes the state machine and brings log and table in line.
func (m *machine) openState(n *Node) error {
	opened := time.Now()
	m.fsm = raftfsm.New(raftfsm.Config{
		DB: m.db, Table: n.opt.Table, Node: n.id.Origin(), Boot: n.pending.boot,
		Waiter: n.pending, Eager: n.pending.eager, Observer: n.observe, Effects: n.effects.tell, TooMuch: n.tooMuch, Fatal: n.opt.Fatal, Logger: n.log,
		AtHand:    []string{membersKey, removedKey, learnersKey, drainingKey, alarmsKey},
		Stopwatch: func() time.Duration { return time.Since(opened) },
	})
	if err := n.checkOwnLevel(m.fsm.Level()); err != nil {
		return err
	}
	n.levelSeen.Store(int64(n.id.GroupLevel()))
	n.pending.level = m.fsm.Level
	store := raftfsm.NewSnapshotStore(m.db, n.refuseTable)
	m.snapshots = sentSnapshots{SnapshotStore: store, serves: n.serves, arrived: store.Arrived, coming: store.Coming, refused: store.Refused, metrics: n.metrics, log: n.log}
	var files raft.LogStore = m.files
	if n.opt.store != nil {
		files = n.opt.store(files)
	}
	m.wal = &watchedLog{LogStore: files, observed: n.metrics.append.Update, grown: make(chan struct{}, 1)}
	m.wal.step = n.opt.Limits.need(n.opt.smallestDisk()) / 16
	m.guarded = raftfsm.NewLogStore(m.wal, n.opt.Fatal)
	if err := m.reconcile(n.opt.recovering != nil); err != nil {
		return err
	}
	m.beside = raftfsm.NewLogBeside(m.guarded, m.db, m.stable)
	logs, err := raft.NewLogCache(logCache, m.beside)
	if err != nil {
		return err
	}
	m.logs = logs
	m.stable = raftfsm.NewStableStore(m.stable, n.opt.Fatal)
	st := m.db.State()
	n.applied.reach(st.Index)
	n.readTime.advance(st.Clock)
	return nil
}

// reconcile brings log and table in line. A recovery is what helps if an entry is damaged, so none keeps it from beginning.
func (m *machine) reconcile(recovering bool) error {
	logs := m.guarded
	if recovering {
		logs = raftfsm.NewLogStore(m.wal, func(error) {})
	}
	switch err := raftfsm.Reconcile(m.db, logs); {
	case err == nil, recovering && errors.Is(err, raftfsm.ErrUncompared) && !mayPass(err):
		return nil
	case errors.Is(err, raftfsm.ErrTableOld) && !mayPass(err):
		return fault.New(fault.Damaged, err.Error()+". The file of the table is gone, or an older one is in its place; what this member has promised is in its log. "+reseedHelps)
	default:
		return fmt.Errorf("bringing log and table in line: %w", err)
	}
}

// observe hears from the state machine, on the apply goroutine, when readers
// can see the effects of the log up to index.
func (n *Node) observe(index uint64, touched []string) {
	st := n.db.State()
	n.readTime.advance(st.Clock)
	n.applied.reach(index)
	n.followLevel()
	n.askCheckpoint()
	if n.IsLeader() {
		n.news.committed(int(n.batcher.underWay.Load()))
	}
	n.watchers.tell(touched)
	if touched == nil {
		n.pending.skipped()
	}
}
