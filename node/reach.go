package node

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link"
)

// Followers have nothing to say to each other until the leader fails, which is a bad time to find out
// that they cannot. So each member tries the way to all voters now and then.

// watchingReach does that until ctx ends.
func (n *Node) watchingReach(ctx context.Context) {
	every := time.NewTicker(n.opt.Timing.Compare)
	defer every.Stop()
	for {
		select {
		case <-every.C:
		case <-ctx.Done():
			return
		}
		_, unreached := n.tryVoters(ctx, "", "")
		n.unreached.Store(int64(len(unreached)))
		n.oneWay.Store(slices.Contains(unreached, n.Leader()) && n.trans.Silence() < n.opt.Timing.Heartbeat)
		n.rememberNames()
	}
}

// rememberNames keeps in the data folder where host names have led, for a start without a name server.
func (n *Node) rememberNames() {
	found := n.guard.Names.Found(append(slices.Collect(maps.Values(n.configured())), n.id.ListenAddr())...)
	if err := n.keep(func(id *folder.Identity) { id.Found = found }); err != nil {
		n.complaining("remembering what the members' names stand for", err)
	}
}

// CheckName fails if a member listens by a host name that leads only its own machine there. It
// may wait for the name server.
func CheckName(ctx context.Context, id folder.Identity) error {
	return link.NewNames(id.Found, nil, slog.New(slog.DiscardHandler)).CheckName(ctx, id.ListenAddr())
}
