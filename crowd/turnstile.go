package crowd

import (
	"runtime"
	"time"
)

// Stint is how long after he has passed a turnstile a client is served without passing it again.
const Stint = time.Millisecond

// roomOfARound is how many are let through in one. With fewer a processor idles, held by
// an event loop that waits: one for each costs pipelines two fifths of their pace.
func roomOfARound() int { return 8 * runtime.GOMAXPROCS(0) }

// Turnstile lets a few goroutines through for each round that the scheduler gives to
// all others. Who is through holds nothing, and so may wait for whatever he has to.
type Turnstile chan struct{}

// NewTurnstile makes one for the processors that the runtime has now.
func NewTurnstile() Turnstile { return make(Turnstile, roomOfARound()) }

// Pass is called before a short piece of work. Those who wait pass in the order in which they came.
func (t Turnstile) Pass() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}
