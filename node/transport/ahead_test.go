package transport

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// place is what raft knows: the word of the test.
type place struct{ term, commit uint64 }

func (p place) CurrentTerm() uint64 { return p.term }
func (p place) CommitIndex() uint64 { return p.commit }

func (p place) State() raft.RaftState                             { return raft.Leader }
func (p place) LeaderWithID() (raft.ServerAddress, raft.ServerID) { return "", "" }
func (p place) GetConfiguration() raft.ConfigurationFuture        { return new(office) }

// logs gives entries of a term.
func logs(term, first, last uint64) []*raft.Log {
	var all []*raft.Log
	for i := first; i <= last; i++ {
		all = append(all, &raft.Log{Index: i, Term: term})
	}
	return all
}

// ask has raft send entries, and says whether the follower was asked anew.
func (w *wire) ask(t *testing.T, by *Transport, term, prev, last, commit uint64) {
	t.Helper()
	args := raft.AppendEntriesRequest{Term: term, PrevLogEntry: prev, PrevLogTerm: term, LeaderCommitIndex: commit, Entries: logs(term, prev+1, last)}
	var resp raft.AppendEntriesResponse
	must(t, by.AppendEntries("f", "f@host:1", &args, &resp))
	if !resp.Success || resp.Term != term {
		t.Fatalf("raft was told %+v", resp)
	}
}

func (w *wire) silent(t *testing.T) {
	t.Helper()
	select {
	case r := <-w.sent:
		t.Errorf("the follower was sent entries after %d once more, committed %d", r.PrevLogEntry, r.LeaderCommitIndex)
	default:
	}
}

func TestWhatWentAheadIsNotSentAgain(t *testing.T) {
	w, trans := newWire()
	trans.Begin(place{term: 3, commit: 7})
	w.append(t, trans, 3, 6, 8, 6)
	trans.Ahead(logs(3, 9, 10))
	if got, want := w.next(t), "term 3, after 8/3, 2 entries, committed 7"; got != want {
		t.Errorf("it was sent %q, want %q", got, want)
	}
	w.ask(t, trans, 3, 8, 10, 8)
	w.silent(t)
	trans.Commit(10, 3) // and of the 8 that raft would have said it was not told
	if got, want := w.next(t), "term 3, after 10/3, 0 entries, committed 10"; got != want {
		t.Errorf("it heard %q, want %q", got, want)
	}
}

// A follower that refuses what comes after an entry has lost it: what it said
// before counts no more, for any entry.
func TestRaftThatGoesBackIsNotToldWhatWasTrueOnce(t *testing.T) {
	w, trans := newWire()
	trans.Begin(place{term: 3, commit: 7})
	w.append(t, trans, 3, 6, 8, 6)
	trans.Ahead(logs(3, 9, 12))
	w.next(t)
	w.ask(t, trans, 3, 8, 12, 7)
	w.silent(t)
	for _, again := range []struct{ prev, last uint64 }{{5, 6}, {6, 12}} {
		w.ask(t, trans, 3, again.prev, again.last, 7)
		if got, want := w.next(t), fmt.Sprintf("term 3, after %d/3, %d entries, committed 7", again.prev, again.last-again.prev); got != want {
			t.Errorf("it was sent %q, want %q", got, want)
		}
	}
}

func TestNothingGoesAheadToWhoIsNotInStep(t *testing.T) {
	for name, entries := range map[string][]*raft.Log{
		"entries are missing between": logs(3, 10, 10),
		"another leader's entries":    logs(4, 9, 9),
		"his own, with a successor's": append(logs(3, 9, 9), logs(5, 10, 10)...),
		"a change of the membership":  {{Index: 9, Term: 3, Type: raft.LogConfiguration}},
	} {
		t.Run(name, func(t *testing.T) {
			w, trans := newWire()
			trans.Begin(place{term: 3})
			w.append(t, trans, 3, 6, 8, 6)
			if trans.queueAhead(entries) {
				t.Error("they go ahead")
			}
		})
	}
}

func TestWhomRaftAsksNothingIsLeftAlone(t *testing.T) {
	w, trans := newWire()
	trans.Begin(place{term: 3})
	w.append(t, trans, 3, 6, 8, 6)
	for i := uint64(9); i < 9+2*AheadLimit; i++ {
		trans.Ahead(logs(3, i, i))
	}
	last := uint64(0)
	for last < 8+AheadLimit {
		r := <-w.sent
		last = r.Entries[len(r.Entries)-1].Index
	}
	w.ask(t, trans, 3, 8, 8+AheadLimit, 6)
	w.silent(t)
}

// What a leader of a later term has committed is another log's.
func TestALaterTermsCommitIsNotSaidInAnEarlierOne(t *testing.T) {
	w, trans := newWire()
	w.append(t, trans, 3, 6, 8, 6)
	trans.Begin(place{term: 5, commit: 9})
	trans.Ahead(logs(3, 9, 9))
	if got, want := w.next(t), "term 3, after 8/3, 1 entries, committed 0"; got != want {
		t.Errorf("it was sent %q, want %q", got, want)
	}
}

// refusal is a follower that refuses what goes ahead.
type refusal struct {
	Wire
	asked int
}

func (r *refusal) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	r.asked++
	if r.asked == 2 {
		return fmt.Errorf("the line is bad")
	}
	resp.Term, resp.Success = args.Term, true
	return nil
}

func TestRaftSendsItselfWhatWentAheadInVain(t *testing.T) {
	r := &refusal{}
	trans := New(willing(), r)
	trans.Begin(place{term: 3})
	w := &wire{}
	w.ask(t, trans, 3, 6, 8, 6)
	trans.Ahead(logs(3, 9, 9))
	w.ask(t, trans, 3, 8, 9, 6)
	if r.asked != 3 {
		t.Errorf("the follower was asked %d times, want three", r.asked)
	}
}

// hesitant is a follower who takes entry 9 when he is told to.
type hesitant struct {
	*wire
	proceed chan struct{}
}

func (h hesitant) Close() error { return nil }

func (h hesitant) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if lastOf(args).index == 9 {
		<-h.proceed
	}
	return h.wire.AppendEntries(id, target, args, resp)
}

func TestWhatASnapshotHasOvertakenDoesNotGoAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, trans := newWire()
		defer trans.Close()
		proceed := make(chan struct{})
		trans.Wire = hesitant{w, proceed}
		trans.Begin(place{term: 3})
		w.append(t, trans, 3, 6, 8, 6)
		trans.Ahead(logs(3, 9, 9))
		synctest.Wait()
		trans.Ahead(logs(3, 10, 10))
		w.append(t, trans, 3, 50, 50, 50) // raft's first word behind the snapshot
		close(proceed)
		w.next(t)
		synctest.Wait()
		w.silent(t)
	})
}
