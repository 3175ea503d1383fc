package node

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/node/transport"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/testdata/long"
	"github.com/parlorchat/parlor/testdata/ports"
)

// storm is a group of whole members on a wire like that of transport/simulation, where table, log and clients are models.
type storm struct {
	*group
	percent atomic.Int64 // of requests that something befalls
	alone   atomic.Value // the raft.ServerID of who is cut off
	running []atomic.Pointer[Node]
	ended   sync.Map                   // the folders of members that want to be started again
	moves   atomic.Bool                // a member may yet come back at another address in this round
	era     atomic.Int64               // odd while a restore may take the state back
	past    [64]atomic.Pointer[func()] // each sends an earlier request again
}

// gust is how long something is held up at most: longer than an election takes.
const gust = slowness * 300 * time.Millisecond

// errPretended is damage that a member is only told of.
var errPretended = errors.New("a row is pretended to be damaged")

type stormWire struct {
	transport.Wire
	storm *storm
}

// carry sends a request, or fails and sends it all the same, now or later. It may come once more, after many others.
func carry[R any](s *storm, from raft.RPCHeader, to raft.ServerID, resp *R, send func(*R) error) error {
	if alone := s.alone.Load(); alone == to || alone == raft.ServerID(from.ID) {
		return errCut
	}
	late := func() { _ = send(new(R)) }
	if rand.Int64N(100) < s.percent.Load() {
		if earlier := s.past[rand.N(len(s.past))].Swap(&late); earlier != nil {
			go (*earlier)()
		}
	}
	if rand.Int64N(100) >= s.percent.Load() {
		return send(resp)
	}
	time.AfterFunc(gust>>rand.N(10), late)
	return errCut
}

func (w stormWire) AppendEntries(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	kept := *args
	return carry(w.storm, args.RPCHeader, id, resp, func(r *raft.AppendEntriesResponse) error { return w.Wire.AppendEntries(id, target, &kept, r) })
}

func (w stormWire) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	table, err := io.ReadAll(data)
	if err != nil {
		return err
	}
	return carry(w.storm, args.RPCHeader, id, resp, func(r *raft.InstallSnapshotResponse) error {
		return w.Wire.InstallSnapshot(id, target, args, r, bytes.NewReader(table))
	})
}

func (w stormWire) RequestVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return carry(w.storm, args.RPCHeader, id, resp, func(r *raft.RequestVoteResponse) error { return w.Wire.RequestVote(id, target, args, r) })
}

func (w stormWire) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	if rand.Int64N(1000) < w.storm.percent.Load() {
		time.Sleep(gust >> rand.N(10))
	}
	return w.Wire.EncodePeer(id, addr)
}

// formStorm skips the test unless PARLOR_STORM says how long it lasts; then ctx ends.
func formStorm(t *testing.T, size int) (ctx context.Context, s *storm) {
	lasts, _ := time.ParseDuration(os.Getenv("PARLOR_STORM"))
	if lasts == 0 {
		t.Skip("make simulation")
	}
	ctx, stop := context.WithTimeout(t.Context(), lasts)
	t.Cleanup(stop)
	s = &storm{running: make([]atomic.Pointer[Node], size)}
	s.group = form(t, size, func(o *Options) {
		shortLog(o)
		o.Limits.CheckpointEvery, o.Timing.Compare = gust/4, gust
		o.Timing.Heartbeat, o.Timing.Election = gust/3, gust/3
		o.wire = func(w transport.Wire) transport.Wire { return stormWire{w, s} }
		dir := o.Dir
		o.Fatal = func(err error) {
			if _, again := s.ended.Swap(dir, err); !again && !strings.Contains(err.Error(), "start this node again") {
				t.Errorf("fatal: %v", err)
			}
		}
	})
	s.supervise()
	return ctx, s
}

func (s *storm) anybody() *Node { return s.running[rand.N(len(s.running))].Load() }

// supervise starts anew who has ended.
func (s *storm) supervise() {
	for i, m := range s.members {
		if m == nil {
			continue
		}
		if q := m.Quarantined(); q != nil && q.Reason != errPretended.Error() {
			s.t.Error(q)
		}
		if fatal, ok := s.ended.Load(m.opt.Dir); ok {
			if fatal == nil && rand.N(3) == 0 {
				must(s.t, m.Close(s.t.Context()))
			} else {
				s.kill(i)
			}
			s.ended.Delete(m.opt.Dir)
			if rand.N(8) == 0 && s.moves.Swap(false) {
				s.members[i] = s.startAt(m.opt.Dir, ports.Free(s.t))
			} else {
				s.restart(i, m.opt.Dir)
			}
		}
		s.running[i].Store(s.members[i])
	}
}

