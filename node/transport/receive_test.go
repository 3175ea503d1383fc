package transport

import (
	"io"
	"testing"
	"testing/synctest"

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
				follower, err := raft.NewRaft(config, fsm, log, log, raft.NewInmemSnapshotStore(), New(Member{}, own))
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
