package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link"
	"github.com/parlorchat/parlor/node/pki"
	"github.com/parlorchat/parlor/node/staging"
	"github.com/parlorchat/parlor/node/transport"
	"github.com/parlorchat/parlor/storage/command"
)

// Node is a running member of a group.
type Node struct {
	opt     Options
	id      folder.Identity
	log     *slog.Logger
	guard   *link.Guard
	metrics *nodeMetrics
	lock    io.Closer // of the data folder; nil while Init holds it

	selfMu sync.Mutex // guards opt.HTTP and opt.RESP

	machine               // the state machine, its table and its log
	raft       *raft.Raft // and the rest: from start on
	notify     chan bool
	streams    *transport.Streams
	trans      *transport.Transport
	port       *link.Port
	calls      *callClient
	book       *transport.Book
	routes     *routes
	lead       leadership
	clock      *leaderClock
	pending    *pending
	inbox      *inbox
	batcher    *batcher
	news       commitNews
	applied    applied
	watchers   *watchers
	effects    *effects
	broadcasts *broadcasts

	reads       *readIndexer // for readers on this member
	settles     *readIndexer // see SettleTime
	settled     atomic.Int64 // what that has found last, ms since 1970
	leaderRound *readIndexer // for followers, while this member leads

	complaints       *recentTexts
	accepting        atomic.Bool   // the batcher takes what followers send
	expelled         atomic.Bool   // removed from the group
	stale            atomic.Bool   // it does not keep up with the group
	draining         atomic.Bool   // an operator wants nobody to use it
	checkpointed     atomic.Int64  // when, Unix nanoseconds
	checkpointFailed atomic.Bool   // the last one that was tried
	filled           chan struct{} // capacity 1: the rows in memory may call for one
	pulse            atomic.Int64  // when everything was last seen to move, Unix nanoseconds
	gotOn            atomic.Bool   // the state machine, since the last beat
	leaderApplied    atomic.Uint64 // how far the leader's state was when he gave the last read index
	unreached        atomic.Int64  // voters that did not answer when they were asked last
	oneWay           atomic.Bool   // the leader was one of them, although he is heard
	longEntry        atomic.Pointer[LongEntry]
	readTime         *readTime
	solitude         solitude
	neighbours       neighbours
	readers          sync.Pool // of windows that short reads have used
	quarantined      ward
	unlinked         atomic.Pointer[fault.Error] // unlinked.go
	peers            peerFigures
	applying         stopwatch               // of the state machine
	pace             paceKeeper              // of watchingPeers
	looking          sync.Mutex              // at the room: watchRoom
	tight            time.Time               // when there was too little room; guarded by looking
	giving           atomic.Bool             // free pages of the table back to the disk
	alarms           atomic.Pointer[[]Alarm] // of all members; nil or empty: none
	heeding          sync.Mutex              // of who sets alarms
	inQuarantine     wards                   // other members, while this one leads
	scrub            scrubber
	reseeding        sync.Mutex
	seed             atomic.Pointer[seed] // nil: none is on its way to this member
	reading          sync.Mutex           // the whole table, which another member has refused
	levelSeen        atomic.Int64         // the feature level that is, or is about to be, in the data folder
	keeping          sync.Mutex           // guards kept
	kept             folder.Identity      // as it is in the data folder
	changing         sync.Mutex           // change.go
	restoring        sync.Mutex           // one restore at a time
	replacing        sync.Mutex           // raft must not be shut down: awaitRestore
	renewing         sync.Mutex           // one change of the credentials at a time
	rotation         sync.Mutex           // one step of replacing the authority at a time
	transferring     sync.Mutex           // the leadership is handed over once at a time
	joins            chan struct{}
	announce         chan struct{}
	starts           []uint64      // numbers of the last starts, this one at the end
	introduced       chan struct{} // closed when this start may take part in raft
	denied           atomic.Bool   // the folder is not this member's any more

	ctx     context.Context // ends with the member
	cancel  context.CancelFunc
	work    sync.WaitGroup
	started bool
	closing sync.Once
	closed  error
}

// Open takes the data folder of a member and opens what is in it. Nothing runs
// before Start. The error has the code NOTFORMED if the folder belongs to
// nobody, LOCKED if another process uses it.
func Open(opts Options) (*Node, error) {
	opts = opts.withDefaults()
	if err := opts.check(); err != nil {
		return nil, err
	}
	if err := CheckFolder(opts); err != nil {
		return nil, err
	}
	lock, err := folder.Lock(opts.Dir)
	if err != nil {
		return nil, err
	}
	opts.dropHollowBallast()
	opts.giveUpBallast()
	n, err := openMember(opts)
	if err != nil {
		lock.Close()
		return nil, withRoom(opts.Dir, folder.WithOwner(opts.Dir, err))
	}
	n.lock = lock
	return n, nil
}

