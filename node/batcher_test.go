package node

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/parlorchat/parlor/raftfsm"
	"github.com/parlorchat/parlor/storage/command"
)

// yielding is a state machine whose commands come to so many bytes of rows.
type yielding int64

func (y yielding) Yield() int64 { return int64(y) }
func (yielding) Written() int64 { return 0 }
func (yielding) Heavy() int64   { return 0 }
func (yielding) Budget() int64  { return roomyBudget }

// braked is the batcher of a leader "a" whose writers outrun the checkpoint for a minute, in virtual time.
type braked struct {
	*batcher
	t       *testing.T
	began   time.Time
	scratch batch
}

// whileBraked runs a test with a table that has room for so many bytes a second.
func whileBraked(t *testing.T, rate float64, test func(b *braked)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		now, limits := time.Now(), Limits{}.withDefaults()
		slow := brake{table: slowTable{now.Add(time.Minute), rate}, since: now}
		test(&braked{t: t, began: now, batcher: &batcher{
			pending: newPending([16]byte{}, 1, table(), limits), inbox: newInbox(), limits: limits,
			clock: new(leaderClock), metrics: newMetrics(metrics.NewSet()), brake: slow, passing: slow, rows: yielding(0),
			dose: dose{table: new(busyTable), whole: limits.EntryCommands},
		}})
	})
}

// write has the clients of a member ask for something.
func (b *braked) write(member string, reqs ...command.Request) {
	if member == "a" {
		b.pending.add(reqs, time.Time{})
		return
	}
	for _, r := range reqs {
		data := raftfsm.AppendItem(nil, &raftfsm.Item{Request: r})
		must(b.t, b.inbox.put(b.t.Context(), chunk{member, data, 1, load{bytes: len(data), commands: 1}}))
	}
}

// entry waits for the next one, and gives its keys, without repeats, and when it has gone.
func (b *braked) entry() (keys []string, at time.Duration) {
	data, err := b.next(b.t.Context(), &b.scratch)
	must(b.t, err)
	e, err := raftfsm.DecodeEntry(data)
	must(b.t, err)
	for _, it := range e.Items {
		keys = append(keys, string(it.Request.Commands[0][1]))
	}
	return slices.Compact(keys), time.Since(b.began)
}

func (b *braked) expect(at time.Duration, keys ...string) {
	b.t.Helper()
	if got, gone := b.entry(); !slices.Equal(got, keys) || gone != at {
		b.t.Fatalf("%q have gone after %v, want %q after %v", got, gone, keys, at)
	}
}

func anImport() []command.Request { return bulkOf(500, increment("import")) }

func TestAWriteGoesByAnImportThatWaitsForTheCheckpoint(t *testing.T) {
	for _, at := range []struct{ importer, writer string }{{"a", "a"}, {"a", "b"}, {"b", "a"}, {"b", "c"}} {
		whileBraked(t, plenty, func(b *braked) {
			b.write(at.importer, anImport()...)
			time.AfterFunc(shortBrake/2, func() { b.write(at.writer, increment("chat")) })
			b.expect(shortBrake/2, "chat")
			b.expect(shortBrake, "import") // no later than without it
			b.write(at.importer, anImport()...)
			b.expect(2*shortBrake, "import")
		})
	}
}

func TestAFollowersWriteGoesByAnothersImport(t *testing.T) {
	whileBraked(t, plenty, func(b *braked) {
		time.Sleep(time.Minute) // the brake is off
		b.write("b", bulkOf(3*b.limits.EntryCommands, increment("import"))...)
		b.write("c", increment("chat"))
		b.expect(time.Minute, "chat", "import")
		b.rows = yielding(entryRows) // one command fills an entry: then they take turns
		for _, next := range []string{"chat", "import", "chat", "import"} {
			b.write("c", increment("chat"))
			b.expect(time.Minute, next)
		}
	})
}

// Its client may have been told UNKNOWN, and this is his next write.
func TestNothingPassesWhatTheSameFollowerHasSent(t *testing.T) {
	whileBraked(t, plenty, func(b *braked) {
		b.write("b", append(anImport(), increment("next"))...)
		b.expect(shortBrake, "import", "next")
	})
}

func TestAnImportThatWasPutOffForTooLongHasNotHappened(t *testing.T) {
	whileBraked(t, plenty, func(b *braked) {
		c := b.pending.add(anImport(), time.Now())
		b.write("a", increment("chat"))
		b.expect(0, "chat")
		if b.pending.expire(time.Now()); !errors.Is(c.results[0].Err, command.ErrBusy) {
			b.t.Errorf("its client is told %v", c.results[0].Err)
		}
		time.AfterFunc(time.Second, func() { b.write("a", anImport()...) })
		b.expect(time.Second+shortBrake, "import")
	})
}

func TestWhoWritesMuchHimselfPassesNoImport(t *testing.T) {
	whileBraked(t, plenty, func(b *braked) {
		b.write("a", slices.Concat(anImport(), slices.Repeat([]command.Request{increment("crowd")}, 500))...)
		b.expect(shortBrake, "import", "crowd")
	})
	whileBraked(t, plenty, func(b *braked) { // which shows only when his first write is carried out
		b.write("a", append(anImport(), increment("large"))...)
		b.expect(0, "large")
		b.rows = yielding(passingEntry)
		b.write("a", increment("large"))
		b.expect(time.Minute, "large", "import")
	})
}

func TestThoseWhoPassKeepToARationAndLeaveAnImportItsOwn(t *testing.T) {
	const rate = 200 << 10
	whileBraked(t, rate, func(b *braked) {
		b.write("a", anImport()...)
		each := b.memory(b.pending.queued().bulk) / 500
		for passed := int64(0); passed*each < 2*rate; passed++ {
			b.write("a", increment("chat"))
			if keys, at := b.entry(); keys[0] == "import" {
				if due := time.Duration(500*each) * time.Second / rate; at < due || at > due+shortBrake {
					b.t.Errorf("the import has gone after %v, want %v", at, due)
				}
				return
			}
		}
		b.t.Error("they have taken the room of two seconds in less")
	})
}

func TestAHeavyWriteIsNotPassedForEver(t *testing.T) {
	whileBraked(t, plenty, func(b *braked) {
		b.write("a", bulkOf(1, command.Request{Commands: []command.Args{command.New("COPY", "large", "too")}})...)
		time.AfterFunc(longBrake/2, func() { b.write("a", increment("early")) })
		time.AfterFunc(2*longBrake, func() { b.write("a", increment("late")) })
		b.expect(longBrake/2, "early")
		b.expect(time.Minute, "large")
	})
}
