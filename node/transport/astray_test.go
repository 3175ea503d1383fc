package transport

import (
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
)

// stranger is a follower whose log ends at 1000, and has the leader's entries up to common.
type stranger struct {
	Wire
	common    uint64
	asked     []uint64 // the entries that it was to go on from
	snapshots []uint64
}

func (s *stranger) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if len(args.Entries) > 0 {
		s.asked = append(s.asked, args.PrevLogEntry)
	}
	*resp = raft.AppendEntriesResponse{Term: args.Term, LastLog: 1000, Success: args.PrevLogEntry <= s.common, NoRetryBackoff: true}
	return nil
}

func (s *stranger) InstallSnapshot(_ raft.ServerID, _ raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, _ io.Reader) error {
	s.snapshots = append(s.snapshots, args.LastLogIndex)
	resp.Success = true
	return nil
}

// leaderOf is the transport of a leader that can overtake a follower, or cannot.
func leaderOf(s *stranger, can bool) (trans *Transport, overtaken *[]uint64) {
	overtaken = new([]uint64)
	return New(Member{Overtake: func(_, end uint64) bool {
		*overtaken = append(*overtaken, end)
		return can
	}}, s), overtaken
}

// goBack looks for an entry in common as raft does, from one on, until it is told
// that there is one, or that the follower has nothing.
func goBack(t *testing.T, trans *Transport, prev uint64) (last raft.AppendEntriesResponse) {
	t.Helper()
	for ; ; prev-- {
		args := raft.AppendEntriesRequest{Term: 3, PrevLogEntry: prev, Entries: []*raft.Log{{Index: prev + 1, Term: 3}}}
		must(t, trans.AppendEntries("f", "f@host:1", &args, &last))
		if last.Success || last.LastLog == 0 {
			return last
		}
	}
}

func TestAFewEntriesOfItsOwnCostAFollowerNoSnapshot(t *testing.T) {
	s := &stranger{common: 990}
	trans, overtaken := leaderOf(s, true)
	if resp := goBack(t, trans, 1000); !resp.Success || len(*overtaken) > 0 {
		t.Errorf("raft is told %+v; overtaken: %v", resp, *overtaken)
	}
}

func TestTheLeaderDoesNotGoThroughItsLogForAFollowerThatIsAstray(t *testing.T) {
	s := &stranger{}
	trans, overtaken := leaderOf(s, true)
	if resp := goBack(t, trans, 1000); resp.Success || !resp.NoRetryBackoff || len(s.asked) != conflictsMost || !slices.Equal(*overtaken, []uint64{1000}) {
		t.Errorf("raft is told %+v after %d requests; overtaken: %v", resp, len(s.asked), *overtaken)
	}
}

// A leader that needs this very follower for a majority cannot overtake it.
func TestALeaderThatCannotOvertakeGoesOnLooking(t *testing.T) {
	trans, _ := leaderOf(&stranger{common: 900}, false)
	if resp := goBack(t, trans, 1000); !resp.Success {
		t.Errorf("raft is told %+v", resp)
	}

	s := &stranger{} // it would take a log from its beginning
	trans, _ = leaderOf(s, false)
	if resp := goBack(t, trans, 1000); resp.Success || resp.NoRetryBackoff || slices.Contains(s.asked, 0) {
		t.Errorf("raft is told %+v; the last request went on from entry %d", resp, s.asked[len(s.asked)-1])
	}
}

func TestASnapshotThatEndsBeforeAFollowersLogIsTheLastResort(t *testing.T) {
	s := &stranger{}
	trans, overtaken := leaderOf(s, false)
	must(t, trans.AppendEntries("f", "f@host:1", &raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 990}, new(raft.AppendEntriesResponse)))
	send := func() error {
		return trans.InstallSnapshot("f", "f@host:1", &raft.InstallSnapshotRequest{Term: 3, LastLogIndex: 1000}, new(raft.InstallSnapshotResponse), nil)
	}
	if err := send(); !errors.Is(err, errOvertaking) || len(s.snapshots) > 0 || len(*overtaken) != 1 {
		t.Fatalf("%v; sent: %v, overtaken: %v", err, s.snapshots, *overtaken)
	}
	if err := send(); err != nil || len(s.snapshots) != 1 {
		t.Errorf("the second time: %v; sent: %v", err, s.snapshots)
	}
}
