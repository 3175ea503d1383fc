package simulation

import (
	"cmp"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// trials is how many a group goes through. A storm has this many blows.
	trials, blows = 4, 12
	// underWay is how many entries a leader writes before the first of them is committed.
	underWay = 70
	// patience is how long a group may need to come to itself.
	patience = 90 * time.Second
)

func TestGroupsLoseNothingAndGoOn(t *testing.T) {
	simulate(t, func() shape {
		changing := chance(0.3)
		return shape{
			size: pick(3, 3, 4, 5), appendMost: pick(1, 2, 8), trailing: pick[uint64](16, 32, 1000),
			growing: changing, changing: changing, restoring: chance(0.3),
		}
	}, func(g *group) {
		g.storm(blows)
		g.calm(g.minority()...)
	})
}

// simulate has PARLOR_SIMULATION groups go through some trials each.
func simulate(t *testing.T, shaped func() shape, trial func(*group)) {
	runs, err := strconv.Atoi(cmp.Or(os.Getenv("PARLOR_SIMULATION"), "20"))
	if err != nil {
		t.Fatal(err)
	}
	var done, leaders, entries int
	defer func() { t.Logf("%d groups have had %d leaders and committed %d entries", done, leaders, entries) }()
	for ; done < runs; done++ {
		h := run(t, shaped(), func(g *group) {
			for i := 0; i < trials && g.history.violated() == ""; i++ {
				trial(g)
			}
		})
		leaders, entries = leaders+len(h.leaders), entries+len(h.states)
	}
}

// run lets a group live through a story, and ends the test if anything was violated.
func run(t *testing.T, s shape, story func(*group)) (h *history) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(s)
		g.employ()
		story(g)
		g.close()
		if h = g.history; h.violated() != "" {
			t.Fatalf("%+v: %s", s, h.violated())
		}
	})
	return h
}

// employ has the members write, read and take checkpoints until the run is over.
func (g *group) employ() {
	every := func(about time.Duration, do func(*process)) {
		g.work.Go(func() {
			for ; !g.over.Load(); time.Sleep(rand.N(2 * about)) {
				for _, p := range g.processes() {
					go do(p)
				}
			}
		})
	}
	every(pick(200*time.Millisecond, time.Second), func(p *process) {
		for n := pick(1, 1, 2, 6); n > 0 && p.raft.State() == raft.Leader && p.raft.LastIndex() < p.raft.CommitIndex()+underWay; n-- {
			p.propose()
			time.Sleep(rand.N(p.weather().sync))
		}
	})
	every(time.Second, (*process).tellCommit)
	every(time.Second, (*process).read)
	every(3*time.Second, (*process).govern)
	every(pick(time.Second, 5*time.Second), func(p *process) {
		if p.weather() != fine && chance(0.5) {
			p.raft.Snapshot()
		}
	})
}

// storm has some kinds of trouble and lacks others, which would hide what these lead to (Groce et al., "Swarm Testing").
func (g *group) storm(blows int) {
	w := &weather{
		line: pick(time.Millisecond, 30*time.Millisecond), sync: pick(time.Millisecond, 30*time.Millisecond), refusing: chance(0.5),
		late: pick(0, 0.02, 0.2), echo: pick(0, 0.05, 0.5), broken: pick(0, 0.02, 0.3), dawdle: pick(0, 0.003, 0.03), crash: pick(0, 0.03, 0.3),
	}
	if chance(0.3) { // it lives on snapshots, and on what comes late
		w.reach = map[raft.ServerID]uint64{pick(g.members...).id: 0}
	}
	g.history.note("the weather is %+v", *w)
	g.weather.Store(w)
	for range blows {
		if all := g.processes(); len(all) > 0 {
			victim := pick(all...)
			if leader := g.leader(); leader != nil && chance(0.5) {
				victim = leader
			}
			g.blow(victim, pick(g.members...).id)
		}
		time.Sleep(rand.N(pick(time.Second, 6*time.Second)))
	}
}

func (g *group) blow(p *process, other raft.ServerID) {
	switch rand.N(10) {
	case 0:
		p.end("it is killed")
	case 1:
		p.stillUntil.Store(time.Now().Add(rand.N(5 * time.Second)).UnixNano())
	case 2:
		g.part(p.id)
	case 3:
		g.part(p.id, other)
	case 4:
		g.rewire(func(_, _ raft.ServerID) bool { return chance(0.3) })
	case 5, 6:
		g.part()
	default:
		go p.urge(other)
	}
	if g.changing && other != p.id && chance(0.5) { // a leader hands over first
		p.raft.DemoteVoter(other, 0, time.Second)
	}
	if g.restoring && chance(0.3) {
		go p.restore()
	}
}

// part cuts the lines between some members and the rest, and mends all others.
func (g *group) part(some ...raft.ServerID) {
	g.rewire(func(from, to raft.ServerID) bool { return slices.Contains(some, from) != slices.Contains(some, to) })
}

func (g *group) minority() (some []raft.ServerID) {
	for len(some) < (g.size-1)/2 && chance(0.8) {
		some = append(some, pick(g.members...).id)
	}
	return some
}

// calm checks that a majority goes on once it is left in peace.
func (g *group) calm(away ...raft.ServerID) {
	g.history.note("the weather is fine")
	g.weather.Store(fine)
	g.part(away...)
	before := g.history.lastCommitted()
	lags := func(m *member) bool {
		p := m.running.Load()
		return !slices.Contains(away, m.id) && (p == nil || p.state().Restored || p.state().Index <= before.index+3)
	}
	for began := time.Now(); time.Since(began) < patience; time.Sleep(time.Second) {
		if !slices.ContainsFunc(g.members, lags) || !g.history.canSpare(away) {
			return
		}
	}
	if g.history.canSpare(slices.Concat(away, g.astray())) {
		g.history.violate("no progress: not all have come beyond %v, without %v", before, away)
	}
}

// astray are those with the table of a restore that the leader has not. They are of no help: only a
// majority without them brings them back (transport/astray.go).
func (g *group) astray() (ids []raft.ServerID) {
	leader := g.leader()
	for _, p := range g.processes() {
		if leader != nil && p.state().Restored && p.state() != leader.state() {
			ids = append(ids, p.id)
		}
	}
	return ids
}
