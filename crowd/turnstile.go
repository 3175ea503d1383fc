package crowd

import "runtime"

// turnstileRoom is how many are let through in a round, for each processor. With fewer a
// processor idles, held by an event loop that waits: one costs pipelines two fifths of their pace.
const turnstileRoom = 8

// Turnstile lets a few goroutines through for each round that the scheduler gives to
// all others. Who is through holds nothing, and so may wait for whatever he has to.
type Turnstile chan struct{}

// NewTurnstile makes one for the processors that the runtime has now.
func NewTurnstile() Turnstile { return make(Turnstile, turnstileRoom*runtime.GOMAXPROCS(0)) }

// Pass is called before a piece of work of a millisecond at most. Those who wait
// pass in the order in which they came.
func (t Turnstile) Pass() {
	t <- struct{}{}
	runtime.Gosched()
	<-t
}
