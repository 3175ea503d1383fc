package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage/command"
	"pgregory.net/rapid"
)

func bulkOf(n int, r command.Request) []command.Request {
	r.Bulk = true
	return slices.Repeat([]command.Request{r}, n)
}

// taker is pending.take or pending.takeRest.
type taker func(dst []byte, most load) ([]byte, int, load)

// takeNumbers gives the sequence numbers of a portion as the state machine will read them.
func takeNumbers(t rapid.TB, take taker, most load) (numbers []uint64) {
	data, items, taken := take(nil, most)
	if items == 0 {
		return nil
	}
	e, err := raftfsm.DecodeEntry(raftfsm.EncodeParts(0, 0, items, [][]byte{data}))
	if err != nil || items > 1 && !taken.within(most) {
		t.Fatalf("%d requests of %+v: %v", items, taken, err)
	}
	for _, it := range e.Items {
		numbers = append(numbers, it.Seq)
	}
	return numbers
}

// Only bulk is passed, and only by what is not; each request is taken once on each way; and neither kind
// waits for more than one portion, unless the window is full.
func TestWhoPassesWhom(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := newPending([16]byte{}, 1, table(), Limits{}.withDefaults())
		const window = 6
		var line, underWay []uint64
		bulk := map[uint64]bool{}
		of := func(numbers []uint64, kind bool) []uint64 {
			return slices.DeleteFunc(slices.Clone(numbers), func(n uint64) bool { return bulk[n] != kind })
		}
		narrow := func() { p.narrow(load{bytes: 1 << 20, commands: window}) }
		takeBy := func(t *rapid.T, by taker) {
			for _, n := range takeNumbers(t, by, load{bytes: 1000, commands: 4}) {
				at := slices.Index(line, n)
				if at < 0 || at > 0 && bulk[n] || len(of(line[:at], false)) > 0 {
					t.Fatalf("%d was taken of %v, of which %v are bulk", n, line, of(line, true))
				}
				line, underWay = slices.Delete(line, at, at+1), append(underWay, n)
			}
		}
		take := func(t *rapid.T) { takeBy(t, p.take) }
		narrow()
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				for range rapid.IntRange(1, 12).Draw(t, "n") {
					r := request(rapid.SampledFrom([]int{0, 0, 600, 2000}).Draw(t, "size"))
					r.Bulk = rapid.Bool().Draw(t, "bulk")
					n := p.add([]command.Request{r}, time.Time{}).first
					line, bulk[n] = append(line, n), r.Bulk
				}
			},
			"take": take,
			"take the rest": func(t *rapid.T) {
				stay, short := of(line, true), len(of(line, false))
				if takeBy(t, p.takeRest); !slices.Equal(of(line, true), stay) || short > 0 && len(of(line, false)) == short {
					t.Fatalf("%v wait, where bulk %v and %d others did", line, stay, short)
				}
			},
			"take twice": func(t *rapid.T) {
				short := of(line, false)
				due := short[:min(1, len(short))]
				if len(line) > 0 && len(of(underWay, true)) <= window {
					due = append(due, line[0])
				}
				take(t)
				take(t)
				if slices.ContainsFunc(due, func(n uint64) bool { return slices.Contains(line, n) }) {
					t.Fatalf("it was the turn of %v, and %v wait", due, line)
				}
			},
			"end": func(t *rapid.T) { // also of one that waits: it went an earlier way, or is given up
				n := rapid.SampledFrom(slices.Concat(underWay, line, []uint64{0})).Draw(t, "number")
				p.Done(p.origin, p.boot, n, command.Result{})
				is := func(m uint64) bool { return m == n }
				line, underWay = slices.DeleteFunc(line, is), slices.DeleteFunc(underWay, is)
			},
			"rewind": func(*rapid.T) {
				p.rewind()
				narrow()
				line, underWay = slices.Sorted(slices.Values(append(line, underWay...))), nil
			},
			"": func(t *rapid.T) {
				if q := p.queued(); q.bulk.commands != len(of(line, true)) || q.rest.commands != len(of(line, false)) {
					t.Fatalf("%v wait, of which %v are bulk; by the accounts %+v", line, of(line, true), q)
				}
				if p.untaken() != len(line) || len(of(underWay, true)) > window+1 {
					t.Fatalf("%v wait, %d by the accounts; bulk under way: %v", line, p.untaken(), of(underWay, true))
				}
			},
		})
	})
}

func TestNobodyIsPassedWhileAllFit(t *testing.T) {
	p := newPending([16]byte{}, 1, table(), Limits{}.withDefaults())
	p.add(append(bulkOf(2, request(1)), request(1)), time.Time{})
	if got := takeNumbers(t, p.take, load{bytes: 1000, commands: 3}); !slices.Equal(got, []uint64{1, 2, 3}) {
		t.Errorf("taken as %v", got)
	}
}

func TestAWritePassesBulkThatTheWindowHasJustStopped(t *testing.T) {
	p := newPending([16]byte{}, 1, table(), Limits{}.withDefaults())
	p.narrow(load{bytes: 1000, commands: 1})
	p.add(append(bulkOf(3, request(1)), request(1)), time.Time{})
	if got := takeNumbers(t, p.take, load{bytes: 1000, commands: 4}); !slices.Equal(got, []uint64{1, 2, 4}) {
		t.Errorf("taken as %v", got)
	}
}