// CheckFolder says why Open would refuse a data folder before it has looked at log and table. It changes nothing.
func CheckFolder(opts Options) error {
	id, err := folder.Inspect(opts.Dir)
	if err != nil {
		return err
	}
	if err := (&Node{opt: opts}).checkOwnLevel(id.GroupLevel()); err != nil {
		return err
	}
	if err := checkDenied(opts.Dir); err != nil {
		return err
	}
	_, err = pastStarts(opts.Dir)
	return folder.WithOwner(opts.Dir, err)
}

func openMember(opts Options) (*Node, error) {
	id, err := folder.Inspect(opts.Dir)
	if err != nil {
		return nil, err
	}
	moved := opts.Cluster != "" && opts.Cluster != id.Cluster
	if moved || opts.Listen != "" && opts.Listen != id.Listen {
		if moved {
			if id.Cluster, err = chooseAddress(opts); err != nil {
				return nil, err
			}
		}
		id.Listen = opts.Listen
		if err := id.Write(opts.Dir); err != nil {
			return nil, err
		}
	}
	return open(opts, id)
}

// open opens everything on disk; the caller holds the lock of the folder.
func open(opts Options, id folder.Identity) (*Node, error) {
	n, err := prepare(opts, id)
	if err != nil {
		return nil, err
	}
	if err := n.machine.open(n); err != nil {
		return nil, err
	}
	if err := n.keepCertificate(false); err != nil {
		return nil, errors.Join(err, n.machine.close())
	}
	return n, nil
}

// prepare makes a member, without what it has on disk.
func prepare(opts Options, id folder.Identity) (*Node, error) {
	n := &Node{
		opt: opts, id: id, kept: id, log: opts.Log.With("node", id.NodeID[:8]),
		metrics:    newMetrics(opts.Metrics),
		notify:     make(chan bool),
		inbox:      newInbox(),
		watchers:   newWatchers(),
		effects:    newEffects(),
		broadcasts: newBroadcasts(),
		readTime:   newReadTime(),
		complaints: newRecentTexts(),
		joins:      make(chan struct{}, joinsAtOnce),
		filled:     make(chan struct{}, 1),
		announce:   make(chan struct{}, 1),
		introduced: make(chan struct{}),
	}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.clock = newLeaderClock(n.log, opts.wall)
	n.routes = newRoutes(n.metrics.leaderChanges.Inc)
	n.reads, n.settles, n.leaderRound = newReadIndexer(n.readRound), newReadIndexer(n.settleRound), newReadIndexer(n.leaderReadIndex)
	creds, err := n.credentials()
	if err != nil {
		return nil, err
	}
	n.guard = &link.Guard{
		ClusterID: id.ClusterID, Ring: pki.NewKeyring(creds), Removed: n.isRemoved,
		Clocks: n.clocks, Longest: opts.Timing.Reconnect, Mint: n.mintFor,
		Names: link.NewNames(id.Found, opts.resolver, n.log),
	}
	cluster, self, err := pki.MemberOf(creds.Cert.Leaf)
	if err != nil || cluster != id.ClusterID || self != id.NodeID {
		return nil, fault.New(fault.WrongCluster, "the certificate in "+filepath.Join(opts.Dir, folder.Certificates)+" is not that of member "+id.NodeID+" of group "+id.ClusterID+
			", which "+folder.IdentityFile+" names: move away the one that does not belong here, and start again to hear what is next")
	}
	if err := staging.Reap(opts.Dir); err != nil {
		return nil, err
	}
	if n.starts, err = beginStart(opts.Dir); err != nil {
		return nil, err
	}
	if err := n.loadQuarantine(); err != nil {
		return nil, err
	}
	n.pending = newPending(id.Origin(), n.starts[len(n.starts)-1], opts.Table, opts.Limits)
	n.pending.foreign = func() { n.deny(errSetBack(n.id.NodeID)) }
	return n, nil
}

// Start takes part in the group: it returns when the cluster port is open and
// raft runs, which does not mean that there is a leader: see WaitReady. After
// an error only Close may be called.
func (n *Node) Start(ctx context.Context) error {
	if err := n.start(ctx); err != nil {
		return err
	}
	admin, err := listenAdmin(n.opt.Dir)
	if err != nil {
		return err
	}
	n.background(func() { n.serveAdmin(n.ctx, admin) })
	n.background(func() { n.announcing(n.ctx) })
	return nil
}

