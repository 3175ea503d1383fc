package node

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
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

// paced is a group as its leader sees it, in which 100 entries are written from one look to the next.
type paced struct {
	keeper  paceKeeper
	now     time.Time
	entries effort
	others  map[string]*memberState

	own       time.Duration            // that an entry takes the leader
	paces     map[string]time.Duration // … and the others, half of it to be stored
	roundTrip map[string]time.Duration // to a member, from any other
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
	l := &look{at: p.now, entries: p.entries, applied: p.entries.Count, majority: p.voters/2 + 1, others: map[string]*memberState{}, drained: map[string]bool{}}
	for id, pace := range p.paces {
		var st memberState
		if then := p.others[id]; then != nil {
			st = *then
		}
		st.Applied, st.Appends, st.Entries = l.applied, after(st.Appends, pace/2), after(st.Entries, pace/2)
		l.others[id] = &st
	}
	l.distances = func(from string) map[string]time.Duration {
		d := map[string]time.Duration{}
		for id := range p.paces {
			if id != from {
				d[id] = p.roundTrip[from] + p.roundTrip[id]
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
		absent           int
		change           func(*look)
		want             string
	}{
		"both others are fast":            {own: 50 * ms, paces: times{"b": 2 * ms, "c": 4 * ms}, roundTrip: times{"b": ms}, want: "c"}, // b's answer is there in time
		"all disks are slow":              {own: 50 * ms, paces: times{"b": 14 * ms, "c": 14 * ms}},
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
		if got, _ := p.until(); got != c.want {
			t.Errorf("%s: he hands over to %q, want %q", name, got, c.want)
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
