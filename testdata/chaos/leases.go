package main

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

// leases are keys whose holder renews them at about the last moment, while the other
// clients look whether they have run out. One that anybody has seen gone is not renewed.
type leases struct {
	prefix  string
	holding sync.Mutex
	ending  atomic.Pointer[string] // the key whose time is about to come; nil: none
}

const (
	leaseLife   = 200 * time.Millisecond
	leaseEnding = 20 * time.Millisecond // the last part of it
	leaseLooks  = 30                    // of a client in one step, at most
)

func (l *leases) name() string { return "lease" }

func (l *leases) step(w *worker) {
	if l.holding.TryLock() {
		defer l.holding.Unlock()
		l.hold(w)
		return
	}
	for range leaseLooks {
		key := l.ending.Load()
		if key == nil || w.call(op{Key: *key, Do: "get"}, []string{"GET", *key}).How != done {
			return
		}
	}
}

func (l *leases) hold(w *worker) {
	key, began := l.prefix+":"+w.unique(), time.Now()
	if w.call(op{Key: key, Do: "set"}, []string{"SET", key, "v", "PX", strconv.FormatInt(leaseLife.Milliseconds(), 10)}).How != done {
		return
	}
	time.Sleep(time.Until(began.Add(leaseLife - leaseEnding)))
	l.ending.Store(&key)
	defer l.ending.Store(nil)
	time.Sleep(leaseEnding - time.Duration(w.rng.Int64N(int64(leaseEnding/4))))
	w.call(op{Key: key, Do: "renew"}, []string{"GETEX", key, "EX", "3600"})
}

// settle has nothing to read: the renewal tells whether it was in time.
func (l *leases) settle(*worker) error { return nil }

func (l *leases) check(ops []op) (string, error) {
	all, renewed := byKey(ops), 0
	for key, of := range all {
		renewal := slices.IndexFunc(of, func(o op) bool { return o.Do == "renew" && o.How == done && o.Out[0] != nil })
		if renewal < 0 {
			continue
		}
		renewed++
		if gone := slices.IndexFunc(of, func(o op) bool { return o.Do == "get" && o.How == done && o.Out[0] == nil }); gone >= 0 {
			return "", violation([]op{of[0], of[renewal], of[gone]}, "%s was seen gone, and has been renewed", key)
		}
	}
	return fmt.Sprintf("%d of %d renewed", renewed, len(all)), nil
}
