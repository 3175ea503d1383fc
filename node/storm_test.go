package node

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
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
)

// storm is a group of whole members on a wire like that of transport/simulation, where table, log and clients are models.
type storm struct {
	*group
	percent atomic.Int64 // of requests that something befalls
	alone   atomic.Value // the raft.ServerID of who is cut off
	running [3]atomic.Pointer[Node]
	ended   sync.Map // the folders of members that want to be started again
}

// gust is how long something is held up at most: longer than an election takes.
const gust = slowness * 300 * time.Millisecond

type stormWire struct {
	transport.Wire
	storm *storm
}

// carry sends a request, or fails and sends it all the same, now or later.
func carry[R any](s *storm, from raft.RPCHeader, to raft.ServerID, resp *R, send func(*R) error) error {
	if alone := s.alone.Load(); alone == to || alone == raft.ServerID(from.ID) {
		return errCut
	}
	if rand.Int64N(100) >= s.percent.Load() {
		return send(resp)
	}
	time.AfterFunc(gust>>rand.N(10), func() { _ = send(new(R)) })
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

func formStorm(t *testing.T) *storm {
	s := new(storm)
	s.group = form(t, len(s.running), func(o *Options) {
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
	return s
}

func (s *storm) anybody() *Node { return s.running[rand.N(len(s.running))].Load() }

// supervise starts anew who has ended.
func (s *storm) supervise() {
	for i, m := range s.members {
		if err := m.Quarantined(); err != nil {
			s.t.Error(err)
		}
		if _, ok := s.ended.Load(m.opt.Dir); ok {
			s.kill(i)
			s.ended.Delete(m.opt.Dir)
			s.restart(i, m.opt.Dir)
		}
		s.running[i].Store(s.members[i])
	}
}

func (s *storm) blow(ctx context.Context) {
	switch m := s.anybody(); rand.N(8) {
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
	default:
		s.percent.Store([]int64{0, 3, 30}[rand.N(3)])
	}
}

// count has a client count up at any member and read at any other, until ctx ends. It gives how far he has come.
func (s *storm) count(ctx context.Context, key string) (known int) {
	for most := 0; ctx.Err() == nil; time.Sleep(time.Millisecond) {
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
				if known, _ = strconv.Atoi(string(v)); known < least || known > most {
					s.t.Errorf("%s is %d, want %d to %d", key, known, least, most)
				}
				return nil
			})
		}
		cancel()
	}
	return known
}

func TestWholeMembersWeatherAStorm(t *testing.T) {
	lasts, _ := time.ParseDuration(os.Getenv("PARLOR_STORM"))
	if lasts == 0 {
		t.Skip("make simulation")
	}
	s := formStorm(t)
	ctx, stop := context.WithTimeout(t.Context(), lasts)
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	var counted atomic.Int64
	for c := range 16 {
		clients.Go(func() { counted.Add(int64(s.count(ctx, "counter"+strconv.Itoa(c)))) })
	}
	for ctx.Err() == nil && !t.Failed() {
		for range 30 {
			s.blow(ctx)
			s.supervise()
			time.Sleep(rand.N(gust))
		}
		s.percent.Store(0)
		s.alone.Store(raft.ServerID(""))
		for i := range s.members {
			s.wait("each member to take writes", func() bool {
				s.supervise()
				limited, cancel := context.WithTimeout(t.Context(), gust)
				defer cancel()
				_, err := try(limited, s.members[i], "INCR", "calms")
				return err == nil
			})
		}
	}
	stop()
	clients.Wait()
	s.converge()
	t.Logf("%d increments in %d terms", counted.Load(), s.members[0].raft.CurrentTerm())
}
