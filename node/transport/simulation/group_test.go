package simulation

import (
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"github.com/parlorchat/parlor/raftfsm"
)

// group is the members of one run, and their network.
type group struct {
	shape
	history *history
	members []*member
	weather atomic.Pointer[weather]
	over    atomic.Bool
	work    sync.WaitGroup

	mu  sync.Mutex
	cut map[[2]raft.ServerID]bool // from, to
}

// shape is what stays the same in a run.
type shape struct {
	size       int
	appendMost int
	trailing   uint64
	growing    bool // it begins with one member, and others join
	changing   bool // members get and lose their votes
	restoring  bool // leaders restore backups
}

// weather is how bad things are.
type weather struct {
	line, sync time.Duration            // that a message and a write take at most, if nothing is wrong
	refusing   bool                     // a line that is cut says so
	reach      map[raft.ServerID]uint64 // the last entry that gets through to a member, if there is such a one
	// Chances: of a message to be late, and to come twice, of a connection to break, of a goroutine to stand still, and of
	// a process to end before a write, of the rarest kind.
	late, echo, broken, dawdle, crash float64
}

// withholds says whether a request has entries beyond a member's reach.
func (w *weather) withholds(to raft.ServerID, request any) bool {
	last, limited := w.reach[to]
	args, ok := request.(*raft.AppendEntriesRequest)
	return limited && ok && len(args.Entries) > 0 && args.Entries[len(args.Entries)-1].Index > last
}

var fine = &weather{line: time.Millisecond, sync: time.Millisecond}

type member struct {
	id      raft.ServerID
	disk    *disk
	running atomic.Pointer[process]
}

func chance(of float64) bool { return rand.Float64() < of }

func pick[T any](of ...T) T { return of[rand.N(len(of))] }

// while is between a millisecond and eight seconds, each order of magnitude as likely as the next.
func while() time.Duration {
	return time.Duration(float64(time.Millisecond) * math.Exp2(13*rand.Float64()))
}

// newGroup starts one in fine weather.
func newGroup(s shape) *group {
	g := &group{shape: s, history: newHistory(), cut: map[[2]raft.ServerID]bool{}}
	g.weather.Store(fine)
	var founders raft.Configuration
	for i, id := range []raft.ServerID{"A", "B", "C", "D", "E"}[:s.size] {
		g.members = append(g.members, &member{id: id, disk: &disk{numbers: map[string]uint64{}, texts: map[string][]byte{}}})
		if i == 0 || !s.growing {
			founders.Servers = append(founders.Servers, raft.Server{ID: id, Address: raft.ServerAddress(id)})
		}
	}
	formed := raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(founders)}
	for _, m := range g.members[:len(founders.Servers)] {
		g.history.stores(m.id, &formed, position{})
		m.disk.log, m.disk.numbers[string(raftfsm.KeyTerm)] = []raft.Log{formed}, 1
	}
	for _, m := range g.members {
		g.work.Go(func() { g.supervise(m) })
	}
	return g
}

// supervise starts a member whenever it has ended.
func (g *group) supervise(m *member) {
	for ; !g.over.Load(); time.Sleep(while()) {
		p := g.start(m)
		if m.running.Store(p); g.over.Load() {
			p.end("the run is over")
		}
		<-p.ended
		m.running.Store(nil)
		g.work.Go(func() {
			for p.restoring.Load() > 0 { // raft would panic
				time.Sleep(time.Second)
			}
			_ = p.raft.Shutdown().Error()
		})
	}
}

func (g *group) close() {
	g.over.Store(true)
	g.weather.Store(fine)
	for _, p := range g.processes() {
		p.end("the run is over")
	}
	g.work.Wait()
	time.Sleep(time.Hour) // for messages that are under way
}

func (g *group) member(id raft.ServerID) *member { return g.members[id[0]-'A'] }

// process is nil if the member does not run.
func (g *group) process(id raft.ServerID) *process { return g.member(id).running.Load() }

func (g *group) processes() (all []*process) {
	for _, m := range g.members {
		if p := m.running.Load(); p != nil {
			all = append(all, p)
		}
	}
	return all
}

// leader is one who takes himself for that; nil, if nobody does.
func (g *group) leader() *process {
	for _, p := range g.processes() {
		if p.raft.State() == raft.Leader {
			return p
		}
	}
	return nil
}

func (g *group) isCut(from, to raft.ServerID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.cut[[2]raft.ServerID{from, to}]
}

// rewire says anew of each line whether it is cut.
func (g *group) rewire(cut func(from, to raft.ServerID) bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	clear(g.cut)
	var told []raft.ServerID
	for _, from := range g.members {
		for _, to := range g.members {
			if from != to && cut(from.id, to.id) {
				g.cut[[2]raft.ServerID{from.id, to.id}] = true
				told = append(told, from.id+to.id)
			}
		}
	}
	g.history.note("lines that are cut: %v", told)
}

// checkDurable checks that most disks have what is committed.
func (g *group) checkDurable() {
	last, have := g.history.lastCommitted(), 0
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, m := range g.members {
		if m.disk.has(last) {
			have++
		}
	}
	if have == 0 || !g.changing && have <= g.size/2 {
		g.history.violate("not durable: %v is committed, and on %d disks of %d", last, have, g.size)
	}
}
