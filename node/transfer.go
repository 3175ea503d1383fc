package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
)

// A hand-over is section 3.10 of Ongaro's dissertation: the leader writes no more, waits until the heir has all,
// and asks him to stand. It is not raft's own, which may go on for ever if the leader is deposed in the middle, so that
// he takes no writes when he leads again (hashicorp/raft#696), and which cannot begin while the log's disk hangs.

// transferTries is how often the heir is asked to take over.
const transferTries = 3

// transfer hands the leadership over: to a member, or to whoever is best. It
// returns when this member knows who leads next. It is done by the leader.
func (n *Node) transfer(ctx context.Context, to string) error {
	n.transferring.Lock()
	defer n.transferring.Unlock()
	if n.raft.State() != raft.Leader {
		return errNotLeader
	}
	if to == n.id.NodeID {
		return nil
	}
	for tries := 1; ; tries++ {
		err := n.offer(ctx, to)
		switch e := (*fault.Error)(nil); {
		case err == nil || to == "" && n.raft.State() != raft.Leader: // it has gone, perhaps to another one
			n.waitSuccessor(ctx)
			return nil
		case n.raft.State() != raft.Leader:
			return errNotLeader
		case errors.As(err, &e):
			return e
		case tries == transferTries || ctx.Err() != nil:
			return fault.New(fault.Unreachable, "handing over the leadership: "+err.Error())
		}
		time.Sleep(routeBackoff) // those who were held up write
	}
}

// offer asks a member once to lead. Each step for which writes wait has Timing.Election.
func (n *Node) offer(ctx context.Context, to string) error {
	term, patience := n.raft.CurrentTerm(), n.opt.Timing.Election
	heir, err := n.heir(ctx, to)
	if err != nil {
		return err
	}
	deposed := func() bool { return n.raft.State() != raft.Leader || n.raft.CurrentTerm() != term }
	hasAllSoFar := func(limit time.Duration) bool {
		last := n.raft.LastIndex()
		return n.within(ctx, limit, func() bool { return n.trans.Acked(heir.ID, term) >= last || deposed() }) && !deposed()
	}
	if !hasAllSoFar(transferTries * patience) {
		return fault.New(fault.Behind, "member "+string(heir.ID)+" lacks some of the log, or is being sent the whole state: it can lead when `parlor status` shows that it has caught up. The leader stays")
	}
	if !n.within(ctx, patience, n.batcher.hold) {
		return fault.New(fault.Busy, "the leader is restoring a backup, and stays")
	}
	defer n.batcher.release()
	n.within(ctx, patience, n.batcher.idle) // if not, it may well be why he is to go
	if !hasAllSoFar(patience) {
		return fmt.Errorf("member %s does not take the last entries", heir.ID)
	}
	if err := n.askToStand(heir); err != nil {
		return fmt.Errorf("asking member %s: %w", heir.ID, err)
	}
	if !n.within(ctx, patience, deposed) {
		return fmt.Errorf("member %s was asked, and nothing has come of it so far", heir.ID)
	}
	return nil
}

// askToStand has a member begin an election at once, past the pre-vote and past voters who hear a leader.
func (n *Node) askToStand(s raft.Server) error {
	from := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.id.NodeID), Addr: []byte(n.id.Cluster)}
	return n.trans.TimeoutNow(s.ID, s.Address, &raft.TimeoutNowRequest{RPCHeader: from}, new(raft.TimeoutNowResponse))
}

// within says whether something comes true before a limit, the end of ctx, and that of this member.
func (n *Node) within(ctx context.Context, limit time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(time.Millisecond) {
		if time.Since(began) > limit || ctx.Err() != nil || n.ctx.Err() != nil {
			return false
		}
	}
	return true
}

// stepAside hands the leadership over to whoever is best, if this member has it.
func (n *Node) stepAside(ctx context.Context) error {
	if err := n.transfer(ctx, ""); !errors.Is(err, errNotLeader) {
		return err
	}
	return nil
}

// waitSuccessor waits until another member leads, as long as that may take.
func (n *Node) waitSuccessor(ctx context.Context) {
	n.within(ctx, 2*n.opt.Timing.Election, func() bool {
		leader := n.Leader()
		return leader != "" && leader != n.id.NodeID && !n.IsLeader()
	})
}

// heir is the member to lead next: the one that was named or, without a name, the ablest that is not drained.
// Even that is better than a leader in quarantine.
func (n *Node) heir(ctx context.Context, to string) (raft.Server, error) {
	if to == "" {
		return n.ablest(ctx, func(id string) bool { return !n.isMarked(drainingKey, id) || n.Quarantined() != nil })
	}
	if !slices.ContainsFunc(n.servers(), func(s raft.Server) bool { return string(s.ID) == to && s.Suffrage == raft.Voter }) {
		return raft.Server{}, fault.New(fault.NotMember, "member "+to+" has no vote: it cannot lead")
	}
	return n.ablest(ctx, func(id string) bool { return id == to })
}

// ablest is the one among some other voters that answers, is not in quarantine, and has most of the log.
func (n *Node) ablest(ctx context.Context, among func(id string) bool) (raft.Server, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	type candidate struct {
		raft.Server
		state *memberState
	}
	var asked []chan candidate
	for _, s := range n.servers() {
		id := string(s.ID)
		if id == n.id.NodeID || s.Suffrage != raft.Voter || !among(id) {
			continue
		}
		answer := make(chan candidate, 1)
		asked = append(asked, answer)
		go func() { answer <- candidate{s, n.stateOf(ctx, id)} }()
	}
	var able []candidate
	for _, answer := range asked {
		if c := <-answer; c.state != nil && c.state.Quarantine == "" {
			able = append(able, c)
		}
	}
	if len(able) == 0 {
		return raft.Server{}, fault.New(fault.Unreachable, "no other member that could lead answers")
	}
	return slices.MaxFunc(able, func(a, b candidate) int { return cmp.Compare(a.state.LastIndex, b.state.LastIndex) }).Server, nil
}
