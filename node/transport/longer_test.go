package transport

import (
	"testing"

	"github.com/hashicorp/raft"
)

// withLongLog gives a leader in term 3 whose log goes on to entry 20, and a follower that has taken 7 and 8.
// meanwhile is called while the leader reads his log.
func withLongLog(t *testing.T, meanwhile func(*Transport, *office)) (*wire, *Transport) {
	w, trans := newWire()
	o := &office{}
	trans.Begin(o)
	trans.member.Following = func(sent []*raft.Log) []*raft.Log {
		meanwhile(trans, o)
		return logs(3, sent[len(sent)-1].Index+1, 20)
	}
	w.ask(t, trans, 3, 6, 8, 0)
	if got, want := w.next(t), "term 3, after 6/3, 2 entries, committed 0"; got != want {
		t.Fatalf("before it was known to have entry 6 it was sent %q, want %q", got, want)
	}
	return w, trans
}

func TestAFollowerThatIsBehindIsSentMoreThanRaftAsks(t *testing.T) {
	// Entry 11 is stored just now.
	w, trans := withLongLog(t, func(trans *Transport, _ *office) { trans.Ahead(logs(3, 11, 11)) })
	w.ask(t, trans, 3, 8, 10, 0)
	if got, want := w.next(t), "term 3, after 8/3, 12 entries, committed 0"; got != want {
		t.Errorf("it was sent %q, want %q", got, want)
	}
	if needs := trans.Needs()["f"]; needs != 10 {
		t.Errorf("the log is kept from %d on; raft will look for 10", needs)
	}
	for prev := uint64(10); prev < 20; prev += 2 {
		w.ask(t, trans, 3, prev, prev+2, 0)
	}
	w.ask(t, trans, 3, 20, 22, 0)
	if got, want := w.next(t), "term 3, after 20/3, 2 entries, committed 0"; got != want {
		t.Errorf("next it was sent %q, want %q", got, want)
	}
	if !trans.InStep("f", 22) {
		t.Error("it has caught up, and is not sent entries ahead")
	}
}

func TestWhatADeposedLeaderFindsInHisLogIsNotSent(t *testing.T) {
	w, trans := withLongLog(t, func(_ *Transport, o *office) { o.lost.Store(true) })
	w.ask(t, trans, 3, 8, 10, 0)
	if got, want := w.next(t), "term 3, after 8/3, 2 entries, committed 0"; got != want {
		t.Errorf("it was sent %q, want %q", got, want)
	}
}
