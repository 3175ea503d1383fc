package transport

import (
	"errors"
	"testing"
	"testing/synctest"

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

func TestALongRequestIsStoredAsThereIsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBehind(t)
		b.takes.Store(4)
		first := b.send(0, 3*behindPiece+1)
		b.is(behindPiece, 4)
		b.takes.Store(behindPiece)
		b.is(2*behindPiece, behindPiece)

		again := b.send(0, 3*behindPiece+1)
		if err := <-first; !errors.Is(err, errNotTaken) {
			t.Errorf("the request that was sent again ends with %v", err)
		}
		b.is(2*behindPiece, behindPiece)
		if len(again) > 0 {
			t.Fatalf("it is answered before all is stored: %v", <-again)
		}
		b.takes.Store(1000)
		must(t, <-again)
		b.is(3*behindPiece+1, 3*behindPiece+1)

		if err := <-b.send(500, 1000); !errors.Is(err, errRefused) {
			t.Errorf("one that does not fit the log ends with %v", err)
		}
	})
}
