package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// A request with entries also says what is committed of those before. raft looks at that
// when it has stored the entries, so a follower's clients would wait for a disk that
// writes nothing of theirs, and its state machine would rest meanwhile. Here raft is
// given the news first, as the append without entries that the leader might have sent
// (commits.go), and checks it as such.
//
// And raft hands all that is committed to the state machine at once, thousands of entries if the
// member is behind. They would be in memory, and then their rows, faster than any checkpoint
// takes them to the disk. So raft hears of no more than the member takes (Member.Takes), and
// of the rest bit by bit. That is always allowed: a commit index may be stale. Entries are stored
// and acknowledged meanwhile, until logAhead of them are committed and wait. Then the next
// request waits for its answer, and the member falls behind, or sets the pace if a majority needs it.

const (
	// logAhead is how many committed entries may wait in a follower's log before it stores no more.
	// If it is elected, it carries them out at once.
	logAhead = 64
	// takesLook is how often a member that takes nothing is asked again.
	takesLook = 5 * time.Millisecond
)

// errNotTaken answers a request that has waited in vain. If its sender still leads, he sends it again.
var errNotTaken = errors.New("the follower takes no more entries until it has carried out those that it has")

// Consumer is part of raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC {
	t.receiving.Do(func() { go (&receiver{Transport: t}).run() })
	return t.received
}

// Committed is the commit index of the last request that has come from a leader. raft
// may not have heard of it yet.
func (t *Transport) Committed() uint64 { return t.leaderCommit.Load() }

// receiver passes requests on to raft. It is one goroutine's.
type receiver struct {
	*Transport
	told uint64                     // the commit index of the last news
	owed *raft.AppendEntriesRequest // news of which raft has heard a part only
	held *raft.RPC                  // the request that they are of, if it waits
}

// run ends with Close.
func (r *receiver) run() {
	for {
		var applied <-chan struct{}
		var look <-chan time.Time
		if r.owed != nil {
			applied, look = r.member.Applied, time.After(takesLook)
		}
		select {
		case rpc := <-r.Wire.Consumer():
			switch args := rpc.Command.(type) {
			case *raft.AppendEntriesRequest:
				r.receive(rpc, args)
			case *raft.InstallSnapshotRequest:
				r.install(rpc, args)
			case *raft.TimeoutNowRequest:
				r.stand(rpc)
			default:
				r.introduce(args)
				r.pass(rpc)
			}
		case args := <-r.beats:
			r.notify(args)
		case <-applied:
		case <-look:
		case <-r.ended:
			return
		}
		if r.owed != nil {
			r.goOn()
		}
	}
}

// receive takes an append in.
func (r *receiver) receive(rpc raft.RPC, args *raft.AppendEntriesRequest) {
	r.hear()
	r.anchor(args)
	r.leaderCommit.Store(args.LeaderCommitIndex)
	// raft limits it by the end of its log, where another leader's entries may be, and would carry those out.
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, lastOf(args).index)
	entries, takes := len(args.Entries) > 0, r.member.Takes()
	if entries {
		r.giveUp() // nobody waits for an answer to the one before
	}
	switch {
	case args.LeaderCommitIndex <= takes:
		if committed := committedBefore(args); entries && committed > r.told {
			r.told = committed
			r.notify(newsIn(args, committed))
		}
		r.pass(rpc)
	case entries:
		r.held, r.owed = &rpc, newsIn(args, committedBefore(args))
	default:
		r.passUpTo(rpc, takes)
	}
}

// install takes a snapshot in, unless the member has all that is in it: see already.go.
func (r *receiver) install(rpc raft.RPC, args *raft.InstallSnapshotRequest) {
	if !r.accepts(askFor(args)) {
		r.pass(r.watchInstall(rpc, args))
		return
	}
	go func() {
		skip(rpc.Reader)
		rpc.Respond(asInstalled(args), nil)
	}()
}

// goOn tells raft as much of what is owed as the member takes, and ends the wait of a
// request if it can.
func (r *receiver) goOn() {
	// raft takes news for a sign of life, and would vote for nobody else.
	if r.Silence() > r.member.Silence {
		r.giveUp()
		return
	}
	takes := r.member.Takes()
	if index := min(takes, r.owed.LeaderCommitIndex); index > r.commitIndex() && !r.accepts(newsIn(r.owed, index)) {
		r.owed = nil // the logs differ, or the term is over
	}
	if rpc := r.held; rpc != nil && (r.owed == nil || r.owed.LeaderCommitIndex <= takes+logAhead) {
		r.held = nil
		r.passUpTo(*rpc, takes)
	} else if r.owed != nil && r.owed.LeaderCommitIndex <= takes {
		r.owed = nil
	}
}

// passUpTo gives raft an append with a commit index of at most takes, and owes it the rest.
func (r *receiver) passUpTo(rpc raft.RPC, takes uint64) {
	args := *rpc.Command.(*raft.AppendEntriesRequest)
	if r.held == nil {
		last := lastOf(&args)
		r.owed = newsIn(&args, args.LeaderCommitIndex)
		r.owed.PrevLogEntry, r.owed.PrevLogTerm = last.index, last.term
	}
	args.LeaderCommitIndex = min(args.LeaderCommitIndex, takes)
	rpc.Command = &args
	r.pass(rpc)
}

// giveUp forgets what is owed. A leader will say it again.
func (r *receiver) giveUp() {
	if r.held != nil {
		r.held.Respond(nil, errNotTaken)
	}
	r.held, r.owed = nil, nil
}

// accepts gives raft news, and says whether it has taken them.
func (r *receiver) accepts(news *raft.AppendEntriesRequest) bool {
	answered := make(chan raft.RPCResponse, 1)
	r.pass(raft.RPC{Command: news, RespChan: answered})
	select {
	case answer := <-answered:
		resp, ok := answer.Response.(*raft.AppendEntriesResponse)
		return ok && resp.Success
	case <-r.ended:
		return false
	}
}

// commitIndex is raft's; 0 before Begin.
func (r *receiver) commitIndex() uint64 {
	if s := r.standpoint(); s != nil {
		return s.CommitIndex()
	}
	return 0
}

// notify gives raft an append whose answer nobody waits for.
func (r *receiver) notify(args *raft.AppendEntriesRequest) {
	r.pass(raft.RPC{Command: args, RespChan: make(chan raft.RPCResponse, 1)})
}

func (t *Transport) pass(rpc raft.RPC) {
	select {
	case t.received <- rpc:
	case <-t.ended: // the wire waits for no answer then
	}
}

// committedBefore is how many of the entries before its own a request says are committed. What
// the log has behind PrevLogEntry may be another leader's.
func committedBefore(args *raft.AppendEntriesRequest) uint64 {
	return min(args.LeaderCommitIndex, args.PrevLogEntry)
}

// newsIn gives a request without its entries, and with another commit index.
func newsIn(args *raft.AppendEntriesRequest, committed uint64) *raft.AppendEntriesRequest {
	news := *args
	news.Entries, news.LeaderCommitIndex = nil, committed
	return &news
}
