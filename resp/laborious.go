package resp

import "github.com/parlorchat/parlor/storage/command"

// The log is carried out in order, and the chat's writes stand in it too. Some commands are laborious: a few bytes
// of them take as long as their keys are large, as often as they are sent. Behind a pipeline or a crowd of those
// everybody would wait for seconds, and be told UNKNOWN after ten. So they wait before the log, at a third gate, whose
// bytes are work (keyspace.Cost). How much that is, is forecast as the size of replies is (forecast.go).

const (
	// fullTurn is how much work a connection sends at a time, unless one command or transaction is more: some 30 ms.
	fullTurn = 300_000
	// labourWidth is the gate's: one full turn, and short ones beside it.
	labourWidth = 3 * fullTurn / 2
	// slightWork is up to how much of a command's work counts as none.
	slightWork = 1000
	// untried is how many laborious commands of a pipeline go first, to show what their keys are like.
	untried = shortBatch
)

// laborious says whether a command is. What is long only for the elements that it removes is not: they had to be written.
// Any write of the domain may be: many read all rules of a site, or all agents of a department.
func laborious(spec *command.Spec) bool {
	switch spec.Name {
	case "LREM", "LINSERT", "ZREMRANGEBYRANK", "ZREMRANGEBYLEX", "PFMERGE":
		return true
	}
	if spec.Is(command.Write) {
		return spec.Is(command.Copies) || spec.Is(command.Module)
	}
	return !spec.Is(command.Fast) || spec.Is(command.Walks)
}

// eachLaborious calls fn with those of the items that are. Reads count in transactions that write: others go into the log
// if they are short (ride.go).
func eachLaborious(items []item, fn func(*item)) {
	for i := range items {
		switch it := &items[i]; {
		case it.tx != nil && it.writes():
			for _, it := range it.tx.sent {
				if it.entry.laborious {
					fn(it)
				}
			}
		case it.entry != nil && it.entry.laborious && it.writes():
			fn(it)
		}
	}
}

// labour says how many laborious commands there are among items, and how much of a turn they are expected to be.
func (r *run) labour(items []item) (commands, work int) {
	eachLaborious(items, func(it *item) {
		commands, work = commands+1, min(work+max(r.worked, int(it.entry.worked.Load())), fullTurn)
	})
	for i := range items {
		n, more := r.s.server.longKeys.forecast(&items[i])
		commands, work = commands+n, min(work+more, fullTurn)
	}
	return commands, work
}

// learnLabour is told of items that have their outcome.
func (r *run) learnLabour(items []item) {
	var commands, work int64
	for i := range items {
		before := commands
		if eachLaborious(items[i:i+1], func(*item) { commands++ }); commands > before {
			work += items[i].work
		} else {
			r.s.server.longKeys.learn(&items[i])
		}
	}
	if commands == 0 {
		return
	}
	latest := trend{mean: int(min(work/commands, fullTurn)), slight: slightWork}
	r.worked = latest.after(r.worked)
	eachLaborious(items, func(it *item) { latest.share(&it.entry.worked) })
}

// oneTurn says how many items, from the first on, make a turn. The first laborious one is always among them.
func (r *run) oneTurn(items []item, tried bool) int {
	commands, work := 0, 0
	for i := range items {
		n, more := r.labour(items[i : i+1])
		if commands > 0 && n > 0 && (work+more > fullTurn || !tried && commands+n > untried) {
			return i
		}
		commands, work = commands+n, work+more
	}
	return len(items)
}

// inTurn calls propose, which carries items out, when it is their turn and there is room for the replies to answered.
// If that does not come in time, or the connection has ended, it gives their reply.
func (r *run) inTurn(items, answered []item, propose func()) (refusal *command.Error) {
	s := r.s
	if _, work := r.labour(items); work > 0 && !s.leaderless {
		gate := s.server.labour
		s.depart()
		turn := gate.try(0, work)
		if turn == nil {
			if turn = gate.await(0, work, s.server.requests.context().Done()); turn == nil {
				return s.missedTurn()
			}
		}
		defer gate.leave(turn)
		if s.guard.broken() {
			return command.ErrBusy
		}
		_, work = r.labour(items) // or thousands who were taken for slow would pass one by one
		gate.complete(turn, work)
	}
	s.awaitRoomFor(answered) // first: who does not read his replies must not hold up all bulk
	if refusal := s.awaitBulkTurn(volumeOf(items)); refusal != nil {
		return refusal
	}
	defer s.endBulkTurn(nil)
	propose()
	return nil
}

// missedTurn says why a turn has not come: those who had it were many, or waited for a leader.
func (s *session) missedTurn() *command.Error {
	if s.leaderless = s.server.store.Leader() == ""; s.leaderless {
		return command.ErrNoLeader
	}
	return command.ErrBusy
}
