package transport

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"
)

// office is what raft knows of a member that leads, or not any more, in a term
// of 3, and of a group with the follower f, or without.
type office struct {
	raft.ConfigurationFuture
	lost, alone atomic.Bool
}

func (o *office) CurrentTerm() uint64                               { return 3 }
func (o *office) CommitIndex() uint64                               { return 0 }
func (o *office) LeaderWithID() (raft.ServerAddress, raft.ServerID) { return "", "" }
func (o *office) GetConfiguration() raft.ConfigurationFuture        { return o }

func (o *office) State() raft.RaftState {
	if o.lost.Load() {
		return raft.Follower
	}
	return raft.Leader
}

func (o *office) Configuration() raft.Configuration {
	if o.alone.Load() {
		return raft.Configuration{}
	}
	return raft.Configuration{Servers: []raft.Server{{ID: "f"}}}
}

// absent is a follower that answers nothing until it is back.
type absent struct {
	Wire
	back    atomic.Bool
	missed  chan struct{} // a request came in vain
	entries atomic.Int64  // requests with entries
}

func (a *absent) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(args.Entries) > 0 {
		a.entries.Add(1)
	}
	if !a.back.Load() {
		select {
		case a.missed <- struct{}{}:
		default:
		}
		return errors.New("nobody is there")
	}
	resp.Term, resp.Success = args.Term, true
	return nil
}

// raft waits twice as long after each failure. So it must not hear of a second one
// while a follower is away, and of the first one only when trying again is worth it.
func TestRaftHearsOfAnAbsenceWhenItIsOver(t *testing.T) {
	for name, end := range map[string]func(*absent, *office){
		"the follower is back":               func(a *absent, _ *office) { a.back.Store(true) },
		"this member does not lead any more": func(_ *absent, o *office) { o.lost.Store(true) },
		"the follower was removed":           func(_ *absent, o *office) { o.alone.Store(true) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, o := &absent{missed: make(chan struct{})}, &office{}
			trans := New(willing(), a)
			trans.Begin(o)
			told := make(chan error)
			go func() {
				args := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 6, PrevLogTerm: 3, Entries: logs(3, 7, 8)}
				told <- trans.AppendEntries("f", "f@host:1", &args, new(raft.AppendEntriesResponse))
			}()
			for range 3 { // the entries, and two looks
				select {
				case <-a.missed:
				case err := <-told:
					t.Fatalf("raft was told while the follower was away: %v", err)
				}
			}
			end(a, o)
			for {
				select {
				case <-a.missed: // a look that had begun
					continue
				case err := <-told:
					if err == nil {
						t.Error("raft was told that the follower has the entries")
					}
				}
				break
			}
			if n := a.entries.Load(); n != 1 {
				t.Errorf("the entries were sent %d times", n)
			}
		})
	}
}

// raft's goroutines for the followers outlive the term, and read what the successor has written.
func TestAFormerLeaderSendsNothing(t *testing.T) {
	steppedDown := new(office)
	steppedDown.lost.Store(true)
	for name, now := range map[string]standpoint{"who has stepped down": steppedDown, "who leads again": place{term: 5}} {
		w, trans := newWire()
		trans.Begin(now)
		var appended, beaten raft.AppendEntriesResponse
		var installed raft.InstallSnapshotResponse
		must(t, trans.AppendEntries("f", "f@host:1", &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 6, Entries: logs(4, 7, 8)}, &appended))
		must(t, trans.AppendEntries("f", "f@host:1", &raft.AppendEntriesRequest{Term: 3}, &beaten))
		must(t, trans.InstallSnapshot("f", "f@host:1", &raft.InstallSnapshotRequest{Term: 3, LastLogIndex: 8, LastLogTerm: 4}, &installed, nil))
		if len(w.sent) > 0 || min(appended.Term, beaten.Term, installed.Term) <= 3 {
			t.Errorf("one %s has sent %d requests; raft is told %+v, %+v and %+v", name, len(w.sent), appended, beaten, installed)
		}
	}
}
