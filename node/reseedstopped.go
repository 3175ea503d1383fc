package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage"
)

// ReseedStopped is Reseed for a member that does not run, perhaps because its
// table is so damaged that it cannot. Its log, its term and its vote stay. A
// table that cannot be opened is put aside, on its own disk.
func ReseedStopped(ctx context.Context, opts Options) (Reseeded, error) {
	opts = opts.withDefaults()
	if err := opts.check(); err != nil {
		return Reseeded{}, err
	}
	id, err := folder.Inspect(opts.Dir)
	if err != nil {
		return Reseeded{}, err
	}
	lock, err := folder.Lock(opts.Dir)
	if err != nil {
		return Reseeded{}, err
	}
	defer lock.Close()
	if err := folder.CheckPlaces(opts.Dir); err != nil {
		return Reseeded{}, err
	}
	if len(id.Peers) == 0 {
		return Reseeded{}, fault.New(fault.Unreachable, "this node knows of no other one in its group: there is nobody to take the state from; restore a backup")
	}
	opts.Fatal = func(error) {} // an error is enough here
	n, err := prepare(opts, id)
	if err != nil {
		return Reseeded{}, err
	}
	defer n.cancel()
	n.guard.Removed = func(string) bool { return false } // the table is not asked: it may be damaged
	done, err := n.reseedStopped(ctx)
	return done, errors.Join(err, n.machine.close())
}

func (n *Node) reseedStopped(ctx context.Context) (Reseeded, error) {
	if err := n.openTable(); err != nil {
		aside, failed := folder.PutTableAside(n.opt.Dir, time.Now())
		if failed != nil {
			return Reseeded{}, fmt.Errorf("putting the damaged table aside: %w", failed)
		}
		n.log.Warn("the table cannot be opened and is put aside", "in", aside, "err", err)
		if err := n.openTable(); err != nil {
			return Reseeded{}, err
		}
	}
	if err := n.openLog(n); err != nil {
		return Reseeded{}, err
	}
	peer, in, err := n.fetchFromLeader(ctx)
	if err != nil {
		return Reseeded{}, fmt.Errorf("no leader of the group was found: %w", err)
	}
	done := Reseeded{From: peer, Index: in.State().Index, Bytes: in.Size()}
	if err := n.db.Install(in); err != nil {
		return Reseeded{}, errors.Join(err, in.Discard())
	}
	var failed error
	logs := raftfsm.NewLogStore(n.files, func(err error) { failed = err })
	if err := errors.Join(raftfsm.Reconcile(n.db, logs), failed); err != nil {
		return Reseeded{}, err
	}
	return done, n.release()
}

// fetchFromLeader asks all others for the table, and gives them some time to
// elect a leader if they have none. Others may have come where those were that
// this member knew.
func (n *Node) fetchFromLeader(ctx context.Context) (peer string, in *storage.Incoming, err error) {
	for end := time.Now().Add(n.opt.Timing.Propose); ; {
		var why error
		electing := false
		for _, addr := range n.id.Peers {
			in, peer, err := n.fetchTable(ctx, "", addr)
			if err == nil {
				return peer, in, nil
			}
			if e := (*fault.Error)(nil); errors.As(err, &e) && e.Code == fault.NotLeader {
				electing = true
			}
			why = errors.Join(why, err)
		}
		if !electing || time.Now().After(end) {
			return "", nil, why
		}
		select {
		case <-time.After(routeBackoff):
		case <-ctx.Done():
			return "", nil, why
		}
	}
}
