package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/staging"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/backup"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// Restoring is done by the leader. The backup becomes a table of its own
// beside the member's (staging), and is checked there, row by row. A copy of it is made
// part of this group: what a group is by itself (its members, its certificate
// authority) stays as it is, and a new epoch begins. Only then is anything
// changed: raft puts the copy in the place of the old table, on this member
// first and, as a snapshot, on all others. Writes wait until a majority has it.

// RestoreOptions say what may be restored.
type RestoreOptions struct {
	Foreign bool // a backup of another group too
}

// Restored tells what a restore has done.
type Restored struct {
	From  Manifest `json:"from"`  // what was in the backup
	Index uint64   `json:"index"` // log index that the group's state is as of now
	Epoch string   `json:"epoch"` // of the new history
}

const (
	restoreTries = 5                // if the leadership moves meanwhile
	leadPatience = 20 * time.Second // to become the leader
)

// What a group is by itself is not restored: who belongs to it, who was taken
// out, the authorities' keys, the join tokens. docs/keyspace.md has them.
var (
	groupKeys     = []string{authoritiesKey, firstCAKey, membersKey, command.MemoryKey, removedKey, learnersKey, drainingKey, alarmsKey, command.LevelKey}
	groupPrefixes = []string{tokenKey}
)

// Restore replaces the group's state by that of a backup. If it fails before
// the leader has taken it over, nothing has changed; if the leader dies or is deposed
// after that, the group may have either state, and Restore can be called again.
// Requests that are under way are carried out after it, or fail with UNKNOWN.
func (n *Node) Restore(ctx context.Context, r io.Reader, o RestoreOptions) (Restored, error) {
	if err := n.Unlinked(); err != nil {
		return Restored{}, err
	}
	if !n.restoring.TryLock() {
		return Restored{}, fault.New(fault.Busy, "another restore is under way on this member")
	}
	defer n.restoring.Unlock()
	if err := n.leadHere(ctx); err != nil {
		return Restored{}, err
	}
	s, err := n.stage(r, o)
	if err != nil {
		return Restored{}, err
	}
	defer s.Remove()
	out := Restored{From: s.Manifest}
	for tries := 1; ; tries++ {
		out.Epoch, err = n.replaceBy(s)
		if err == nil {
			break
		}
		if !leadershipMoved(err) {
			return Restored{}, err
		}
		if tries == restoreTries {
			return Restored{}, restoreBrokeOff(err)
		}
		if err := n.leadHere(ctx); err != nil {
			return Restored{}, restoreBrokeOff(err)
		}
	}
	out.Index = n.Applied()
	n.log.Warn("the group's state was replaced by a backup",
		"taken_at", time.UnixMilli(out.From.CreatedAt).UTC().Format(time.RFC3339), "of_group", out.From.ClusterID, "of_index", out.From.Index, "epoch", out.Epoch)
	return out, nil
}

// replaceBy makes a copy of the staged table this group's own and puts it in the place
// of the group's. The staged one stays, for another try.
func (n *Node) replaceBy(s *staging.Table) (epoch string, err error) {
	copied, err := s.CopyTo(n.db)
	if err != nil {
		return "", fmt.Errorf("copying the backup: %w", err)
	}
	goOn, err := n.standStill()
	if err != nil {
		return "", errors.Join(err, copied.Discard())
	}
	defer goOn()
	if epoch, err = n.naturalize(s, copied); err != nil {
		return "", errors.Join(fmt.Errorf("preparing the backup: %w", err), copied.Discard())
	}
	table := raftfsm.NewReady(copied)
	defer table.Withdraw()
	return epoch, n.replaceState(table)
}

// standStill keeps the group as this leader has it until goOn is called. What the group is by itself is about to be
// copied: a token that was revoked after that would be back.
func (n *Node) standStill() (goOn func(), err error) {
	const forEver = math.MaxInt64 // a hand-over ends, and so does an entry or the leadership
	n.changing.Lock()
	if !n.within(n.ctx, forEver, n.batcher.hold) {
		n.changing.Unlock()
		return nil, errClosed
	}
	goOn = func() {
		n.batcher.release()
		n.changing.Unlock()
	}
	if !n.within(n.ctx, forEver, n.batcher.idle) || !n.IsLeader() {
		goOn()
		return nil, raft.ErrNotLeader
	}
	return goOn, nil
}

// restoreBrokeOff is the error of a restore that was begun by a member which does not lead any more.
func restoreBrokeOff(why error) error {
	return fault.New(fault.NotLeader, "this member has lost the leadership in the middle, and the group may have either state: restore again, on the leader. "+why.Error())
}

// leadHere makes this member the leader: only the leader can restore. If it is behind
// or busy, it has leadPatience to catch up.
func (n *Node) leadHere(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leadPatience)
	defer cancel()
	refusal := fault.New(fault.NotLeader, "this member could not become the leader, which it must be to restore")
	for !n.IsLeader() {
		if _, votes := n.voters(); !votes {
			return fault.New(fault.NotLeader, "this member has no vote in its group: restore on one that has")
		}
		r := n.routes.get()
		if r.leader != "" && r.leader != n.id.NodeID {
			err := n.TransferLeader(ctx, n.id.NodeID)
			if e := (*fault.Error)(nil); errors.As(err, &e) && (e.Code == fault.Behind || e.Code == fault.Unreachable || e.Code == fault.Busy) {
				refusal = e
			} else if err != nil && !errors.Is(err, command.ErrNoLeader) && !errors.Is(err, errLeaderSilent) && ctx.Err() == nil {
				return fmt.Errorf("making this member the leader: %w", err)
			}
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return refusal
		}
	}
	return nil
}

