package node

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// always is an Options.Tick that has no limit.
func always(args ...string) func(int64) command.Args {
	return func(int64) command.Args { return command.New(args...) }
}

// What one tick leaves is not left to the next look, which may be far away.
func TestTicksFollowEachOtherWhileMuchIsDue(t *testing.T) {
	t.Parallel()
	g := form(t, 1, func(o *Options) {
		o.Tick = always("INCR", "ticks")
		o.Timing.Tick = time.Hour
		o.Due = func(tx *keyspace.Tx) bool {
			v, _, _ := tx.Get([]byte("ticks"))
			return len(v) == 0 || v[0] < '5'
		}
	})
	g.wait("five ticks", func() bool { return get(t, g.members[0], "ticks") == "5" })
}

func TestTheClockTicksWhileSomethingIsDue(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { o.Tick = always("INCR", "ticks") })
	g.wait("two ticks", func() bool {
		n, _ := strconv.Atoi(get(t, g.members[0], "ticks"))
		return n >= 2
	})
}

func TestTheOperatorHearsOfTicksThatFail(t *testing.T) {
	t.Parallel()
	var log safeBuilder
	g := form(t, 1, func(o *Options) {
		specs := []command.Spec{{Name: "TICK", Arity: 1, Flags: command.Write, Run: func(*command.Call, [][]byte) (command.Reply, error) {
			return command.Reply{}, command.Errorf("ERR", "on purpose")
		}}}
		for _, spec := range table().All() {
			specs = append(specs, *spec)
		}
		o.Table, o.Tick, o.Log = command.NewTable(specs), always("TICK"), log.logger()
	})
	g.wait("a line in the log", func() bool { return strings.Contains(log.String(), "on purpose") })
}

// sweepsFew is how many keys a tick of a sweeper removes.
const sweepsFew = 3

// sweeper is a group of one whose ticks remove what has expired, when the test says so.
type sweeper struct {
	*Node
	looking atomic.Bool
	made    atomic.Int64
	swept   atomic.Int64
	value   []byte        // of the keys
	whole   int64         // in the place of sweepsFew
	each    time.Duration // that the removal of a key takes
	limits  []int         // of the ticks so far
	// before is carried out before the first tick of each entry, as what clients had sent.
	before func(c *command.Call) error
}

// makeBrief makes keys that expire after a millisecond.
func (s *sweeper) makeBrief(c *command.Call, n int) error {
	for range n {
		if err := c.SetEx(fmt.Append(nil, "brief", s.made.Add(1)), s.value, c.Now+1); err != nil {
			return err
		}
	}
	return nil
}

func (s *sweeper) left() int64 { return s.made.Load() - s.swept.Load() }

func newSweeper(t *testing.T, s *sweeper) *sweeper {
	var entry uint64
	brief := func(c *command.Call, args [][]byte) (command.Reply, error) {
		n, _ := strconv.Atoi(string(args[1]))
		return command.OK, s.makeBrief(c, n)
	}
	tick := func(c *command.Call, args [][]byte) (_ command.Reply, err error) {
		if s.before != nil && c.Index != entry {
			entry, err = c.Index, s.before(c)
		}
		limit, _ := strconv.Atoi(string(args[1]))
		n := int64(c.Sweep(limit))
		time.Sleep(time.Duration(n) * s.each)
		s.limits = append(s.limits, limit)
		s.swept.Add(n)
		return command.Int(n), err
	}
	var last *atomic.Bool // of the start that stays: the one that forms the group looks too
	g := form(t, 1, func(o *Options) {
		looked := new(atomic.Bool)
		last = looked
		specs := []command.Spec{{Name: "BRIEF", Arity: 2, Flags: command.Write, Run: brief}, {Name: "TICK", Arity: 2, Flags: command.Write, Run: tick}}
		for _, spec := range table().All() {
			specs = append(specs, *spec)
		}
		o.Table = command.NewTable(specs)
		o.Tick = func(limit int64) command.Args { return command.New("TICK", fmt.Sprint(limit)) }
		o.TickSweeps, o.Timing.Tick = cmp.Or(s.whole, sweepsFew), time.Hour
		o.Due = func(*keyspace.Tx) bool {
			defer looked.Store(true)
			return s.looking.Load()
		}
	})
	g.wait("the leader's own look, the last for an hour", last.Load)
	s.Node = g.members[0]
	return s
}

