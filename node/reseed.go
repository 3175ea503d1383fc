package node

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/link"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
)

// A member whose table is no good gets the leader's. It keeps its log, its
// term and its vote: what it has promised to the others holds, so it never
// stops counting for the majority. The leader writes a checkpoint and sends
// it; the member puts it in the place of its own and carries the entries of
// its own log out on it. These must fit into its memory: if more is written while the
// table is on its way, the member falls behind as a slow one does (intake.go).

// Reseeded says what Reseed did.
type Reseeded struct {
	From  string `json:"from"`  // node id
	Index uint64 `json:"index"` // log index of the table that was sent
	Bytes int64  `json:"bytes"`
}

// seedRequest asks for a checkpoint at or above an index. On the wire: the
// request, the answer, then the snapshot, each of the first two a line of JSON.
type seedRequest struct {
	Least uint64 `json:"least"`
}

type seedAnswer struct {
	Size  int64        `json:"size"`
	Error *fault.Error `json:"error,omitempty"`
}

const seedLine = 4096 // bytes that a line may have

// Reseed replaces this member's table by the leader's and ends its quarantine,
// if the states are equal then. The leader itself is refused.
func (n *Node) Reseed(ctx context.Context) (Reseeded, error) {
	if !n.reseeding.TryLock() {
		return Reseeded{}, fault.New(fault.Invalid, "this node is being given the group's state already")
	}
	defer n.reseeding.Unlock()
	leader := n.routes.get().leader
	switch leader {
	case "":
		return Reseeded{}, fault.New(fault.Unreachable, "no leader is known: there is nobody to take the state from")
	case n.id.NodeID:
		return Reseeded{}, fault.New(fault.Invalid, "this node leads the group, so its state is the one that the others get: hand the leadership over first, with `parlor cluster transfer-leader`")
	}
	done, err := n.takeTable(ctx, leader)
	for errors.Is(err, raftfsm.ErrSeedOld) && ctx.Err() == nil {
		done, err = n.takeTable(ctx, leader)
	}
	if err != nil {
		return Reseeded{}, err
	}
	n.log.Info("this node has been given the group's state", "from", leader, "index", done.Index, "bytes", done.Bytes)
	if err := n.catchUpWith(ctx, leader); err != nil {
		return Reseeded{}, err
	}
	if err := n.checkAgainst(ctx, leader); err != nil {
		return Reseeded{}, err
	}
	return done, n.release()
}

// seed is a table that this member has asked for.
type seed struct {
	from  string // node id
	index uint64 // of its last entry; 0: it has not arrived yet
}

// awaitsSeed says whether no checkpoint is to be written of so many bytes in memory, because
// a table that was asked for would be older than that. A member without room writes one all the same if it
// has yet to get as far as that table; and if the sender does not lead any more: he may hang, and the
// next leader need this member.
func (n *Node) awaitsSeed(bytes int64) bool {
	s := n.seed.Load()
	return s != nil && (bytes < n.opt.Limits.OverlayHard || n.Applied() >= s.index && n.Leader() == s.from)
}

// takeTable puts the leader's table in the place of this member's.
func (n *Node) takeTable(ctx context.Context, leader string) (Reseeded, error) {
	n.seed.Store(&seed{from: leader})
	defer n.seed.Store(nil)
	in, _, err := n.fetchTable(ctx, leader, n.book.Find(leader))
	if err != nil {
		n.refuseTable(err)
		return Reseeded{}, err
	}
	n.seed.Store(&seed{from: leader, index: in.State().Index})
	if err := n.WaitApplied(ctx, in.State().Index); err != nil {
		return Reseeded{}, errors.Join(fmt.Errorf("waiting for this node's log to come to entry %d: %w", in.State().Index, err), in.Discard())
	}
	done := Reseeded{From: leader, Index: in.State().Index, Bytes: in.Size()}
	return done, n.fsm.Reseed(in, n.logs, func() error { return n.snapshot(ctx) })
}

// snapshot has raft take one. raft does so only after it has handed an entry
// out since its start; the leader has written one for that.
func (n *Node) snapshot(ctx context.Context) error {
	for {
		err := n.raft.Snapshot().Error()
		if !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return err
		}
		select {
		case <-time.After(routeBackoff):
		case <-ctx.Done():
			return err
		}
	}
}

// fetchTable receives a checkpoint of another member, and checks it. An empty id means
// whoever is at that address; from is who it was.
func (n *Node) fetchTable(ctx context.Context, id, addr string) (in *storage.Incoming, from string, err error) {
	first, err := n.files.FirstIndex()
	if err != nil {
		return nil, "", err
	}
	_, own := n.db.Checkpointed()
	least := max(own.Index, n.Applied()) // a checkpoint may be under way
	if first > 0 {
		least = max(least, first-1)
	}
	if q := n.Quarantined(); q != nil {
		// What went wrong up to there might go wrong again.
		least = max(least, q.Index)
	}
	conn, _, err := link.Dial(ctx, n.guard, link.ProtoSeed, id, addr)
	if err != nil {
		return nil, "", err
	}
	from = link.PeerID(conn.ConnectionState())
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	in, err = n.askForTable(conn, from, least)
	return in, from, err
}

