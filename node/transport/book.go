package transport

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// hearsayTime is how long an address counts that the group has not recorded. A member
// that waits for that says it again sooner: it waits 10 s for answers, and pauses for 2.
const hearsayTime = 20 * time.Second

// Book knows where members are. What a member says of itself counts more than
// the raft configuration, which may be about to follow, and needs a leader for that.
//
// It counts for a while only. Nobody takes back what he has said: the member may have
// moved on while this one was cut off, or it was a copy of it that spoke, and is gone.
type Book struct {
	self, own string // this member, and its address

	mu        sync.RWMutex
	announced map[string]hearsay
	told      map[string]hearsay     // by others, of members that have not announced themselves
	known     func(id string) string // by the raft configuration
}

// hearsay is an address that somebody has named.
type hearsay struct {
	addr     string
	at       time.Time
	recorded string // what the raft configuration said then
}

// counts is false once the configuration has had a word to say, or has had the time for it.
func (h hearsay) counts(recorded string) bool {
	return h.addr != "" && h.recorded == recorded && time.Since(h.at) < hearsayTime
}

// NewBook is that of the member with this id and cluster address.
func NewBook(id, addr string) *Book {
	return &Book{
		self:      id,
		own:       addr,
		announced: map[string]hearsay{},
		told:      map[string]hearsay{},
		known:     func(string) string { return "" },
	}
}

// Follow sets where to look for what nobody has announced. known is asked for each
// of raft's messages, and says "" if it does not know.
func (b *Book) Follow(known func(id string) (addr string)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.known = known
}

// Announce notes what a member says of itself.
func (b *Book) Announce(id, addr string) { b.note(b.announced, id, addr) }

// Tell notes where others say that a member is.
func (b *Book) Tell(id, addr string) { b.note(b.told, id, addr) }

func (b *Book) note(in map[string]hearsay, id, addr string) {
	h := hearsay{addr, time.Now(), b.recorded(id)}
	b.mu.Lock()
	defer b.mu.Unlock()
	in[id] = h
}

func (b *Book) recorded(id string) string {
	b.mu.RLock()
	known := b.known
	b.mu.RUnlock()
	return known(id)
}

// Heard is where those members are who have ever announced themselves here.
func (b *Book) Heard() map[string]string {
	out := map[string]string{}
	b.mu.RLock()
	for id := range b.announced {
		out[id] = ""
	}
	b.mu.RUnlock()
	for id := range out {
		if out[id] = b.Find(id); out[id] == "" {
			delete(out, id)
		}
	}
	return out
}

// Find gives a member's cluster address, "" if it is unknown.
func (b *Book) Find(id string) string {
	recorded := b.recorded(id)
	b.mu.RLock()
	defer b.mu.RUnlock()
	if h := b.announced[id]; h.counts(recorded) {
		return h.addr
	}
	if h := b.told[id]; h.counts(recorded) {
		return h.addr
	}
	return recorded
}

// ServerAddr is part of raft.ServerAddressProvider.
func (b *Book) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	addr := b.Find(string(id))
	if addr == "" && string(id) == b.self { // raft signs its answers before it has a configuration
		addr = b.own
	}
	if addr == "" {
		return "", errors.New("the address of member " + string(id) + " is not known")
	}
	return raft.ServerAddress(string(id) + "@" + addr), nil
}