func (n *Node) start(ctx context.Context) error {
	n.book = transport.NewBook(n.id.NodeID, n.id.Cluster)
	n.calls = newCallClient(n.guard, n.book)
	ln, err := n.guard.Names.Listen(ctx, n.id.ListenAddr())
	if err != nil {
		return err
	}
	if err := n.guard.Names.CheckName(ctx, n.id.ListenAddr()); err != nil {
		n.log.Warn("only nodes on this machine can be in a group with this one", "err", err)
	}
	n.openPort(ln)
	n.wal.ahead = n.trans.Ahead
	n.checkpointed.Store(time.Now().UnixNano())
	if n.raft, err = raft.NewRaft(n.raftConfig(), watchedFSM{n.fsm, n.metrics.apply, &n.applying, &n.solitude.changes}, keptLog{n.logs, n}, n.stable, n.snapshots, n.trans); err != nil {
		ln.Close()
		n.trans.Close()
		return fmt.Errorf("starting raft: %w", err)
	}
	n.started = true
	n.trans.Begin(n.raft)
	n.book.Follow(n.configuredAt)
	n.batcher = &batcher{
		raft: n.raft, pending: n.pending, inbox: n.inbox, clock: n.clock, limits: n.opt.Limits, metrics: n.metrics,
		brake: brake{table: n.db}, passing: brake{table: n.db}, rows: n.fsm, writeNothing: n.writeNothing,
		dose: dose{table: n.db, whole: n.opt.Limits.EntryCommands}, applying: &n.applying,
		held: make(chan struct{}, 1), landed: make(chan struct{}, 1),
	}
	n.news = commitNews{tell: n.tellCommit}
	n.gauges(n.opt.Metrics)

	n.background(func() { n.followLeadership(n.ctx.Done()) })
	n.background(func() { n.routes.follow(n.raft, n.ctx.Done()) })
	n.background(func() { n.carry(n.ctx) })
	n.background(func() { n.expiring(n.ctx) })
	n.background(func() { n.pending.tellAll() })
	n.background(func() { n.keepingUp(n.ctx) })
	n.background(func() { n.reads.serve(n.ctx) })
	n.background(func() { n.tellReaders() })
	n.background(func() { n.settles.serve(n.ctx) })
	n.background(func() { n.leaderRound.serve(n.ctx) })
	n.background(func() { n.checkpointing(n.ctx) })
	n.background(func() { n.attending(n.ctx) })
	n.background(func() { n.beating(n.ctx, n.goRound) })
	n.background(func() { n.followingEntries(n.ctx, n.progress) })
	n.background(func() { n.keepingCertificates(n.ctx) })
	n.background(func() { n.watchingRoom(n.ctx) })
	n.background(func() { n.watchingFiles(n.ctx) })
	n.background(func() { n.watchingReach(n.ctx) })
	n.background(func() { n.wal.guard(n.ctx, n.opt.Timing.Watchdog, n.onlyVoter, n.opt.Fatal) })
	n.RunAsLeader(n.tick)
	n.RunAsLeader(n.governing)
	n.RunAsLeader(n.rotating)
	n.RunAsLeader(n.comparing)
	n.RunAsLeader(n.forgiving)
	n.RunAsLeader(n.watchingPeers)
	n.port.Start() // last: those who connect are served at once
	n.background(func() { n.introduce(n.ctx) })
	if n.onlyVoter() {
		// It need not listen first whether somebody leads. If this fails, it is
		// elected after the usual silence.
		n.background(n.stand)
	}
	return nil
}

// openPort prepares the cluster port and what is served there.
func (n *Node) openPort(ln net.Listener) {
	n.streams = transport.NewStreams(n.guard, n.id.Cluster)
	wire := transport.NewWire(n.book, n.streams, newRaftLog(n.log, "raft-net"))
	if n.opt.wire != nil {
		wire = n.opt.wire(wire)
	}
	n.applied.further = make(chan struct{}, 1)
	n.trans = transport.New(transport.Member{
		MayStand: n.mayStand, Meet: n.meetForVote, Overtake: n.overtake, Installed: n.installed, Checkpoint: n.checkpointEnd, Origin: n.beside.Origin, Following: n.following,
		Takes: (&intake{n: n}).takes, Applied: n.applied.further, Silence: n.opt.Timing.Heartbeat / 3, Absence: n.opt.Timing.Heartbeat,
	}, wire)
	answers := &callServer{ctx: n.ctx, removed: n.isRemoved, methods: map[string]handler{
		callReadIndex: n.answerReadIndex,
		callReadPoint: n.answerReadPoint,
		callTime:      n.answerTime,
		callAnnounce:  n.answerAnnounce,
		callMeet:      n.answerMeet,
		callState:     n.answerState,
		callOperate:   n.answerOperate,
		callBroadcast: n.answerBroadcast,
		callRelay:     n.answerRelay,
		callCert:      n.answerCert,
		callRenew:     n.answerRenew,
		callRotate:    n.answerRotate,
		callHash:      n.answerHash,
		callScrub:     n.answerScrub,
		callDiffers:   n.answerDiffers,
		callRoom:      n.answerRoom,
		callGone:      n.answerGone,
		callDistances: n.answerDistances,
		callUnreached: n.answerUnreached,
		callRead:      n.answerRead,
	}}
	n.port = link.NewPort(ln, n.guard.Server(), n.guard.Still, n.log)
	n.port.Serve[link.ProtoRaft] = func(conn *tls.Conn) {
		if n.waitIntroduced(n.ctx) == nil {
			n.streams.Serve(conn)
		}
	}
	n.port.Serve[link.ProtoWrites] = n.serveWrites
	n.port.Serve[link.ProtoCalls] = answers.serve
	n.port.Serve[link.ProtoSeed] = n.serveSeed
	n.port.Serve[link.ProtoJoin] = n.serveJoin
}

