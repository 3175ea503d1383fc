package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// position names an entry.
type position struct{ index, term uint64 }

func (p position) String() string { return fmt.Sprintf("%d/%d", p.index, p.term) }

// history is what has happened in a group, as no member can know it. It checks the properties of
// figure 3 of the Raft paper as things happen.
type history struct {
	mu        sync.Mutex
	leaders   map[uint64]raft.ServerID // by term
	entries   map[position]link
	states    map[uint64]state // by index
	committed position         // the last entry that anybody has carried out
	changes   map[position]raft.Configuration
	changed   uint64 // the index of the last of them that anybody has carried out
	events    []event
	violation string
}

// link is an entry, and the term of the one before it.
type link struct {
	data   string
	before uint64
}

type event struct {
	at     time.Time
	format string
	args   []any
}

// eventsTold is how many of the last events come with a violation.
const eventsTold = 1000

func newHistory() *history {
	return &history{
		leaders: map[uint64]raft.ServerID{}, entries: map[position]link{}, states: map[uint64]state{},
		changes: map[position]raft.Configuration{},
	}
}

func (h *history) note(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{time.Now(), format, args})
}

// violate keeps the first violation: others follow from it.
func (h *history) violate(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.violation != "" {
		return
	}
	var b strings.Builder
	for _, e := range h.events[max(0, len(h.events)-eventsTold):] {
		fmt.Fprintf(&b, "\n%s %s", e.at.Format("04:05.000"), fmt.Sprintf(e.format, e.args...))
	}
	h.violation = fmt.Sprintf(format, args...) + ", after" + b.String()
}

func (h *history) violated() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.violation
}

// first gives the value that a key had when it first came.
func first[K comparable, V any](h *history, in map[K]V, key K, value V) V {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, known := in[key]; !known {
		in[key] = value
	}
	return in[key]
}

// sends checks election safety, and what raft's receiver takes for granted.
func (h *history) sends(id raft.ServerID, args *raft.AppendEntriesRequest) {
	if other := first(h, h.leaders, args.Term, id); other != id {
		h.violate("two leaders: %s and %s in term %d", other, id, args.Term)
	}
	for i, l := range args.Entries {
		if l.Index != args.PrevLogEntry+1+uint64(i) || l.Term > args.Term {
			h.violate("a request that is wrong: %s sends %v behind %d in term %d", id, position{l.Index, l.Term}, args.PrevLogEntry+uint64(i), args.Term)
		}
	}
}

// stores checks log matching.
func (h *history) stores(id raft.ServerID, l *raft.Log, before position) {
	at, its := position{l.Index, l.Term}, link{string(l.Data), before.term}
	if other := first(h, h.entries, at, its); other != its || before.index+1 != l.Index {
		h.violate("logs differ: %s stores %v behind %v; %+v here, %+v elsewhere", id, at, before, its, other)
	}
	if l.Type == raft.LogConfiguration {
		h.note("%s has by %v the members %v", id, at, first(h, h.changes, at, raft.DecodeConfiguration(l.Data)).Servers)
	}
}

// applies checks state machine safety.
func (h *history) applies(id raft.ServerID, s state) {
	if other := first(h, h.states, s.Index, s); other != s {
		h.violate("states differ: %s has %+v, another one had %+v", id, s, other)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.Index > h.committed.index {
		h.committed = s.position()
	}
	if _, ok := h.changes[s.position()]; ok {
		h.changed = max(h.changed, s.Index)
	}
}

func (h *history) lastCommitted() position {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.committed
}

// canSpare says whether most voters are left without some members, by each membership that may count.
func (h *history) canSpare(some []raft.ServerID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for at, c := range h.changes {
		voters, left := 0, 0
		for _, s := range c.Servers {
			if s.Suffrage != raft.Voter {
				continue
			}
			if voters++; !slices.Contains(some, s.ID) {
				left++
			}
		}
		if at.index >= h.changed && left <= voters/2 {
			return false
		}
	}
	return true
}
