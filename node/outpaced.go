package node

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The group does without a slow follower, but every write waits for the leader: for his disk, his processors and his
// line. What has become slow there without failing would be everybody's for as long as he leads, and raft lets him. So
// he compares what entries take him with what they would take the others, who store and carry out the same ones. If a
// majority without him would be much faster, he hands over.

// callDistances asks a member for the round trips from there to the other voters, by their ids, with so many bytes on the way out.
const callDistances = "distances"

const (
	// slowPace is what an entry must take the leader at least. Below it nobody waits long enough to care.
	slowPace = 10 * time.Millisecond
	// outpacedBy is how many times as fast another one must seem. He would have more to do as the leader.
	outpacedBy = 4
	// probeBytes is how many are sent at most to see what a line takes for an entry.
	probeBytes = 256 << 10

	// It may be the office that makes a member slow, where clients go to whoever leads. So he bears with it twice as
	// long each time, up to mostPatience times Timing.Outpaced, until he has not handed over for patienceKept.
	mostPatience = 32
	patienceKept = time.Hour
)

// look is one of the leader's at himself, and then at the other voters.
type look struct {
	at       time.Time
	entries  effort // from when he hands them to raft until he has carried them out
	bytes    uint64 // of these
	size     uint64 // of one of those that were begun last, on average; paceKeeper.add sets it
	applied  uint64
	majority int                     // of all voters
	others   map[string]*memberState // that answer and are not in quarantine
	drained  map[string]bool
	sending  bool // his table to a member: the next leader would begin again, and be slowed down in turn
	// distances asks one of them; nil if he does not answer.
	distances func(id string, bytes uint64) map[string]time.Duration
}

// paces are how long the others have taken since the look before to store an entry and to carry it out. Who is
// behind is left out: he may have had little to do for that very reason.
func (l *look) paces(before *look) map[string]time.Duration {
	paces := map[string]time.Duration{}
	entries := l.entries.Count - before.entries.Count // they count more: the empty ones that go with a large one, and their appends
	for id, now := range l.others {
		if then := before.others[id]; then != nil && then.Boot == now.Boot && now.Appends.Count > 0 && now.Applied+applyAhead >= l.applied {
			paces[id] = now.Appends.eachOf(entries, then.Appends) + now.Entries.eachOf(entries, then.Entries)
		}
	}
	return paces
}

// ways are how long it would take a member to send such an entry to each of the others, and to hear from them. Large
// ones take their time on a thin line, whoever leads.
func (l *look) ways(id string) map[string]time.Duration {
	ways := l.distances(id, min(l.size, probeBytes))
	for other := range ways {
		ways[other] = ways[other] * time.Duration(max(l.size, probeBytes)) / probeBytes
	}
	return ways
}

// fastest gives the member who would lead best, and what an entry would take then; "" if that is more than most.
func (l *look) fastest(before *look, most time.Duration) (string, time.Duration) {
	best, paces := "", l.paces(before)
	for _, id := range slices.Sorted(maps.Keys(paces)) {
		if paces[id] > most || l.drained[id] {
			continue
		}
		stored := []time.Duration{paces[id]} // when he would know that a member has an entry
		for other, way := range l.ways(id) {
			if p, ok := paces[other]; ok {
				stored = append(stored, max(way+p, paces[id]))
			}
		}
		if slices.Sort(stored); len(stored) >= l.majority && stored[l.majority-1] <= most {
			best, most = id, stored[l.majority-1]
		}
	}
	return best, most
}

// paceKeeper decides when a leader has been outpaced for long enough. It is one goroutine's.
type paceKeeper struct {
	last     *look         // nil: there was none in this reign
	outpaced time.Duration // for so much longer than not, while there was anything to do
	patience time.Duration
	gaveWay  time.Time
}

// begin is called when a reign does, with Timing.Outpaced.
func (k *paceKeeper) begin(patience time.Duration, now time.Time) {
	k.last, k.outpaced = nil, 0
	if now.Sub(k.gaveWay) > patienceKept {
		k.patience = patience
	}
	k.patience = min(k.patience, mostPatience*patience)
}

// gaveWayAt is called when he has handed over.
func (k *paceKeeper) gaveWayAt(now time.Time) { k.gaveWay, k.patience = now, 2*k.patience }

