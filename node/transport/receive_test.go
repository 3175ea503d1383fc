package transport

import (
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// heldLog is a log whose appends wait for a test.
type heldLog struct {
	*raft.InmemStore
	proceed chan struct{}
}

func (l heldLog) StoreLogs(logs []*raft.Log) error {
	<-l.proceed
	return l.InmemStore.StoreLogs(logs)
}

// A follower has three entries of a first leader, and its disk is busy with one of the next.
func TestAFollowerCarriesOutWhileItsDiskWrites(t *testing.T) {
	for name, tc := range map[string]struct{ prev, prevTerm, commit, want uint64 }{
		"all are committed":        {prev: 3, prevTerm: 1, commit: 3, want: 3},
		"some are":                 {prev: 3, prevTerm: 1, commit: 2, want: 2},
		"two are being replaced":   {prev: 1, prevTerm: 1, commit: 2, want: 1},
		"the leader's log differs": {prev: 3, prevTerm: 2, commit: 3, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				log, fsm := heldLog{raft.NewInmemStore(), make(chan struct{})}, &raft.MockFSM{}
				for i := range uint64(3) {
					must(t, log.StoreLog(&raft.Log{Index: i + 1, Term: 1}))
				}
				addr, own := raft.NewInmemTransport("")
				_, leader := raft.NewInmemTransport("")
				leader.Connect(addr, own)
				config := raft.DefaultConfig()
				config.LocalID, config.LogOutput = "f", io.Discard
				follower, err := raft.NewRaft(config, fsm, log, log, raft.NewInmemSnapshotStore(), New(Member{Checkpoint: willing().Checkpoint, Takes: func() uint64 { return 10 }}, own))
				must(t, err)

				answered := make(chan error)
				go func() {
					answered <- leader.AppendEntries("f", addr, &raft.AppendEntriesRequest{
						RPCHeader: raft.RPCHeader{ProtocolVersion: config.ProtocolVersion}, Term: 2,
						PrevLogEntry: tc.prev, PrevLogTerm: tc.prevTerm, LeaderCommitIndex: tc.commit,
						Entries: []*raft.Log{{Index: tc.prev + 1, Term: 2}},
					}, new(raft.AppendEntriesResponse))
				}()
				synctest.Wait()
				if got := len(fsm.Logs()); got != int(tc.want) {
					t.Errorf("it has carried out %d entries, want %d", got, tc.want)
				}
				if tc.want > 0 {
					select {
					case <-answered:
						t.Fatal("it has answered before its disk has the entry")
					default:
					}
				}
				close(log.proceed)
				must(t, <-answered)
				must(t, follower.Shutdown().Error())
			})
		})
	}
}

// behind is a follower with an empty log who takes what a test says, and his leader of term 1.
type behind struct {
	t       *testing.T
	raft    *raft.Raft
	fsm     *raft.MockFSM
	takes   atomic.Uint64
	leader  *raft.InmemTransport
	addr    raft.ServerAddress
	beating atomic.Bool
}

const behindSilence = 100 * time.Millisecond

func newBehind(t *testing.T) *behind {
	b := &behind{t: t, fsm: &raft.MockFSM{}}
	addr, own := raft.NewInmemTransport("")
	_, b.leader = raft.NewInmemTransportWithTimeout("", time.Hour)
	b.addr = addr
	b.leader.Connect(addr, own)
	config, log := raft.DefaultConfig(), raft.NewInmemStore()
	config.LocalID, config.LogOutput = "f", io.Discard
	trans := New(Member{Checkpoint: willing().Checkpoint, Takes: b.takes.Load, Silence: behindSilence}, own)
	var err error
	b.raft, err = raft.NewRaft(config, b.fsm, log, log, raft.NewInmemSnapshotStore(), trans)
	must(t, err)
	trans.Begin(b.raft)
	b.beating.Store(true)
	beats := make(chan struct{})
	go func() {
		defer close(beats)
		for ; b.beating.Load(); time.Sleep(behindSilence / 2) {
			trans.hear() // the wire in memory has no way for heartbeats
		}
	}()
	t.Cleanup(func() {
		b.beating.Store(false)
		<-beats
		must(t, b.raft.Shutdown().Error())
	})
	return b
}

// send sends the entries behind prev, up to last, of a log in which a thousand are committed.
func (b *behind) send(prev, last uint64) <-chan error {
	args := &raft.AppendEntriesRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: 1,
		PrevLogEntry: prev, PrevLogTerm: min(prev, 1), LeaderCommitIndex: 1000,
	}
	for i := prev + 1; i <= last; i++ {
		args.Entries = append(args.Entries, &raft.Log{Index: i, Term: 1})
	}
	answered := make(chan error, 1)
	go func() {
		var resp raft.AppendEntriesResponse
		err := b.leader.AppendEntries("f", b.addr, args, &resp)
		if err == nil && !resp.Success {
			err = errRefused
		}
		answered <- err
	}()
	synctest.Wait()
	return answered
}

var errRefused = errors.New("the follower has refused")

// is lets some time pass, and looks how much the follower has stored and carried out.
func (b *behind) is(stored, carriedOut uint64) {
	b.t.Helper()
	time.Sleep(2 * behindSilence)
	synctest.Wait()
	if s, c := b.raft.LastIndex(), uint64(len(b.fsm.Logs())); s != stored || c != carriedOut {
		b.t.Fatalf("it has stored %d entries and carried out %d, want %d and %d", s, c, stored, carriedOut)
	}
}

func TestAFollowerIsGivenNoMoreThanItTakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBehind(t)
		b.takes.Store(4)
		must(t, <-b.send(0, 100))
		b.is(100, 4)
		b.takes.Store(10) // nobody has to say it again
		b.is(100, 10)

		first := b.send(100, 200)
		b.is(100, 10)
		again := b.send(100, 200)
		if err := <-first; !errors.Is(err, errNotTaken) {
			t.Errorf("the request that was sent again ends with %v", err)
		}
		b.takes.Store(100 - logAhead - 1)
		b.is(100, 100-logAhead-1)
		b.takes.Add(1)
		must(t, <-again)
		b.is(200, 100-logAhead)
		b.takes.Store(1000)
		b.is(200, 200)
	})
}

// A new leader begins at the end of his own log.
func TestARequestThatDoesNotFitTheLogDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBehind(t)
		b.takes.Store(4)
		if err := <-b.send(999, 1000); !errors.Is(err, errRefused) {
			t.Errorf("it ends with %v", err)
		}
		b.is(0, 0)
	})
}

// To raft, news are a sign of life.
func TestAFollowerThatIsBehindDoesNotKeepItsLeaderAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBehind(t)
		must(t, <-b.send(0, 100))
		waiting := b.send(100, 200)
		b.beating.Store(false)
		if err := <-waiting; !errors.Is(err, errNotTaken) {
			t.Errorf("the request ends with %v", err)
		}
		b.takes.Store(50)
		b.is(100, 0)
	})
}

// A new leader's first request may have no entries, and be put together when his first one is committed.
func TestAFollowerCarriesOutNothingBeyondWhatARequestVouchesFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newVoter(t)
		v.takes("a", 2, position{1, 1}, logs(2, 2, 5), 0)
		v.takes("b", 3, position{3, 2}, nil, 5)
		if got := v.raft.AppliedIndex(); got != 3 {
			t.Errorf("it has carried out entries up to %d; those behind 3 are a former leader's", got)
		}
	})
}
