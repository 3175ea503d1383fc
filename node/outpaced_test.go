package node

import (
	"context"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/parlorchat/parlor/testdata/long"
	"github.com/parlorchat/parlor/testdata/ports"
	"golang.org/x/time/rate"
)

func TestALeaderWhoseDiskHasBecomeSlowHandsOver(t *testing.T) {
	t.Parallel()
	g, diskOf := formWithDisks(t, func(o *Options) {
		o.Timing.Compare, o.Timing.Outpaced = 100*time.Millisecond, 300*time.Millisecond
	})
	slow := g.members[g.leader()]
	diskOf(slow).takes.Store(int64(slowness * 200 * time.Millisecond))
	written := 0
	g.wait("it to hand over", func() bool {
		g.do(g.others(slow)[0], "INCR", "n")
		written++
		return slow.metrics.outpaced.Get() > 0
	})
	diskOf(slow).takes.Store(0)
	g.converge()
	if got := get(t, slow, "n"); got != strconv.Itoa(written) {
		t.Errorf("%d increments have come to %s", written, got)
	}
}

// Large entries take their time on the way to the others, whoever leads.
func TestALeaderStaysWhenAllLinesAreThin(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const patience = 1500 * time.Millisecond
	addresses := map[string][2]string{}
	g := form(t, 3, func(o *Options) {
		if _, ok := addresses[o.Dir]; !ok {
			listen := ports.Free(t)
			addresses[o.Dir] = [2]string{thinLine(t, listen, 4<<20), listen}
		}
		o.Cluster, o.Listen = addresses[o.Dir][0], addresses[o.Dir][1]
		o.Timing.Heartbeat, o.Timing.Election = 5*time.Second, 5*time.Second
		o.Timing.Compare, o.Timing.Outpaced = 200*time.Millisecond, patience
	})
	leader, value := g.members[g.leader()], strings.Repeat("x", 400<<10)
	for range 2 * patience / (100 * time.Millisecond) { // which each takes at least
		g.do(leader, "SET", "k", value)
	}
	if leader.metrics.outpaced.Get() > 0 {
		t.Error("he has handed over to one who is no faster")
	}
}

// thinLine gives an address that leads to another one, by so many bytes a second for each connection.
func thinLine(t *testing.T, to string, bytes rate.Limit) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	carry := func(near net.Conn) {
		defer near.Close()
		far, err := net.Dial("tcp", to)
		if err != nil {
			return
		}
		defer far.Close()
		go func() {
			_, _ = io.Copy(near, far)
			near.Close()
		}()
		piece := make([]byte, 16<<10)
		for line := rate.NewLimiter(bytes, len(piece)); err == nil; {
			var n int
			if n, err = near.Read(piece); err == nil {
				_ = line.WaitN(context.Background(), n)
				_, err = far.Write(piece[:n])
			}
		}
	}
	go func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			go carry(near)
		}
	}()
	return ln.Addr().String()
}

// paced is a group as its leader sees it, in which 100 entries are written from one look to the next.
type paced struct {
	keeper  paceKeeper
	now     time.Time
	entries effort
	others  map[string]*memberState

	own       time.Duration            // that an entry takes the leader
	paces     map[string]time.Duration // … and the others, half of it to be stored
	roundTrip map[string]time.Duration // to a member, from any other
	bytes     uint64                   // of an entry
	perMB     time.Duration            // that the lines between the others take
	empty     uint64                   // entries that go with each
	voters    int
	change    func(*look) // nil: nothing
}

const (
	pacedEvery    = 2 * time.Second
	pacedPatience = 10 * pacedEvery
	ms            = time.Millisecond
)

func newPaced(own time.Duration, paces map[string]time.Duration) *paced {
	p := &paced{now: time.Unix(1e9, 0), others: map[string]*memberState{}, own: own, paces: paces, voters: 1 + len(paces)}
	p.beginReign()
	return p
}

func (p *paced) beginReign() {
	p.keeper.begin(pacedPatience, p.now)
	p.look(1)
}

// look lets so many entries be written, and gives whom the leader hands over to.
func (p *paced) look(entries uint64) string {
	after := func(e effort, each time.Duration) effort {
		return effort{e.Count + entries, e.Time + time.Duration(entries)*each}
	}
	p.now, p.entries = p.now.Add(pacedEvery), after(p.entries, p.own)
	l := &look{at: p.now, entries: p.entries, bytes: p.entries.Count * p.bytes, applied: p.entries.Count, majority: p.voters/2 + 1, others: map[string]*memberState{}, drained: map[string]bool{}}
	for id, pace := range p.paces {
		var st memberState
		if then := p.others[id]; then != nil {
			st = *then
		}
		st.Applied, st.Appends, st.Entries = l.applied, after(st.Appends, pace/2), after(st.Entries, pace/2)
		st.Appends.Count, st.Entries.Count = st.Appends.Count+entries*p.empty, st.Entries.Count+entries*p.empty
		l.others[id] = &st
	}
	l.distances = func(from string, bytes uint64) map[string]time.Duration {
		d := map[string]time.Duration{}
		for id := range p.paces {
			if id != from {
				d[id] = p.roundTrip[from] + p.roundTrip[id] + p.perMB*time.Duration(bytes)>>20
			}
		}
		return d
	}
	if p.others = l.others; p.change != nil {
		p.change(l)
	}
	return p.keeper.add(l).id
}

// until gives whom the leader hands over to and at which look; "" and 0 if he does not in a thousand.
func (p *paced) until() (string, int) {
	for i := 1; i <= 1000; i++ {
		if id := p.look(100); id != "" {
			p.keeper.gaveWayAt(p.now)
			return id, i
		}
	}
	return "", 0
}