// expire makes so many keys, and waits until they have expired.
func (s *sweeper) expire(t *testing.T, n int) {
	must(t, s.write(t.Context(), command.New("BRIEF", strconv.Itoa(n))))
	for made := s.db.State().Clock; s.db.State().Clock <= made; {
		must(t, s.write(t.Context(), command.New("NOW")))
	}
}

// lookOnce is what the leader does each second.
func (s *sweeper) lookOnce(t *testing.T, pace *tickPace) {
	s.looking.Store(true)
	defer s.looking.Store(false)
	s.tickWhileDue(t.Context(), pace)
}

// Keys that were written long ago and expire together go a part at a time. Those of clients who write
// more than that go as fast as they come.
func TestWritersPayForTicks(t *testing.T) {
	t.Parallel()
	const quiet = freeTicks * sweepsFew
	s := newSweeper(t, new(sweeper))
	s.expire(t, 3*quiet)
	pace := s.newTickPace()
	if s.lookOnce(t, pace); s.left() != 2*quiet {
		t.Errorf("%d keys are left after a quiet second, want %d", s.left(), 2*quiet)
	}
	s.expire(t, 4*quiet)
	if s.lookOnce(t, pace); s.left() != 0 {
		t.Errorf("%d keys are left after a busy second", s.left())
	}
}

// A tick removes fewer large values than small ones, so their writers pay for more ticks.
func TestTicksKeepUpWithLargeValues(t *testing.T) {
	t.Parallel()
	s := newSweeper(t, &sweeper{value: make([]byte, sweepsFew*8<<10)}) // one fills a tick
	pace := s.newTickPace()
	s.expire(t, 6*freeTicks)
	s.lookOnce(t, pace)
	if removed := s.swept.Load() / (1 + sweepsFew); removed != s.made.Load() {
		t.Errorf("%d of %d values are removed after a busy second", removed, s.made.Load())
	}
}

// Clients with deep pipelines make more keys while a tick waits for its turn than it removes.
func TestTicksKeepUpWithWhatStandsBeforeThem(t *testing.T) {
	t.Parallel()
	const first, inLine, entries = 100 * sweepsFew, 10 * sweepsFew, 15
	s, most := new(sweeper), int64(0)
	s.before = func(c *command.Call) error {
		if most = max(most, s.left()); s.made.Load() == first+entries*inLine {
			return nil
		}
		return s.makeBrief(c, inLine)
	}
	newSweeper(t, s).expire(t, first)
	s.lookOnce(t, s.newTickPace())
	if most > first+inLine {
		t.Errorf("%d keys waited to be removed at first, and %d later", first, most)
	}
}

// As if the keys were on a slow disk. A slow machine only makes the ticks smaller.
func TestTicksAreSmallWhereKeysTakeLongToRemove(t *testing.T) {
	t.Parallel()
	s := newSweeper(t, &sweeper{whole: 300, each: tickTime / 5})
	s.expire(t, 100)
	if s.lookOnce(t, s.newTickPace()); s.left() > 0 || s.limits[0] != 30 || slices.Max(s.limits[1:len(s.limits)-1]) > 5 { // the last one finds nothing
		t.Errorf("%d keys are left after ticks of %v", s.left(), s.limits)
	}
}

// A leader who is refused at once, as one is whose files are gone, does not spin.
func TestALeaderWhoCannotResumePauses(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	m := g.members[0]
	must(t, m.Close(t.Context()))
	g.tune = func(o *Options) {
		o.Tick, o.Resume, o.Timing.Housekeep = always("NOW"), command.New("NOW"), time.Hour
	}
	m = g.open(m.opt.Dir, "")
	m.unlinked.Store(fault.New(fault.Damaged, "a file is gone"))
	must(t, m.Start(t.Context()))
	g.wait("it to try", func() bool { return m.metrics.refused.Get() > 0 })
	waitReady(t, m)
	must(t, m.Close(t.Context()))
	if tries := m.metrics.refused.Get(); tries > 20 {
		t.Errorf("it was refused %d times", tries)
	}
}