// stage reads a backup into a table of its own and checks it.
func (n *Node) stage(r io.Reader, o RestoreOptions) (*staging.Table, error) {
	b, err := backup.Open(r)
	if err != nil {
		return nil, staging.BackupError(err)
	}
	m := b.Manifest()
	if !o.Foreign && m.ClusterID != n.id.ClusterID {
		return nil, fault.New(fault.WrongCluster, fmt.Sprintf("the backup is of group %s, this is group %s: if that is meant, say --foreign", m.ClusterID, n.id.ClusterID))
	}
	if err := n.checkBackupLevel(m.Level); err != nil {
		return nil, err
	}
	// The copy, and the one that the member then gets for itself.
	used, table := uint64(cmp.Or(m.Used, m.Size)), filepath.Join(n.opt.Dir, folder.Table)
	if free := n.opt.disk(table).Free; free > 0 && used > free/2 {
		return nil, fault.New(fault.NoSpace, fmt.Sprintf("restoring %s takes twice as much on the disk of %s, which has %s left", folder.SizeText(used), table, folder.SizeText(free)))
	}
	s, err := staging.Open(table, n.id.ClusterID)
	if err != nil {
		return nil, fmt.Errorf("making room for the backup: %w", err)
	}
	s.Manifest = m
	if _, err = s.Receive(b); err == nil {
		err = s.Check()
	}
	if err != nil {
		s.Remove()
		return nil, err
	}
	return s, nil
}

// checkBackupLevel refuses a state that this program does not understand.
func (o *Options) checkBackupLevel(level int) error {
	if levels := o.Table.Levels(); level > levels.Newest {
		return fault.New(fault.Newer, fmt.Sprintf("the backup is of feature level %d, this program%s supports %s: use a newer program", level, versionText(o.Version), levels))
	}
	return nil
}

// checkBackupLevel refuses a state that a program may find later in this group
// and not understand. The state of a lower level is the state of this one, too:
// the group keeps its level.
func (n *Node) checkBackupLevel(level int) error {
	if err := n.opt.checkBackupLevel(level); err != nil {
		return err
	}
	if own := n.Level(); level > own {
		return fault.New(fault.Newer, fmt.Sprintf("the backup is of feature level %d, the group is at %d: run parlor cluster upgrade finalize first. Nothing was changed", level, own))
	}
	return nil
}

// naturalize makes a copy of the staged table this group's own, with an epoch of its own.
func (n *Node) naturalize(s *staging.Table, copied *storage.Incoming) (epoch string, err error) {
	epoch = randomText(8)
	return epoch, s.Edit(copied, n.readClock(), func(tx *keyspace.Tx) error {
		err := n.look(func(own *keyspace.Tx) error { return bringGroup(own, tx) })
		if err != nil || n.opt.Renew == nil {
			return err
		}
		return n.opt.Renew(tx, epoch)
	})
}

// bringGroup replaces what a group is by itself in one table by what it is in
// another.
func bringGroup(from, to *keyspace.Tx) error {
	keys := append([]string{}, groupKeys...)
	for _, tx := range []*keyspace.Tx{from, to} {
		for _, prefix := range groupPrefixes {
			tx.EachKey([]byte(prefix), func(key []byte, _ keyspace.Type) bool {
				keys = append(keys, string(key))
				return true
			})
		}
	}
	for _, key := range keys {
		to.Delete([]byte(key))
		if err := copyKey(from, to, []byte(key)); err != nil {
			return fmt.Errorf("keeping %s: %w", key, err)
		}
	}
	return nil
}

// copyKey copies a string or a hash from one table to another.
func copyKey(from, to *keyspace.Tx, key []byte) error {
	switch t := from.Type(key); t {
	case keyspace.None:
		return nil
	case keyspace.String:
		v, _, err := from.Get(key)
		if err != nil {
			return err
		}
		if err := to.Set(key, append([]byte{}, v...)); err != nil {
			return err
		}
	case keyspace.Hash:
		var failed error
		err := from.HEach(key, func(field, value []byte) bool {
			_, failed = to.HSet(key, append([]byte{}, field...), append([]byte{}, value...))
			return failed == nil
		})
		if err := errors.Join(err, failed); err != nil {
			return err
		}
	default:
		return fmt.Errorf("it is a %v", t)
	}
	if at, ok := from.ExpireAt(key); ok {
		to.SetExpire(key, at)
	}
	return nil
}

// replaceState has raft put a table in the place of the group's.
func (n *Node) replaceState(table *raftfsm.Ready) error {
	// Whoever works as the leader stops, and begins anew with what is there
	// then. The entry with which the leader takes office also lets readers
	// know how far the new state reaches.
	term := n.raft.CurrentTerm()
	n.log.Info("replacing the group's state by a backup", "bytes", table.Meta.Size)
	n.lead.end()
	err := n.awaitRestore(table)
	if n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term {
		n.takeOffice(term)
	}
	if err != nil {
		return fmt.Errorf("replacing the group's state (parlor status tells how the group is; it can be tried again): %w", err)
	}
	return nil
}

// awaitRestore waits until a majority has a table, or this member stops. raft panics if it is shut
// down between taking the table and having installed it, so stop waits for that.
func (n *Node) awaitRestore(table *raftfsm.Ready) error {
	n.replacing.Lock()
	defer n.replacing.Unlock()
	if n.ctx.Err() != nil {
		return errClosed
	}
	last, done := n.raft.LastIndex(), make(chan error, 1)
	go func() { done <- n.raft.Restore(&table.Meta, table, 0) }()
	select {
	case err := <-done:
		return err
	case <-n.ctx.Done():
	}
	taken, err := table.Withdraw()
	for taken && len(done) == 0 && n.raft.AppliedIndex() <= last {
		time.Sleep(time.Millisecond)
	}
	return errors.Join(errClosed, err)
}