func TestWhoOutpacesALeader(t *testing.T) {
	type times = map[string]time.Duration
	for name, c := range map[string]struct {
		own              time.Duration
		paces, roundTrip times
		bytes, empty     uint64
		perMB            time.Duration
		absent           int
		change           func(*look)
		want             string
	}{
		"both others are fast":            {own: 50 * ms, paces: times{"b": 2 * ms, "c": 4 * ms}, roundTrip: times{"b": ms}, want: "c"}, // b's answer is there in time
		"all disks are slow":              {own: 50 * ms, paces: times{"b": 14 * ms, "c": 14 * ms}},
		"large entries take all long":     {own: 50 * ms, paces: times{"b": 30 * ms, "c": 30 * ms}, bytes: 10 << 20, empty: 20},
		"all lines are thin":              {own: 160 * ms, paces: times{"b": 10 * ms, "c": 10 * ms}, bytes: 10 << 20, empty: 20, perMB: 8 * ms},
		"his line is thinner":             {own: 1600 * ms, paces: times{"b": 10 * ms, "c": 20 * ms}, bytes: 10 << 20, empty: 20, perMB: 8 * ms, want: "c"},
		"he is fast enough":               {own: 9 * ms, paces: times{"b": ms, "c": ms}},
		"the others need him":             {own: 50 * ms, paces: times{"b": ms, "c": 50 * ms}},
		"one is away":                     {own: 50 * ms, paces: times{"b": ms}, absent: 1},
		"they are two":                    {own: 50 * ms, paces: times{"b": ms}},
		"the others are far apart":        {own: 50 * ms, paces: times{"b": ms, "c": ms}, roundTrip: times{"c": 30 * ms}},
		"three of five are near and fast": {own: 50 * ms, paces: times{"b": ms, "c": ms, "d": ms, "e": ms}, roundTrip: times{"c": 2 * ms, "d": ms, "e": 30 * ms}, want: "b"},
		"two of five are":                 {own: 50 * ms, paces: times{"b": ms, "c": ms, "d": 50 * ms, "e": ms}, roundTrip: times{"e": 30 * ms}},
		"he is being removed":             {own: 50 * ms, paces: times{"b": ms}, absent: -1, want: "b"},
		"one is drained":                  {own: 50 * ms, paces: times{"b": 2 * ms, "c": 4 * ms}, roundTrip: times{"b": ms}, change: func(l *look) { l.drained["c"] = true }, want: "b"},
		"a new member is sent the table":  {own: 50 * ms, paces: times{"b": ms, "c": ms}, change: func(l *look) { l.sending = true }},
		"one is behind":                   {own: 50 * ms, paces: times{"b": ms, "c": ms}, change: func(l *look) { l.others["c"].Applied -= 64 }},
		"one starts again and again":      {own: 50 * ms, paces: times{"b": ms, "c": ms}, change: func(l *look) { l.others["c"].Boot++ }},
		"one runs an older program":       {own: 50 * ms, paces: times{"b": ms, "c": ms}, change: func(l *look) { l.others["c"].Appends = effort{} }},
	} {
		p := newPaced(c.own, c.paces)
		p.roundTrip, p.voters, p.change = c.roundTrip, p.voters+c.absent, c.change
		p.bytes, p.empty, p.perMB = c.bytes, c.empty, c.perMB
		if got, _ := p.until(); got != c.want {
			t.Errorf("%s: he hands over to %q, want %q", name, got, c.want)
		}
	}
}

func TestAnEntryIsOnAThinLineForManyLooks(t *testing.T) {
	p := newPaced(pacedEvery, map[string]time.Duration{"b": ms, "c": ms})
	p.bytes, p.perMB = 15<<20, 2*time.Second
	p.beginReign()
	p.look(1)
	for i := range 2 * pacedPatience / pacedEvery {
		p.entries.Time += pacedEvery
		if id := p.look(0); id != "" {
			t.Fatalf("he hands over to %q at look %d", id, i)
		}
	}
}

func TestHowLongALeaderBearsWithBeingSlow(t *testing.T) {
	p := newPaced(50*ms, map[string]time.Duration{"b": ms, "c": ms})
	want := func(why string, looks int) {
		t.Helper()
		if _, got := p.until(); got != looks {
			t.Errorf("%s: he hands over at look %d, want %d", why, got, looks)
		}
	}
	for range 100 {
		for _, p.own = range []time.Duration{5 * time.Second, ms, ms} {
			if p.look(100) != "" {
				t.Fatal("he hands over since his disk stands still now and then")
			}
		}
	}
	p.own = 50 * ms
	for range 4 {
		p.look(1)
		p.look(0)
	}
	want("four writes were slow, with rests between", 6)
	for _, looks := range []int{20, 40, 80, 160, 320, 320} {
		p.beginReign()
		want("he leads again", looks)
	}
	p.now = p.now.Add(patienceKept + time.Second)
	p.beginReign()
	want("much later", 10)
}

func TestAStopwatchCountsTheTimeInWhichAnythingIsUnderWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s stopwatch
		time.Sleep(time.Hour)
		s.begin(1)
		time.Sleep(time.Second)
		s.begin(2)
		time.Sleep(time.Second)
		s.end()
		time.Sleep(time.Second)
		before := s.soFar()
		if got := before.each(effort{}); got != time.Second {
			t.Errorf("three in three seconds have taken %v each", got)
		}
		time.Sleep(2 * time.Second)
		s.end()
		time.Sleep(time.Hour)
		if got := s.soFar().each(before); got != 2*time.Second {
			t.Errorf("one that went on for two seconds more has taken %v", got)
		}
	})
}
