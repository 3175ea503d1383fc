package raftfsm

import (
	"slices"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// origins are the members whose requests a recorder makes entries of. Their requests overtake each other,
// come twice, and come after their member has started anew.
type origins struct {
	alice, bob Item   // the names of the last request of each
	waiting    []Item // for an entry
	sent       []Item
}

func newOrigins() *origins {
	return &origins{alice: request(alice, 2, 0), bob: request(bob, 1, 0)}
}

// gather makes a command a request, or part of the one before. Reads are in the log only
// as such parts, and only Bob's: what they count may differ between programs.
func (r *recorder) gather(args command.Args, write bool) {
	o := r.origins
	if n := len(o.waiting); n > 0 && r.IntN(3) == 0 && (write || o.waiting[n-1].Origin == bob) {
		req := &o.waiting[n-1].Request
		if r.selected != req.DB || len(req.Selects) > 0 {
			req.Selects = append(req.Selects, command.Select{Before: len(req.Commands), DB: r.selected})
		}
		req.Commands = append(req.Commands, args)
		return
	}
	if !write {
		return
	}
	if len(o.waiting) > 0 && r.IntN(3) == 0 {
		r.propose()
	}
	it := r.nextNames()
	it.Request = command.Request{DB: r.selected, Commands: []command.Args{args}}
	for len(args) > 1 && r.IntN(6) == 0 {
		it.Request.Watches = append(it.Request.Watches, r.watch(args[1+r.IntN(min(len(args)-1, 2))]))
	}
	o.waiting = append(o.waiting, it)
}

// nextNames gives an item without its request.
func (r *recorder) nextNames() Item {
	last := &r.origins.alice
	if r.IntN(4) == 0 {
		last = &r.origins.bob
	}
	if r.IntN(100) == 0 {
		*last = request(last.Origin, last.Boot+1, 0)
	}
	if last.Seq++; r.IntN(20) == 0 {
		last.Seq++ // one is lost
	}
	if r.IntN(10) == 0 {
		last.DoneBelow = max(last.DoneBelow, last.Seq-r.Uint64N(min(last.Seq, 8)))
	}
	return *last
}

// watch holds unless the key changes before its request runs. One in four is of the other database.
func (r *recorder) watch(key []byte) command.Watch {
	w := command.Watch{DB: r.selected, Key: key}
	if r.IntN(4) == 0 {
		w.DB = 3 - w.DB
	}
	err := r.db.View(func(rows storage.Reader, s storage.State) error {
		tx := keyspace.NewReader(rows, s.Clock)
		tx.Select(w.DB)
		w.Revision = tx.Revision(key)
		return nil
	})
	if err != nil {
		r.t.Fatal(err)
	}
	return w
}

// propose records an entry of the requests that wait, but for one that is late.
func (r *recorder) propose() {
	o := r.origins
	items, late := o.waiting, []Item(nil)
	if i := r.IntN(10 * len(items)); i < len(items)-1 {
		late = append(late, items[i])
		items = slices.Delete(items, i, i+1)
	}
	o.waiting, o.sent = late, append(o.sent, items...)
	if r.IntN(10) == 0 {
		items = slices.Insert(items, r.IntN(len(items)+1), o.sent[r.IntN(len(o.sent))])
	}
	e := Entry{LeaderTime: r.now + r.pause, Seed: r.index, Items: items}
	if r.IntN(20) == 0 {
		e.LeaderTime -= r.Int64N(5_000_000) // of a new leader
	}
	r.record(recordedEntry{whole: EncodeEntry(nil, &e), budget: keyspace.Cost{Work: r.allowance(14), Memory: r.allowance(20)}})
}

// allowance is ample as a rule, else of up to so many bits.
func (r *recorder) allowance(bits int) int64 {
	if r.IntN(8) > 0 {
		return 1 << 28
	}
	return 1 + r.Int64N(1<<(bits-r.IntN(10)))
}
