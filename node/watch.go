package node

import (
	"slices"
	"sync"

	"github.com/parlorchat/parlor/storage/keyspace"
)

// watchers tell those who wait for changes which keys got entries. The apply
// goroutine only adds to lists; each watcher has a goroutine of its own, and
// one that lags gets several batches at once.
type watchers struct {
	mu     sync.Mutex
	all    map[*watcher]struct{}
	closed bool
	wg     sync.WaitGroup
}

// A watcher that is behind by more different keys than this may be told that anything
// may have changed. They are counted when its list is twice as long.
const watchBacklog = 10_000

type watcher struct {
	fn   func(touched []string)
	wake chan struct{} // capacity 1
	stop chan struct{}

	mu       sync.Mutex
	touched  []string
	anything bool // more than touched can tell
}

func newWatchers() *watchers { return &watchers{all: map[*watcher]struct{}{}} }

// watch registers fn until the returned function is called, which does not
// wait for a call of fn that is under way.
func (ws *watchers) watch(fn func(touched []string)) (cancel func()) {
	w := &watcher{fn: fn, wake: make(chan struct{}, 1), stop: make(chan struct{})}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.closed {
		return func() {}
	}
	ws.all[w] = struct{}{}
	ws.wg.Add(1)
	go func() {
		defer ws.wg.Done()
		w.run()
	}()
	return func() { ws.drop(w) }
}

func (ws *watchers) drop(w *watcher) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if _, ok := ws.all[w]; ok {
		delete(ws.all, w)
		close(w.stop)
	}
}

// close ends all watchers and waits for them.
func (ws *watchers) close() {
	ws.mu.Lock()
	ws.closed = true
	for w := range ws.all {
		delete(ws.all, w)
		close(w.stop)
	}
	ws.mu.Unlock()
	ws.wg.Wait()
}

// tell adds what a batch touched; nil: anything may have changed. It is called
// on the apply goroutine and never blocks for long. It keeps the list.
func (ws *watchers) tell(touched []string) {
	if touched != nil && len(touched) == 0 {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for w := range ws.all {
		w.add(touched)
	}
}

func (w *watcher) add(touched []string) {
	w.mu.Lock()
	switch {
	case touched == nil || w.anything:
		w.anything, w.touched = true, nil
	case w.touched == nil:
		w.touched = slices.Clip(touched) // the other watchers have it too
	default:
		w.touched = append(w.touched, touched...)
	}
	if len(w.touched) > 2*watchBacklog {
		if w.touched = keyspace.Distinct(w.touched); len(w.touched) > watchBacklog {
			w.anything, w.touched = true, nil
		}
	}
	w.mu.Unlock()
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

func (w *watcher) run() {
	for {
		select {
		case <-w.wake:
		case <-w.stop:
			return
		}
		w.mu.Lock()
		touched, anything := w.touched, w.anything
		w.touched, w.anything = nil, false
		w.mu.Unlock()
		if anything {
			w.fn(nil)
		} else if len(touched) > 0 {
			w.fn(touched)
		}
	}
}
