package simulation

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// Whether a majority elects anybody depends on how far each log has come beside a change of the membership. Storms seldom
// leave several such things half done, one upon the other. Here nothing else happens.
func TestAMajorityElectsALeaderWhateverWasLeftHalfDone(t *testing.T) {
	simulate(t, func() shape {
		return shape{size: pick(3, 4, 4, 5, 5), appendMost: pick(1, 1, 8), trailing: 1000, changing: true}
	}, func(g *group) {
		g.settle()
		for range pick(0, 1, 1, 2) {
			g.turnAVote()
		}
		for i := range pick(1, 2, 2, 3, 4) {
			if g.narrow(); i > 0 {
				pick(g.processes()...).urge(pick(g.members...).id)
				time.Sleep(moment)
			}
			g.turnAVote()
		}
		if chance(0.3) { // it forgets what is committed
			pick(g.processes()...).end("it is killed")
		}
		away := g.minority()
		if leader := g.leader(); leader != nil && len(away) > 0 {
			away[0] = leader.id
		}
		g.calm(away...)
	})
}

// Leaders restore backups while they reach a minority, or just a majority. The storm comes when the tables meet.
func TestTablesThatHavePartedBecomeOneAgain(t *testing.T) {
	simulate(t, func() shape {
		return shape{size: pick(3, 3, 5), appendMost: pick(1, 8), trailing: pick[uint64](16, 1000), restoring: true}
	}, func(g *group) {
		for range pick(1, 2, 3) {
			if leader := g.leader(); leader != nil {
				g.part(append(g.minority(), leader.id)...)
				go leader.restore()
			}
			time.Sleep(while())
		}
		g.storm(blows / 3)
		g.calm()
	})
}

func TestTheOthersGoOnWhenAPromotionAndAnElectionAreInterrupted(t *testing.T) {
	run(t, shape{size: 4, appendMost: 8, trailing: 1000, changing: true}, func(g *group) {
		first := g.settle()
		if first == nil {
			return
		}
		others := slices.DeleteFunc(g.processes(), func(p *process) bool { return p == first })
		second, third, learner := others[0].id, others[1].id, others[2].id
		first.turnVote(learner)
		g.starve(first.id, second, third, learner)
		first.turnVote(learner)
		first.urge(second)
		time.Sleep(moment)
		g.starve(first.id, third)
		time.Sleep(requestTimeout)
		if g.leader() != g.process(second) {
			g.history.violate("%s was to lead", second)
		}
		g.calm(second)
	})
}

// moment is enough for an election, or for some entries.
const moment = 200 * time.Millisecond

// settle waits until there is a leader, and all have his log; nil, if that is in vain.
func (g *group) settle() *process {
	g.part()
	for began := time.Now(); time.Since(began) < patience; time.Sleep(moment) {
		leader := g.leader()
		if leader != nil && len(g.processes()) == g.size &&
			!slices.ContainsFunc(g.processes(), func(p *process) bool { return p.raft.CommitIndex() != leader.raft.LastIndex() }) {
			return leader
		}
	}
	g.history.violate("no progress: not all follow a leader")
	return nil
}

// narrow lets some members have no more entries, and some a few. Votes and heartbeats get through.
func (g *group) narrow() {
	reach := map[raft.ServerID]uint64{}
	for _, p := range g.processes() {
		if chance(0.7) {
			reach[p.id] = pick(0, 0, p.raft.LastIndex()+rand.N[uint64](3))
		}
	}
	g.limit(reach)
}

// starve lets all members have entries but these.
func (g *group) starve(some ...raft.ServerID) {
	reach := map[raft.ServerID]uint64{}
	for _, id := range some {
		reach[id] = 0
	}
	g.limit(reach)
}

func (g *group) limit(reach map[raft.ServerID]uint64) {
	g.history.note("entries get through up to %v", reach)
	g.weather.Store(&weather{line: fine.line, sync: fine.sync, reach: reach})
}

func (g *group) turnAVote() {
	if leader, id := g.leader(), pick(g.members...).id; leader != nil && leader.id != id {
		leader.turnVote(id)
	}
}

// turnVote begins to take a member's vote, or to give it one.
func (p *process) turnVote(id raft.ServerID) {
	if slices.Contains(p.raft.GetConfiguration().Configuration().Servers, raft.Server{ID: id, Address: raft.ServerAddress(id), Suffrage: raft.Voter}) {
		p.raft.DemoteVoter(id, 0, moment)
	} else {
		p.raft.AddVoter(id, raft.ServerAddress(id), 0, moment)
	}
	time.Sleep(moment)
}
