package transport

import (
	"cmp"
	"errors"
	"maps"
	"sync"

	"github.com/hashicorp/raft"
)

// Book knows where members are. What a member says of itself counts
// more than the raft configuration, which may be about to follow.
type Book struct {
	mu        sync.RWMutex
	announced map[string]string
	told      map[string]string      // by others, of members that have not announced themselves
	known     func(id string) string // by the raft configuration
}

// NewBook is empty.
func NewBook() *Book {
	return &Book{
		announced: map[string]string{},
		told:      map[string]string{},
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
func (b *Book) Announce(id, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.announced[id] = addr
}

// Heard is what members have announced.
func (b *Book) Heard() map[string]string {
	b.mu.RLock()
	defer b.mu.RUnlock()
	return maps.Clone(b.announced)
}

// Tell notes where others say that a member is.
func (b *Book) Tell(id, addr string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.told[id] = addr
}

// Find gives a member's cluster address, "" if it is unknown.
func (b *Book) Find(id string) string {
	b.mu.RLock()
	addr, known := cmp.Or(b.announced[id], b.told[id]), b.known
	b.mu.RUnlock()
	if addr == "" {
		addr = known(id)
	}
	return addr
}

// ServerAddr is part of raft.ServerAddressProvider.
func (b *Book) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	addr := b.Find(string(id))
	if addr == "" {
		return "", errors.New("the address of member " + string(id) + " is not known")
	}
	return raft.ServerAddress(string(id) + "@" + addr), nil
}
