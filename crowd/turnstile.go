package crowd

import (
	"runtime"
	"time"
)

// Stint is how long after he has passed a turnstile a client is served without passing it again.
const Stint = time.Millisecond

// turnstileRoom is how many are let through in a round, for each processor. With fewer a
// processor idles, held by an event loop that waits: one costs pipelines two fifths of their pace.
const turnstileRoom = 8

// Turnstile lets a few goroutines through for each round that the scheduler gives to
// all others. Who is through holds nothing, and so may wait for whatever he has to.
type Turnstile struct {
	tickets chan bool // those left of this round; true: the last
	pause   func()    // between two rounds
}

// NewTurnstile makes one for the processors that the runtime has now.
func NewTurnstile() *Turnstile { return newTurnstile(runtime.Gosched) }

func newTurnstile(pause func()) *Turnstile {
	t := &Turnstile{tickets: make(chan bool, turnstileRoom*runtime.GOMAXPROCS(0)), pause: pause}
	t.handOut()
	return t
}

// Pass is called before a short piece of work. Those who wait pass in the order in which they came.
func (t *Turnstile) Pass() {
	if last := <-t.tickets; last {
		t.pause()
		t.handOut()
	}
}

func (t *Turnstile) handOut() {
	for left := cap(t.tickets); left > 0; left-- {
		t.tickets <- left == 1
	}
}
