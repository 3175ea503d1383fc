package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/command"
)

// Operation is something that an operator wants done with the group. It can be
// asked of any member; the leader carries it out. What it refuses changes
// nothing; a drain or a removal that is only half done says so.
type Operation struct {
	Do string `json:"do"` // one of the Do… constants
	// Member that it is about: node id, the beginning of one that is clear,
	// or name.
	Member string `json:"member,omitempty"`
	Force  bool   `json:"force,omitempty"`
}

// What can be done.
const (
	DoRemove   = "remove"   // take a member out for good; see Node.remove
	DoPromote  = "promote"  // give a member a vote
	DoDemote   = "demote"   // take its vote away
	DoTransfer = "transfer" // let it lead; without a member: whoever is best
	DoDrain    = "drain"    // nobody should use it, until …
	DoResume   = "resume"   // … it is told to go on
	DoFinalize = "finalize" // raise the group's feature level; see level.go
)

// Operate has the leader carry an operation out. If that one ceases to lead
// meanwhile, the next one is asked, who may have finished it.
func (n *Node) Operate(ctx context.Context, op Operation) error {
	id, unknown := n.resolve(op.Member)
	again := false
	return n.atLeader(ctx, func(ctx context.Context, leader string) (err error) {
		if leader == n.id.NodeID {
			err = n.operate(ctx, op)
		} else {
			err = n.calls.call(ctx, leader, callOperate, op, &struct{}{})
		}
		e := (*fault.Error)(nil)
		gone := unknown == nil && errors.As(err, &e) && e.Code == fault.Removed && strings.Contains(e.Message, id) // it may be of who asks
		if again && op.Do == DoRemove && gone {
			return nil
		}
		again = true
		return err
	})
}

// Remove takes a member out of the group for good.
func (n *Node) Remove(ctx context.Context, member string, force bool) error {
	return n.Operate(ctx, Operation{Do: DoRemove, Member: member, Force: force})
}

// TransferLeader hands the leadership to a member, or to whichever is most up
// to date if to is empty.
func (n *Node) TransferLeader(ctx context.Context, to string) error {
	return n.Operate(ctx, Operation{Do: DoTransfer, Member: to})
}

// atLeader calls fn with the leader's id until fn does not fail for lack of
// one, or time is up. CLUSTERDOWN says that nothing was changed, so once a leader
// was reached it is UNKNOWN instead: he may have done it, or enough of it for the
// next one to finish.
func (n *Node) atLeader(ctx context.Context, fn func(ctx context.Context, leader string) error) error {
	ctx, cancel := context.WithTimeout(ctx, n.opt.Timing.Propose)
	defer cancel()
	for reached := false; ; {
		r := n.routes.get()
		if r.leader != "" {
			err := fn(ctx, r.leader)
			switch e := (*fault.Error)(nil); {
			case errors.As(err, &e) && e.Code == fault.NoLeader && reached:
				return errLeaderSilent
			case err == nil || e != nil && e.Code != fault.NotLeader:
				return err
			}
			reached = reached || !notConnected(err)
		}
		select {
		case <-r.changed:
		case <-time.After(5 * routeBackoff):
		case <-ctx.Done():
			if reached {
				return errLeaderSilent
			}
			return command.ErrNoLeader
		}
	}
}

var errLeaderSilent = fault.New(fault.Unknown, "the leader was asked, and has not answered in time or leads no more: it may have been done, or be finished by the next one; look with parlor status before you try again")

func (n *Node) answerOperate(ctx context.Context, _ string, body []byte) (any, error) {
	var op Operation
	if err := json.Unmarshal(body, &op); err != nil {
		return nil, fault.New(fault.Invalid, "the call cannot be read")
	}
	return struct{}{}, n.operate(ctx, op)
}

// operate is done by the leader.
func (n *Node) operate(ctx context.Context, op Operation) error {
	if n.lead.term.Load() == 0 {
		return errNotLeader
	}
	id := ""
	if op.Member != "" {
		var err error
		if id, err = n.resolve(op.Member); err != nil {
			return err
		}
	}
	do := map[string]func(ctx context.Context, id string, force bool) error{
		DoRemove:   n.remove,
		DoPromote:  n.promote,
		DoDemote:   n.demote,
		DoTransfer: func(ctx context.Context, id string, _ bool) error { return n.transfer(ctx, id) },
		DoDrain:    n.drainMember,
		DoResume:   n.resumeMember,
		DoFinalize: func(ctx context.Context, _ string, _ bool) error { return n.change(ctx, n.finalize) },
	}[op.Do]
	switch {
	case do == nil:
		return fault.New(fault.Invalid, "this member knows no operation "+strconv.Quote(op.Do)+": it may run an older version")
	case id == "" && op.Do != DoTransfer && op.Do != DoFinalize:
		return fault.New(fault.Invalid, op.Do+" needs a member")
	}
	return do(ctx, id, op.Force)
}

