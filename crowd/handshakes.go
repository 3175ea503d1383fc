package crowd

import (
	"container/list"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// handshakeWait is how long a handshake waits for a turn at most.
const handshakeWait = 20 * time.Second

// ErrNoTurn ends a handshake that has waited in vain.
var ErrNoTurn = errors.New("more TLS handshakes wait than the processors can do")

// Handshakes lets so many handshakes compute at a time. Any goroutine may call it.
//
// Those that have begun go first, for what they have cost is lost if they do not end. Of the others
// the one that came last does: where more come than can be served, whoever has waited long
// has most likely given up, and in the order of their coming nobody else would be served
// (Maurer, "Fail at Scale", ACM Queue 13(8), 2015).
type Handshakes struct {
	patience time.Duration // the constant, but for tests
	givenUp  atomic.Int64

	mu    sync.Mutex
	free  int
	begun list.List // of chan struct{}, which is closed when it is its turn; the next in front
	fresh list.List // likewise
}

// NewHandshakes gives them three quarters of so many processors, and one at least.
func NewHandshakes(processors int) *Handshakes {
	return &Handshakes{patience: handshakeWait, free: max(processors*3/4, 1)}
}

// Waiting is how many wait for a turn now.
func (h *Handshakes) Waiting() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.begun.Len() + h.fresh.Len()
}

// GivenUp is how many have ended with ErrNoTurn.
func (h *Handshakes) GivenUp() int64 { return h.givenUp.Load() }

// await returns nil when it is the caller's turn, which he ends with leave.
func (h *Handshakes) await(begun bool, closed <-chan struct{}) (err error) {
	turn, withdraw := h.join(begun)
	if turn == nil {
		return nil
	}
	late := time.NewTimer(h.patience)
	defer late.Stop()
	select {
	case <-turn:
		return nil
	case <-closed:
		err = net.ErrClosed
	case <-late.C:
		h.givenUp.Add(1)
		err = ErrNoTurn
	}
	withdraw()
	return err
}

// join gives nil if it is the caller's turn at once.
func (h *Handshakes) join(begun bool) (turn chan struct{}, withdraw func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.free > 0 {
		h.free--
		return nil, nil
	}
	line, add := &h.fresh, h.fresh.PushFront
	if begun {
		line, add = &h.begun, h.begun.PushBack
	}
	turn = make(chan struct{})
	place := add(turn)
	return turn, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		select {
		case <-turn: // has come meanwhile
			h.passOn()
		default:
			line.Remove(place)
		}
	}
}

func (h *Handshakes) leave() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.passOn()
}

func (h *Handshakes) passOn() {
	for _, line := range []*list.List{&h.begun, &h.fresh} {
		if next := line.Front(); next != nil {
			close(line.Remove(next).(chan struct{}))
			return
		}
	}
	h.free++
}
