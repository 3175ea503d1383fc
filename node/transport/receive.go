package transport

import "github.com/hashicorp/raft"

// A request with entries also says what is committed of those before. raft looks at that
// when it has stored the entries, so a follower's clients would wait for a disk that
// writes nothing of theirs, and its state machine would rest meanwhile. Here raft is
// given the news first, as the append without entries that the leader might have sent
// (commits.go), and checks it as such.

// Consumer is part of raft.Transport.
func (t *Transport) Consumer() <-chan raft.RPC {
	t.receiving.Do(func() { go t.receive() })
	return t.received
}

// receive passes requests on to raft, until Close.
func (t *Transport) receive() {
	var told uint64
	for {
		select {
		case rpc := <-t.Wire.Consumer():
			if news := newsIn(rpc, told); news != nil {
				told = news.LeaderCommitIndex
				t.pass(raft.RPC{Command: news, RespChan: make(chan raft.RPCResponse, 1)})
			}
			t.pass(t.watchInstall(rpc))
		case <-t.ended:
			return
		}
	}
}

// newsIn gives what a request with entries says of those before them; nil: no more than
// that they are committed up to told.
func newsIn(rpc raft.RPC, told uint64) *raft.AppendEntriesRequest {
	args, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || len(args.Entries) == 0 {
		return nil
	}
	// What the log has behind PrevLogEntry may be another leader's.
	committed := min(args.LeaderCommitIndex, args.PrevLogEntry)
	if committed <= told {
		return nil
	}
	news := *args
	news.Entries, news.LeaderCommitIndex = nil, committed
	return &news
}

func (t *Transport) pass(rpc raft.RPC) {
	select {
	case t.received <- rpc:
	case <-t.ended: // the wire waits for no answer then
	}
}