// resolve finds the member that an operator means.
func (n *Node) resolve(member string) (id string, err error) {
	var found []string
	for _, s := range n.servers() {
		id := string(s.ID)
		if id == member {
			return id, nil
		}
		var info memberInfo
		_ = json.Unmarshal(n.field(membersKey, id), &info) // who has none has no name
		if info.Name == member || len(member) >= idShortest && strings.HasPrefix(id, member) {
			found = append(found, id)
		}
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		if n.isRemoved(member) {
			return "", errRemovedAlready(member)
		}
		return "", fault.New(fault.NotMember, "the group has no member "+member+"; parlor status lists those that it has")
	}
	return "", fault.New(fault.Invalid, fmt.Sprintf("%s may be any of %s: give a whole node id", member, strings.Join(found, ", ")))
}

func errRemovedAlready(id string) error {
	return fault.New(fault.Removed, "member "+id+" was removed from the group already")
}

// idShortest is how much of a node id an operator must give.
const idShortest = 4

// electorate is who votes without one voter, and who of those answers.
type electorate struct {
	voters, alive int
	targetAlive   bool
}

func (e electorate) quorum() int { return e.voters/2 + 1 }

// without looks at the group as it would be without the vote of a member.
func (n *Node) without(ctx context.Context, id string) electorate {
	var e electorate
	var others []raft.ServerID
	for _, s := range n.servers() {
		if s.Suffrage == raft.Voter && string(s.ID) != id {
			others = append(others, s.ID)
		}
	}
	e.voters = len(others)
	answers := n.answering(ctx, append(others, raft.ServerID(id)))
	e.targetAlive = answers[raft.ServerID(id)]
	var alive []*Member
	for _, o := range others {
		if answers[o] {
			alive = append(alive, &Member{ID: string(o)})
		}
	}
	e.alive = n.reachEachOther(ctx, alive)
	return e
}

// allow says whether the group would go on without that vote. A majority of
// those who remain is needed to write down that it is gone: no force helps
// where there is none.
func (e electorate) allow(what string, force bool) error {
	switch {
	case e.voters == 0:
		return fault.New(fault.Quorum, "the last member with a vote cannot be "+what)
	case e.alive < e.quorum():
		return fault.New(fault.Quorum, fmt.Sprintf("%d of the %d other members with a vote answer and reach each other, which is no majority: the group would stand still. Bring them back first, or wait for one that is behind or is sent the table (parlor status); if they are lost for good, see parlor recover", e.alive, e.voters))
	case e.targetAlive && e.alive < e.voters && e.alive == e.quorum() && !force:
		return fault.New(fault.Quorum, fmt.Sprintf("%d of the %d other members with a vote answer and reach each other: none of them could fail any more, while this one works. Remove those that do not answer first, wait for one that is behind or is sent the table, or use --force", e.alive, e.voters))
	}
	return nil
}

// answering asks members whether they live and take entries. One that is sent the table does not, for
// minutes, one that has no room for it until somebody makes some, and one that is stale may answer everybody but the leader.
func (n *Node) answering(ctx context.Context, ids []raft.ServerID) map[raft.ServerID]bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	type answer struct {
		id    raft.ServerID
		alive bool
	}
	answers := make(chan answer, len(ids))
	for _, id := range ids {
		go func() {
			st := n.stateOf(ctx, string(id))
			answers <- answer{id, st != nil && st.standsIn()}
		}()
	}
	alive := map[raft.ServerID]bool{}
	for range ids {
		a := <-answers
		alive[a.id] = a.alive
	}
	return alive
}

// mark and unmark change a hash of marks.
func (n *Node) mark(key, id string) command.Args {
	return command.New("HSET", key, id, strconv.FormatInt(n.readClock(), 10))
}

func unmark(key, id string) command.Args { return command.New("HDEL", key, id) }