func TestBulkLeavesRoomForOthers(t *testing.T) {
	p := newPending([16]byte{}, 1, table(), Limits{WaitingRequests: reserveShare}.withDefaults())
	p.add(bulkOf(reserveShare, request(1)), time.Time{})
	busy := func(reqs ...command.Request) bool {
		return errors.Is(p.add(reqs, time.Time{}).results[0].Err, command.ErrBusy)
	}
	if more, one, two := busy(bulkOf(1, request(1))...), busy(request(1)), busy(request(1)); !more || one || !two {
		t.Errorf("refused: more bulk %v, another request %v, one beyond the reserve %v", more, one, two)
	}
}

func increment(key string) command.Request {
	return command.Request{Commands: []command.Args{command.New("INCR", key)}}
}

func submit(m *Node, reqs ...command.Request) <-chan []command.Result {
	done := make(chan []command.Result, 1)
	m.Submit(reqs, time.Minute, func(r []command.Result) { done <- r }, func() {})
	return done
}

// The log stands still while an import counts a key up, and somebody else does so once. His answer says how many came before him.
func TestAWriteDoesNotWaitForAnImport(t *testing.T) {
	const entry, imported = 16, 1000
	g := form(t, 3, func(o *Options) { o.Limits.EntryCommands = entry })
	leader, follower := g.members[g.leader()], g.members[g.follower()]
	for name, at := range map[string]struct{ importer, writer *Node }{
		"both at the leader":       {leader, leader},
		"both at a follower":       {follower, follower},
		"the import at the leader": {leader, follower},
		"the import at a follower": {follower, leader},
	} {
		incr := increment(name)
		receive(t, "the end of the entry before", *leader.batcher.stamped.Load()) // which comes after its outcomes
		g.wait("the log to stand still", leader.batcher.hold)
		g.wait("the last entry to land", leader.batcher.idle)
		all := submit(at.importer, bulkOf(imported, incr)...)
		g.wait("an entry that cannot go", func() bool {
			select {
			case <-*leader.batcher.stamped.Load():
				return false
			default:
				return true
			}
		})
		one := submit(at.writer, incr)
		g.wait(name+": word from the follower", func() bool { return at.writer == leader || leader.inbox.items() > 0 })
		leader.batcher.release()

		r := receive(t, "the write", one)[0]
		must(t, r.Err)
		place := r.Replies[0].Int
		if place > 10*entry {
			t.Errorf("%s: it was number %d", name, place)
		}
		want := int64(0)
		for _, r := range receive(t, "the import", all) {
			if want++; want == place {
				want++
			}
			if r.Err != nil || r.Replies[0].Int != want {
				t.Fatalf("%s: the import got %+v, want %d", name, r, want)
			}
		}
	}
}

func TestLargeWritesOfFollowersLeaveTheLeaderItsTurn(t *testing.T) {
	most := load{bytes: 1000, commands: 10}
	for _, large := range []load{{bytes: most.bytes, commands: 1}, {bytes: 1, commands: most.commands}} {
		own, followers := newPending([16]byte{}, 1, table(), Limits{}.withDefaults()), newInbox()
		own.add(slices.Repeat([]command.Request{request(most.bytes)}, 4), time.Time{})
		var entry batch
		for i := range 4 {
			must(t, followers.put(t.Context(), chunk{items: 1, load: large}))
			entry.gather(followers, own, most)
			if entry.items != 1 || len(entry.chunks) != 1-i%2 {
				t.Errorf("%+v: entry %d has %d requests, %d of followers", large, i, entry.items, len(entry.chunks))
			}
		}
	}
}

// Requests that have passed others are in the log out of the order of their numbers, and all go again after each change.
func TestImportsKeepTheirOrderWhileLeadersChange(t *testing.T) {
	t.Parallel()
	g := form(t, 3, func(o *Options) { o.Limits.EntryCommands, o.Timing.Propose = 16, time.Minute })
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var answered atomic.Int64
	count := func(m *Node, reqs []command.Request) {
		for want := int64(1); ctx.Err() == nil; {
			for _, r := range m.Propose(t.Context(), slices.Clone(reqs)) {
				if r.Err != nil || r.Replies[0].Int != want {
					t.Errorf("%s: got %+v, want %d", reqs[0].Commands[0], r, want)
					return
				}
				want++
				answered.Add(1)
			}
		}
	}
	for i, m := range g.members {
		clients.Go(func() { count(m, bulkOf(200, increment(fmt.Sprint("import", i)))) })
		clients.Go(func() { count(m, []command.Request{increment(fmt.Sprint("single", i))}) })
	}
	for range 6 {
		before := answered.Load()
		g.wait("some writes", func() bool { return answered.Load() >= before+300 })
		g.wait("another leader", func() bool { return g.members[g.leader()].TransferLeader(ctx, "") == nil })
	}
	stop()
	clients.Wait()
	g.converge()
}

func TestTheStreamIsWokenWhenItsWindowOpens(t *testing.T) {
	p := newPending([16]byte{}, 1, table(), Limits{}.withDefaults())
	p.narrow(load{bytes: 1000, commands: 1})
	p.add(bulkOf(3, request(1)), time.Time{})
	for _, want := range [][]uint64{{1, 2}, nil} {
		receive(t, "word of requests", p.arrived)
		if got := takeNumbers(t, p.take, load{bytes: 1000, commands: 3}); !slices.Equal(got, want) {
			t.Fatalf("took %v, want %v", got, want)
		}
	}
	before := len(p.arrived)
	if p.Done(p.origin, p.boot, 1, command.Result{}); before != 0 || len(p.arrived) != 1 {
		t.Errorf("woken %d times before an outcome, and %d after it", before, len(p.arrived))
	}
}
