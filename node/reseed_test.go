package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/testdata/long"
)

// A member that serves is given the leader's state, an older one than its own,
// and carries the entries since out again. Whoever reads there meanwhile sees
// nothing older than what he has seen, or is sent elsewhere.
func TestNobodyReadsThePastWhileAMemberIsReseeded(t *testing.T) {
	g := form(t, 3, nil)
	leader, m := g.members[g.leader()], g.members[g.follower()]
	const writes = 400
	for range writes {
		g.do(leader, "INCR", "n")
	}
	must(t, m.WaitApplied(t.Context(), leader.Applied()))

	over := make(chan struct{})
	var readers sync.WaitGroup
	read := func(how func(func(*keyspace.Tx) error) error) {
		seen := int64(writes)
		for {
			select {
			case <-over:
				return
			default:
			}
			if err := m.ReadIndex(t.Context()); err != nil {
				continue
			}
			n := int64(-1)
			err := how(func(tx *keyspace.Tx) error {
				v, _, err := tx.Get([]byte("n"))
				n, _ = strconv.ParseInt(string(v), 10, 64)
				return err
			})
			switch {
			case err == nil && n < seen:
				t.Errorf("%d was read after %d", n, seen)
				return
			case err != nil && !errors.Is(err, command.ErrNoLeader):
				t.Errorf("a reader was told: %v", err)
				return
			}
			seen = max(seen, n)
		}
	}
	for range 2 {
		readers.Go(func() { read(m.View) })
		readers.Go(func() { read(m.Walk) })
	}
	for range 3 {
		g.reseed(m)
		time.Sleep(10 * time.Millisecond) // readers go on between
	}
	close(over)
	readers.Wait()
}

// reseedBesideWrites has a follower reseeded three times while a value is written again and again.
func (g *group) reseedBesideWrites(value string) {
	leader, m := g.members[g.leader()], g.members[g.follower()]
	ctx, over := context.WithCancel(g.t.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		for ctx.Err() == nil {
			_, _ = try(ctx, leader, "SET", "k", value)
		}
	})
	for range 3 {
		g.reseed(m)
	}
	over()
	writer.Wait()
	g.converge()
}

// What such a member is sent is not too old when it is here.
func TestAMemberThatWritesCheckpointsIsReseeded(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) {
		o.Limits.CheckpointEvery, o.Timing.Housekeep = 1, 5*time.Millisecond
	})
	g.reseedBesideWrites("v")
}

// In a group of two no write is taken without that member.
func TestAMemberIsReseededWhileMoreIsWrittenThanItsMemoryHolds(t *testing.T) {
	long.Test(t)
	for _, members := range []int{2, 3} {
		t.Run(fmt.Sprint(members, " members"), func(t *testing.T) {
			t.Parallel()
			var tables atomic.Int64
			g := form(t, members, func(o *Options) {
				settled(o)
				o.Timing.Housekeep = 5 * time.Millisecond
				if o.Name != "m0" {
					o.Limits.OverlayBytes, o.Limits.OverlayHard = slowHard/2, slowHard
				}
				o.Log = slog.New(slog.NewTextHandler(logLines(func(line string) {
					if strings.Contains(line, "sending this node's state") && tables.Add(1) == 9 {
						t.Error("the table is sent again and again")
					}
				}), nil))
			})
			for i := range 8 { // it takes a while
				g.do(g.members[0], "SET", fmt.Sprint("large", i), strings.Repeat("v", 1<<20))
			}
			g.reseedBesideWrites(strings.Repeat("v", slowValue))
		})
	}
}

func TestAMemberDoesNotHoldUpTheNextLeaderForATableThatNeverComes(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) {
		settled(o)
		if o.Name == "m2" {
			o.Limits.OverlayBytes, o.Limits.OverlayHard = slowHard/2, slowHard
		}
	})
	g.members[2].seed.Store(&seed{from: "a leader who hangs"})
	g.kill(1)
	g.outwrite(3 * 64)
}

// logLines is told of each line of a log.
type logLines func(string)

func (l logLines) Write(p []byte) (int, error) {
	l(string(p))
	return len(p), nil
}

// A long read is at one instant: that others write on, even just when it begins,
// is no reason to turn it away.
func TestLongReadsBeginWhileOthersWrite(t *testing.T) {
	t.Parallel()
	m := form(t, 1, nil).members[0]
	done := make(chan struct{})
	var writers sync.WaitGroup
	for range 4 {
		writers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if _, err := try(t.Context(), m, "INCR", "n"); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	// The reader takes a processor from all other stories, and a disk may be slow or the writers have failed.
	before, enough := m.Applied(), time.Now().Add(3*time.Second)
	rounds := long.Rounds[uint64](2000)
	for reads := uint64(0); reads < rounds || m.Applied() < before+rounds && time.Now().Before(enough); reads++ {
		if err := m.Walk(func(*keyspace.Tx) error { return nil }); err != nil {
			t.Errorf("read %d: %v", reads, err)
			break
		}
	}
	close(done)
	writers.Wait()
}

// A leader that ends while it sends its state is no fault of the member that has asked, nor of its table.
func TestAStateThatDoesNotArrive(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	m := g.members[0]
	stream, err := m.freshTable(0)
	must(t, err)
	defer stream.Close()
	var sent bytes.Buffer
	must(t, json.NewEncoder(&sent).Encode(seedAnswer{Size: stream.Size()}))
	_, err = io.Copy(&sent, stream)
	must(t, err)
	ask := func(arrives []byte) error {
		_, err := m.askForTable(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(arrives), io.Discard}, "the leader", 0)
		return err
	}
	for _, arrives := range []int{0, sent.Len() / 2, sent.Len() - 1} {
		wantCode(t, ask(sent.Bytes()[:arrives]), fault.Unreachable)
	}
	sent.Bytes()[sent.Len()/2]++
	if err := ask(sent.Bytes()); err == nil || !strings.Contains(err.Error(), "checksum") {
		t.Errorf("of one that was changed on its way it says: %v", err)
	}
}
