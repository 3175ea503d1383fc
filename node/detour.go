package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/parlorchat/parlor/node/fault"
)

// Two followers that do not reach each other, while both reach the leader, lack nothing of
// the log, and so look well to everybody. Only their broadcasts would be lost. These take a
// detour, over a third member.

const (
	// relayPatience is how long the third member waits for the second: who asks is to have
	// an answer before he gives up.
	relayPatience = broadcastPatience - time.Second
	// detourCheck is how often the straight way is tried again.
	detourCheck = time.Second
)

// deliverBatch brings a batch of broadcasts to a member, by whatever way. It may be sent several
// times: what was heard is not heard again.
func (n *Node) deliverBatch(id string, batch []byte) error {
	via := n.broadcasts.detour(id)
	if via != "" && n.relay(via, id, batch) == nil {
		return nil
	}
	err := n.sendBatch(n.ctx, id, callBroadcast, batch)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) { // its connection broke
		err = n.sendBatch(n.ctx, id, callBroadcast, batch)
	}
	if err == nil {
		return nil
	}
	thirds := slices.DeleteFunc(slices.Clone(n.others()), func(other string) bool { return other == id || other == via })
	if len(thirds) == 0 {
		return err
	}
	via = thirds[rand.IntN(len(thirds))]
	if n.relay(via, id, batch) != nil {
		return err
	}
	if n.broadcasts.setDetour(id, via) == "" {
		go n.watchDetour(id)
	}
	return nil
}

// relay asks a member to hand a batch on. The call has the ids of who it is from and for,
// each with its length (uvarint) before it, and then the batch.
func (n *Node) relay(via, to string, batch []byte) error {
	return n.sendBatch(n.ctx, via, callRelay, append(appendNote(nil, n.id.NodeID, []byte(to)), batch...))
}

// answerRelay hears a batch that is for this member, and hands one on that is not, if it comes
// from who it is of: none goes round.
func (n *Node) answerRelay(ctx context.Context, peer string, body []byte) (any, error) {
	from, rest, whole := cutPart(body)
	to, batch, wholeToo := cutPart(rest)
	switch {
	case !whole || !wholeToo:
		return nil, errBroadcastCut
	case string(to) == n.id.NodeID:
		return n.answerBroadcast(ctx, string(from), batch)
	case string(from) != peer:
		return nil, fault.New(fault.Invalid, "a broadcast is handed on once at most")
	}
	ctx, cancel := context.WithTimeout(ctx, relayPatience)
	defer cancel()
	return struct{}{}, n.sendBatch(ctx, string(to), callRelay, body)
}

// watchDetour ends the detour to a member when that answers again, or is one no more. It
// tells of one that lasts: should the leader fail, the two could not elect another.
func (n *Node) watchDetour(id string) {
	defer n.broadcasts.setDetour(id, "")
	for told := false; slices.Contains(n.others(), id); told = true {
		switch answers := n.answers(n.ctx, id); {
		case n.ctx.Err() != nil, answers && !told:
			return
		case answers:
			n.log.Info("a member can be reached again", "member", id)
			return
		case !told:
			n.log.Warn("a member cannot be reached from here, but from another one: look at the network between the two", "member", id)
		}
		select {
		case <-time.After(detourCheck):
		case <-n.ctx.Done():
		}
	}
}

// detour tells over whom broadcasts go to a member; empty: straight.
func (b *broadcasts) detour(id string) (via string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.via[id]
}

func (b *broadcasts) setDetour(id, via string) (before string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before = b.via[id]
	if b.via[id] = via; via == "" {
		delete(b.via, id)
	}
	return before
}
