package resp

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// The log does not wait for those who are told what it did, caches and listeners to events of keys.
// Writers at this node do, for a moment: see "Cached keys" in DESIGN.md.

// progress is how far in the log somebody has come with telling. Any goroutine may use it.
type progress struct {
	lead  uint64        // so many entries writers may be ahead
	limit time.Duration // and so long they wait at most when they are further

	on      atomic.Bool // anybody is being told
	reached atomic.Uint64

	mu      sync.Mutex
	advance chan struct{} // closed at the next change; nil: nobody waits
}

// start is called when the telling begins, behind an index.
func (p *progress) start(index uint64) {
	p.reach(index)
	p.on.Store(true)
}

func (p *progress) stop() {
	p.on.Store(false)
	p.reach(0)
}

// reach says that all up to an index is told, and wakes who waits.
func (p *progress) reach(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached.Store(max(index, p.reached.Load()))
	if p.advance != nil {
		close(p.advance)
		p.advance = nil
	}
}

// lets says whether who wrote the entry of an index may be answered.
func (p *progress) lets(index uint64) bool { return !p.on.Load() || p.reached.Load()+p.lead >= index }

// await waits until it lets, for limit at most, or until stop is closed.
func (p *progress) await(index uint64, stop <-chan struct{}) {
	if p.lets(index) {
		return
	}
	patience := time.NewTimer(p.limit)
	defer patience.Stop()
	for advance := p.next(); !p.lets(index); advance = p.next() {
		select {
		case <-advance:
		case <-patience.C:
			return
		case <-stop:
			return
		}
	}
}

// next gives what is closed at the next change.
func (p *progress) next() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.advance == nil {
		p.advance = make(chan struct{})
	}
	return p.advance
}

// settled says whether writes may be answered without settle.
func (s *Server) settled(results []command.Result) bool {
	index := lastIndex(results)
	return s.tracking.progress.lets(index) && s.events.progress.lets(index)
}

// settle waits until writes may be answered.
func (s *Server) settle(results []command.Result) {
	index := lastIndex(results)
	s.tracking.progress.await(index, s.stop)
	s.events.progress.await(index, s.stop)
}

func lastIndex(results []command.Result) (last uint64) {
	for i := range results {
		last = max(last, results[i].Index)
	}
	return last
}