func (s *storm) blow(ctx context.Context) {
	switch m := s.anybody(); rand.N(9) {
	case 0:
		s.ended.Store(m.opt.Dir, nil)
	case 1:
		m.stand()
	case 2:
		ctx, cancel := context.WithTimeout(ctx, gust)
		defer cancel()
		_ = m.TransferLeader(ctx, "")
	case 3, 4:
		s.alone.Store(raft.ServerID(m.NodeID()))
	case 5:
		s.alone.Store(raft.ServerID(""))
	case 6:
		m.port.HangUpIf(func(tls.ConnectionState) bool { return rand.N(2) == 0 })
	default:
		s.percent.Store([]int64{0, 3, 30}[rand.N(3)])
	}
}

// count has a client count up at any member and read at any other, until ctx or the era ends. It gives how far he has come.
func (s *storm) count(ctx context.Context, client int) (known int) {
	era := s.era.Load()
	key := fmt.Sprintf("counter:%d:%d", client, era)
	for most := 0; ctx.Err() == nil && s.era.Load() == era; time.Sleep(time.Millisecond) {
		limited, cancel := context.WithTimeout(ctx, 3*gust)
		switch _, err := try(limited, s.anybody(), "INCR", key); {
		case err == nil:
			known, most = known+1, most+1
		case errors.Is(err, command.ErrUnknownOutcome):
			most++
		}
		if m, least := s.anybody(), known; m.ReadIndex(limited) == nil {
			_ = m.View(func(tx *keyspace.Tx) error {
				v, _, _ := tx.Get([]byte(key))
				if known, _ = strconv.Atoi(string(v)); known < least && era%2 == 0 && s.era.Load() == era || known > most {
					s.t.Errorf("%s is %d, want %d to %d", key, known, least, most)
				}
				return nil
			})
		}
		cancel()
	}
	return known
}

// rage deals blows, and mends the network afterwards.
func (s *storm) rage(ctx context.Context) {
	damaged := rand.N(60)        // one member at most: somebody must have the state
	s.moves.Store(!long.Raced()) // raft 1.7.3 reads a follower's address without its lock, for a line of its log
	for i := range 30 {
		if m := s.anybody(); i == damaged {
			m.quarantine(m.quarantineFor(errPretended))
		}
		s.blow(ctx)
		s.supervise()
		time.Sleep(rand.N(gust))
	}
	s.percent.Store(0)
	s.alone.Store(raft.ServerID(""))
}

// takesWrites tries one, which is not waited for long.
func (s *storm) takesWrites(m *Node) bool {
	limited, cancel := context.WithTimeout(s.t.Context(), gust)
	defer cancel()
	_, err := try(limited, m, "INCR", "calms")
	return err == nil
}

// takeAtItsWord stops a member, most often the leader, if that says that one may fail. The others must go on without it.
func (s *storm) takeAtItsWord() {
	i := slices.IndexFunc(s.members, (*Node).IsLeader)
	if i < 0 || s.members[i].Status(s.t.Context()).FailureTolerance == 0 {
		return
	}
	if rand.N(4) == 0 {
		i = rand.N(len(s.members))
	}
	dir := s.members[i].opt.Dir
	s.kill(i)
	s.wait("the others to go on, as the status had said", func() bool {
		s.supervise()
		return s.takesWrites(s.anybody())
	})
	s.restart(i, dir)
}

// settle waits until each member takes writes, or was removed.
func (s *storm) settle() {
	for i := range s.members {
		s.wait(fmt.Sprintf("member %d to take writes", i), func() bool {
			s.supervise()
			m := s.members[i]
			if m.Quarantined() != nil {
				limited, cancel := context.WithTimeout(s.t.Context(), 3*gust)
				defer cancel()
				_, _ = m.Reseed(limited)
			}
			return s.takesWrites(m) || s.anybody().isRemoved(m.NodeID())
		})
	}
}

// weather repeats a round until ctx ends, while clients count.
func (s *storm) weather(ctx context.Context, clients int, round func()) {
	ctx, stop := context.WithCancel(ctx)
	var counting sync.WaitGroup
	defer counting.Wait()
	defer stop()
	var counted atomic.Int64
	for c := range clients {
		counting.Go(func() {
			for ctx.Err() == nil {
				counted.Add(int64(s.count(ctx, c)))
			}
		})
	}
	for ctx.Err() == nil && !s.t.Failed() {
		round()
	}
	stop()
	counting.Wait()
	s.converge()
	s.t.Logf("%d increments in %d terms", counted.Load(), s.members[0].raft.CurrentTerm())
}

func TestWholeMembersWeatherAStorm(t *testing.T) {
	ctx, s := formStorm(t, 3)
	s.weather(ctx, 16, func() {
		s.rage(ctx)
		s.takeAtItsWord()
		s.settle()
	})
}
