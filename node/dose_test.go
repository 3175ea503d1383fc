package node

import (
	"slices"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// busyTable is a table whose checkpoint takes no rests, or does.
type busyTable struct{ restless, shares bool }

func (b *busyTable) Restless() bool         { return b.restless }
func (b *busyTable) ShareProcessor(on bool) { b.shares = on }

func TestWhenAnImportGoesInDoses(t *testing.T) {
	chat := func(member string) func(*braked) {
		return func(b *braked) { b.write(member, increment("chat")) }
	}
	tick := increment("tick")
	tick.Upkeep = true
	for name, c := range map[string]struct {
		importer string
		before   func(*braked)
		rests    bool
		dosed    bool
	}{
		"beside a client of the leader":       {importer: "a", before: chat("a"), dosed: true},
		"beside one of a follower":            {importer: "a", before: chat("b"), dosed: true},
		"at a follower, beside another one's": {importer: "b", before: chat("c"), dosed: true},
		"not while the checkpoint has time":   {importer: "a", before: chat("a"), rests: true},
		"not when he has gone": {importer: "a", before: func(b *braked) {
			chat("a")(b)
			b.entry()
			time.Sleep(writerStays)
		}},
		"not beside a tick": {importer: "a", before: func(b *braked) {
			b.write("a", tick)
		}},
		"beside a client while ticks are under way": {importer: "a", dosed: true, before: func(b *braked) {
			b.write("a", tick, tick)
			b.entry()
			chat("a")(b)
		}},
		"not beside the end of its own last pipeline": {importer: "b", before: func(b *braked) {
			b.write("b", bulkOf(b.limits.EntryCommands+1, increment("import"))...)
			b.entry()
			b.entry()
		}},
	} {
		whileBraked(t, plenty, func(b *braked) {
			table, whole := &busyTable{restless: !c.rests}, b.limits.EntryCommands
			b.dose.table = table
			b.dose.less.Store(int64(whole - leastDose))
			time.Sleep(time.Minute) // the brake is off
			c.before(b)
			b.write(c.importer, bulkOf(3*whole, increment("import"))...)
			b.entry()
			want := whole
			if c.dosed {
				want = leastDose
			}
			if b.entry(); b.scratch.items != want || table.shares != c.dosed {
				t.Errorf("%s: an entry has %d commands, want %d; the checkpoint shares: %v", name, b.scratch.items, want, table.shares)
			}
		})
	}
}

func TestADoseLeavesRoomForAllBystanders(t *testing.T) {
	whileBraked(t, plenty, func(b *braked) {
		b.dose.table = &busyTable{restless: true}
		b.dose.less.Store(int64(b.limits.EntryCommands - leastDose))
		time.Sleep(time.Minute) // the brake is off
		b.write("a", slices.Concat(anImport(), anImport(), slices.Repeat([]command.Request{increment("crowd")}, 200))...)
		b.expect(time.Minute, "crowd", "import")
		if left := b.pending.queued().rest; left.commands > 0 {
			t.Errorf("%d of them still wait", left.commands)
		}
	})
}

func TestADoseTakesAsLongAsItsWayToTheDisk(t *testing.T) {
	d := dose{whole: 1024}
	for _, c := range []struct {
		way, command time.Duration
		want         int
	}{
		{4 * time.Millisecond, 10 * time.Microsecond, 400},
		{time.Millisecond, time.Millisecond, leastDose},
		{50 * time.Millisecond, 10 * time.Microsecond, 1024},
	} {
		for range 30 {
			worked := time.Duration(d.size()) * c.command
			d.landed(c.way+worked, worked)
		}
		if off := d.size() - c.want; max(off, -off) > c.want/doseStep || d.size() > d.whole {
			t.Errorf("%+v: it is %d", c, d.size())
		}
	}
}