// background runs something that Close waits for.
func (n *Node) background(fn func()) { n.work.Go(fn) }

// await waits for raft, but not beyond the life of this member: a future of
// raft may stay without an answer when raft is shut down.
func (n *Node) await(f raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-n.ctx.Done():
		return raft.ErrRaftShutdown
	}
}

// Close leaves in good order: it accepts nothing more, waits for what is under
// way, hands over the leadership, writes a checkpoint and closes the files.
// A member that is killed instead loses nothing either; it starts slower.
func (n *Node) Close(ctx context.Context) error {
	n.closing.Do(func() { n.closed = n.close(ctx) })
	return n.closed
}

func (n *Node) close(ctx context.Context) error {
	n.pending.shut()
	if n.started {
		ctx, cancel := context.WithTimeout(ctx, n.opt.Timing.Handover)
		defer cancel()
		n.finish(ctx)
		n.handOver(ctx)
		defer n.db.Hurry()()
		n.checkpoint()
	}
	return n.stop()
}

// finish waits until every request has its outcome.
func (n *Node) finish(ctx context.Context) {
	for {
		if count, _ := n.pending.load(); count == 0 {
			return
		}
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) handOver(ctx context.Context) {
	if n.raft.State() != raft.Leader || n.onlyVoter() {
		return
	}
	done := make(chan error, 1)
	go func() { done <- n.stepAside(ctx) }()
	select {
	case err := <-done:
		if err != nil {
			n.log.Warn("leaving without handing over the leadership", "err", err)
		}
	case <-ctx.Done():
		n.log.Warn("leaving without handing over the leadership", "err", ctx.Err())
	}
}

// stop ends everything, in the order of dependence: first what uses raft,
// then raft, then the files.
func (n *Node) stop() error {
	n.cancel()
	n.pending.shut()
	var errs []error
	if n.started {
		n.lead.close()
		errs = append(errs, n.trans.Close())
		n.replacing.Lock()
		shutdown := n.raft.Shutdown()
		n.replacing.Unlock()
		n.port.Close()
		errs = append(errs, shutdown.Error())
		n.calls.close()
		n.pending.abandon()
	}
	n.work.Wait()
	n.watchers.close()
	n.effects.close()
	errs = append(errs, n.machine.close())
	if n.lock != nil {
		errs = append(errs, n.lock.Close())
	}
	return errors.Join(errs...)
}

// Table is the table of commands that the group runs.
func (n *Node) Table() *command.Table { return n.opt.Table }

// NodeID is this member's id, a UUID.
func (n *Node) NodeID() string { return n.id.NodeID }

// ClusterID is the group's id, a UUID.
func (n *Node) ClusterID() string { return n.id.ClusterID }

// Cluster is the address of this member's cluster port.
func (n *Node) Cluster() string { return n.id.Cluster }

// Leader is the id of the member that leads as far as this one knows, "" if it
// knows of none.
func (n *Node) Leader() string { return n.routes.get().leader }

// IsLeader says whether this member leads as far as it knows.
func (n *Node) IsLeader() bool { return n.lead.term.Load() != 0 }

// RunAsLeader has fn run on whichever member leads. ctx ends when this one
// does not lead any more; fn must return then. A fn that returns earlier is
// run again at the next leadership only.
func (n *Node) RunAsLeader(fn func(ctx context.Context)) { n.lead.add(fn) }

// WaitReady returns when this member knows a leader, holds all that was
// committed before and is not in quarantine.
func (n *Node) WaitReady(ctx context.Context) error {
	for {
		err := n.ReadIndex(ctx)
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return err
		}
		if n.ctx.Err() != nil {
			return command.ErrClosing
		}
		if lifted := n.quarantined.change(); n.admits() != nil {
			select {
			case <-lifted:
			case <-ctx.Done():
			case <-n.ctx.Done():
			}
		}
	}
}