// askForTable is fetchTable on a line to a member. UNREACHABLE says that the line has ended.
func (n *Node) askForTable(line io.ReadWriter, member string, least uint64) (*storage.Incoming, error) {
	brokeOff := func(err error) error {
		return fault.New(fault.Unreachable, fmt.Sprintf("the state of %s has not arrived (%v), and this node's is as it was: try again", member, err))
	}
	r := bufio.NewReaderSize(line, 256<<10)
	var answer seedAnswer
	if err := json.NewEncoder(line).Encode(seedRequest{Least: least}); err != nil {
		return nil, brokeOff(err)
	}
	if err := readLine(r, &answer); err != nil {
		return nil, brokeOff(err)
	}
	if answer.Error != nil {
		return nil, answer.Error
	}
	from := &source{r: r}
	table := &io.LimitedReader{R: from, N: answer.Size}
	in, err := n.db.ReceiveAll(table)
	switch {
	case err == nil:
		return in, nil
	case from.err != nil && table.N > 0:
		return nil, brokeOff(from.err)
	}
	return nil, fmt.Errorf("receiving the state of %s: %w", member, err)
}

func readLine(r *bufio.Reader, v any) error {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return err
	}
	if len(line) > seedLine {
		return errors.New("the line is too long")
	}
	return json.Unmarshal(line, v)
}

// catchUpWith returns when this member is near enough to another one to be compared with it, which
// remembers its last states only; or when that one does not answer.
func (n *Node) catchUpWith(ctx context.Context, id string) error {
	for {
		st := n.stateOf(ctx, id)
		if st == nil || st.Applied <= n.Applied()+raftfsm.TrailLength/2 {
			return nil
		}
		if err := n.WaitApplied(ctx, st.Applied); err != nil {
			return fmt.Errorf("catching up with %s: %w", id, err)
		}
	}
}

// checkAgainst compares this member's state with another's.
func (n *Node) checkAgainst(ctx context.Context, id string) error {
	args := hashArgs{Index: n.db.State().Index}
	own, err := n.hashAt(ctx, args.Index)
	if err != nil {
		return err
	}
	var theirs hashAnswer
	if err := n.calls.call(ctx, id, callHash, args, &theirs); err != nil {
		return fmt.Errorf("comparing the new state with that of %s: %w", id, err)
	}
	if own.Hash != theirs.Hash {
		return fault.New(fault.Quarantined, fmt.Sprintf("the state still differs from that of %s at log index %d: %s and %s; this node stays in quarantine", id, args.Index, own.Hash, theirs.Hash))
	}
	return nil
}

// serveSeed sends this member's table to another one.
func (n *Node) serveSeed(conn *tls.Conn) {
	peer := link.PeerID(conn.ConnectionState())
	var req seedRequest
	if err := readLine(bufio.NewReaderSize(conn, seedLine), &req); err != nil {
		return
	}
	stream, err := n.freshTable(req.Least)
	if err != nil {
		e := fault.New(fault.Internal, err.Error())
		errors.As(err, &e)
		_ = json.NewEncoder(conn).Encode(seedAnswer{Error: e}) // who has gone does not need it
		return
	}
	defer stream.Close()
	n.writeNothing() // see snapshot. Not waited for: the other one may be needed for it, and have no room until he has the table
	n.log.Info("sending this node's state to another member", "member", peer, "index", stream.State().Index, "bytes", stream.Size())
	if err = json.NewEncoder(conn).Encode(seedAnswer{Size: stream.Size()}); err == nil {
		_, err = io.Copy(conn, stream)
	}
	if err != nil {
		n.log.Warn("sending this node's state to another member", "member", peer, "err", err)
	}
}

// freshTable gives this member's last checkpoint, and writes one if that is
// below an index.
func (n *Node) freshTable(least uint64) (*storage.Stream, error) {
	ctx, cancel := context.WithTimeout(n.ctx, changeTimeout)
	defer cancel()
	for {
		if err := n.serves(); err != nil {
			return nil, err
		}
		if n.lead.term.Load() == 0 {
			return nil, errNotLeader
		}
		stream, err := n.db.OpenStream()
		if err != nil {
			return nil, err
		}
		if stream.Meta().Index >= max(least, 1) {
			return stream, nil
		}
		stream.Close()
		select {
		case <-time.After(routeBackoff):
		case <-ctx.Done():
			return nil, command.ErrBusy
		}
		n.checkpoint() // however long it takes
	}
}