// successor is who should lead instead, and what an entry would take him and takes the leader.
type successor struct {
	id         string // "": nobody
	there, own time.Duration
}

// add takes the next look into account.
func (k *paceKeeper) add(l *look) successor {
	before := k.last
	if k.last = l; before == nil || l.entries == before.entries {
		return successor{}
	}
	l.size = before.size // one may be under way for many looks
	if begun := l.entries.Count - before.entries.Count; begun > 0 {
		l.size = (l.bytes - before.bytes) / begun
	}
	s, passed := successor{own: l.entries.each(before.entries)}, l.at.Sub(before.at)
	if s.own >= slowPace && !l.sending {
		s.id, s.there = l.fastest(before, s.own/outpacedBy)
	}
	if s.id == "" {
		k.outpaced = max(k.outpaced-passed, 0)
		return successor{}
	}
	if k.outpaced += passed; k.outpaced < k.patience {
		return successor{}
	}
	k.outpaced = 0
	return s
}

// lookAtSelf is the first half of a look.
func (n *Node) lookAtSelf(ctx context.Context) *look {
	voters, _ := n.voters()
	return &look{
		at: time.Now(), entries: n.batcher.entries.soFar(), bytes: n.batcher.bytes.Load(), applied: n.Applied(), majority: voters/2 + 1,
		others: map[string]*memberState{}, drained: map[string]bool{},
		distances: func(id string, bytes uint64) map[string]time.Duration { return n.distancesOf(ctx, id, bytes) },
	}
}

// giveWayIfOutpaced completes it by what the others have said since, and acts on it.
func (n *Node) giveWayIfOutpaced(ctx context.Context, l *look, peers map[string]peerFigure) {
	for _, s := range n.servers() {
		id := string(s.ID)
		st := peers[id].state
		if st == nil {
			continue
		}
		l.sending = l.sending || st.Arriving != nil
		if s.Suffrage == raft.Voter && st.Quarantine == "" {
			l.others[id], l.drained[id] = st, n.isMarked(drainingKey, id)
		}
	}
	s := n.pace.add(l)
	if s.id == "" {
		return
	}
	n.log.Warn("all writes wait for this member, which is much slower than the others: it hands the leadership over. Run `parlor doctor` here",
		"to", s.id, "an_entry_takes", s.own.Round(time.Millisecond), "there", s.there.Round(10*time.Microsecond))
	switch err := n.transfer(ctx, s.id); {
	case err == nil:
		n.metrics.outpaced.Inc()
		n.pace.gaveWayAt(time.Now())
	case !errors.Is(err, errNotLeader) && ctx.Err() == nil:
		n.complain("a slow member goes on leading", s.id, err)
	}
}

func (n *Node) distancesOf(ctx context.Context, id string, bytes uint64) (roundTrips map[string]time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, 2*askTimeout)
	defer cancel()
	if n.calls.call(ctx, id, callDistances, bytes, &roundTrips) != nil {
		return nil
	}
	return roundTrips
}

// answerDistances leaves out who asks, and who does not answer.
func (n *Node) answerDistances(ctx context.Context, peer string, body []byte) (any, error) {
	var bytes uint64 // an older program says null
	if err := json.Unmarshal(body, &bytes); err != nil {
		return nil, err
	}
	roundTrips, _ := n.tryVoters(ctx, peer, strings.Repeat(" ", int(min(bytes, probeBytes))))
	return roundTrips, nil
}

// tryVoters calls the other voters but one, with a load that they ignore, and tells how long each has taken, and who has not answered.
func (n *Node) tryVoters(ctx context.Context, but, load string) (roundTrips map[string]time.Duration, unreached []string) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	roundTrips = map[string]time.Duration{}
	for _, s := range n.servers() {
		id := string(s.ID)
		if s.Suffrage != raft.Voter || id == n.id.NodeID || id == but {
			continue
		}
		asking.Go(func() {
			asked := time.Now()
			err := n.calls.call(ctx, id, callTime, load, new(toldTime))
			took := time.Since(asked)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				unreached = append(unreached, id)
				return
			}
			roundTrips[id] = took
		})
	}
	asking.Wait()
	return roundTrips, unreached
}
