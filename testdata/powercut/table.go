package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/parlorchat/parlor/testdata/powercut/disk"
)

// smallDisks make a node do in seconds what takes it days on large ones.
// The first has no room to compact a table of all values.
var smallDisks = [3]int{232, 512, 512}

// moment is one in the life of a table at which the power is to fail: just before one of
// the syncs and renamings from an event on. Those of the log's segments do not count.
type moment struct {
	what   string
	from   disk.Event // of a file in the table's folder whose name begins so
	events int        // among which one is chosen
	// before brings about what is needed, while values are written, and says whose disks are meant.
	before func(*group, *values) ([]*machine, error)
	// sign is what a start logs if the cut has met the moment, where it may miss; "": it cannot.
	sign string
}

var moments = []moment{
	{"a checkpoint", disk.Event{Path: "checkpoint.journal"}, 16, anybody, ""},
	{"a compaction", disk.Event{Path: "compacting", Renamed: true}, 5, linger, ""},
	{"the installation of a snapshot", disk.Event{Path: "incoming-", Renamed: true}, 8, leaveBehind, ""},
	{"a checkpoint of an unlisted table", disk.Event{Path: "checkpoint.journal"}, 16, awaitUnlisted, "to find its free pages"},
	{"the drafts of a checkpoint", disk.Event{Path: "checkpoint.journal"}, 16, awaitFreePages, "loose=false"},
	{"the loose drafts of a checkpoint", disk.Event{Path: "data.db"}, 8, outrun, "loose=true"},
}

// moreRounds is how often a moment that was missed is tried again.
const moreRounds = 8

// cutTable cuts the power at each of these moments, and in half of the starts after them.
// Then every node must have every value as it was acknowledged.
func cutTable(g *group, seed uint64, rounds int) error {
	rng := rand.New(rand.NewPCG(seed, 2))
	v := newValues(rng.Uint64())
	for round := range rounds + moreRounds {
		for _, m := range moments {
			if round >= rounds && (m.sign == "" || g.logged(m.sign) > 0) {
				continue
			}
			story, err := m.cut(g, v, rng)
			if err == nil {
				err = errors.Join(g.start(), g.ready())
			}
			if err == nil {
				err = errors.Join(v.check(g), g.agree())
			}
			if err != nil {
				return fmt.Errorf("in %s%s: %w", m.what, story, err)
			}
			fmt.Printf("round %d: in %s%s\n", round+1, m.what, story)
		}
	}
	if err := errors.Join(g.off(), g.on()); err != nil {
		return err
	}
	for _, m := range g.machines {
		if out, err := m.parlor("storage", "check", "--data-dir", m.data()); err != nil {
			return fmt.Errorf("%w%s", err, out)
		}
	}
	for _, m := range moments {
		if m.sign == "" {
			continue
		}
		met := g.logged(m.sign)
		if met == 0 {
			return fmt.Errorf("no cut has met %s", m.what)
		}
		fmt.Printf("%d starts found %s\n", met, m.what)
	}
	fmt.Printf("%d acknowledged values, none lost; %d starts finished a checkpoint\n", v.acked.Load(), g.logged("finished the checkpoint"))
	return nil
}

// cut leaves a group whose power has come back and whose nodes do not run, and tells when it has failed.
func (m moment) cut(g *group, v *values, rng *rand.Rand) (story string, err error) {
	stop := v.write(g.machines[rng.IntN(2)])
	meant, err := m.before(g, v)
	var hit *machine
	if err == nil {
		hit, story, err = g.cutAt(meant, m.from, rng.IntN(m.events))
	}
	err = errors.Join(err, g.off())
	stop()
	v.lingers.Store(false)
	v.holds.Store(false)
	if err = errors.Join(err, g.on()); err != nil || rng.IntN(2) == 0 {
		return story, err
	}
	stop = v.write(hit) // so that there are as many events
	_, again, err := g.cutAt([]*machine{hit}, disk.Event{Path: "data.db"}, rng.IntN(6))
	err = errors.Join(err, g.off())
	stop()
	return story + "; then in the start" + again, errors.Join(err, g.on())
}

// patience is how long anything may take to come about.
const patience = 3 * time.Minute

// cutAt starts the nodes that do not run, and cuts the power so many events after
// the first of some machines has come to one.
func (g *group) cutAt(meant []*machine, from disk.Event, skip int) (hit *machine, story string, err error) {
	var mu sync.Mutex
	done, left := make(chan struct{}), skip
	for _, m := range meant {
		defer m.disk.Watch(nil)
		m.disk.Watch(func(e disk.Event) {
			mu.Lock()
			defer mu.Unlock()
			if hit == nil && e.Renamed == from.Renamed && strings.HasPrefix(e.Path, "data/table/"+from.Path) {
				hit = m
			}
			if hit != m || strings.HasSuffix(e.Path, ".wal") || strings.Contains(e.Path, "/spare") {
				return
			}
			if left--; left == -1 {
				g.cut()
				story = fmt.Sprintf(", before %v (event %d)", e, skip)
				close(done)
			}
		})
	}
	if err := g.start(); err != nil {
		return nil, "", err
	}
	select {
	case <-done:
		return hit, story, nil
	case <-time.After(patience):
		return nil, "", errors.New("it did not come to that")
	}
}

func await(what string, ok func() bool) error {
	for end := time.Now().Add(patience); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			return fmt.Errorf("waiting for %s in vain", what)
		}
	}
	return nil
}

func anybody(g *group, _ *values) ([]*machine, error) { return g.machines, nil }

// linger has the tables stay nearly empty for longer.
func linger(g *group, v *values) ([]*machine, error) {
	v.lingers.Store(true)
	return g.machines, nil
}

// leaveBehind has the last node miss more than the others keep of their logs.
func leaveBehind(g *group, v *values) ([]*machine, error) {
	g.machines[2].kill()
	enough := v.bytes.Load() + 160<<20
	return g.machines[2:], await("writes", func() bool { return v.bytes.Load() > enough })
}

// awaitUnlisted ends when the first table is, and has so many free pages that it will stay so.
func awaitUnlisted(g *group, v *values) ([]*machine, error) {
	defer v.holds.Store(true)
	return g.machines[:1], await("the first node's table to be unlisted", func() bool {
		gauge := g.machines[0].gauges()
		return gauge("parlor_table_unlisted") == 1 && gauge("parlor_table_free_pages") > manyFree
	})
}

// awaitFreePages ends when the second table, which has room, has so many that most of its steps are drafts.
func awaitFreePages(g *group, v *values) ([]*machine, error) {
	defer v.holds.Store(true)
	return g.machines[1:2], await("the second node's table to have many free pages", func() bool {
		return g.machines[1].gauges()("parlor_table_free_pages") > manyFree
	})
}

// outrun slows the syncs of the second table down, and ends when far more rows wait than call for a checkpoint.
func outrun(g *group, _ *values) ([]*machine, error) {
	m := g.machines[1]
	m.disk.Watch(func(e disk.Event) {
		if e.Path == "data/table/data.db" {
			time.Sleep(300 * time.Millisecond)
		}
	})
	return g.machines[1:2], await("writes to outrun the second node's checkpoint", func() bool {
		return m.gauges()("parlor_overlay_bytes") > 28<<20
	})
}

const manyFree = 40 << 20 / 4096 // pages

// gauges asks a node for its metrics. All are 0 if it does not answer.
func (m *machine) gauges() func(name string) int {
	var metrics []byte
	if resp, err := http.Get("http://" + m.http + "/metrics"); err == nil {
		metrics, _ = io.ReadAll(resp.Body)
		_ = resp.Body.Close()
	}
	return func(name string) (value int) {
		_, rest, _ := strings.Cut(string(metrics), "\n"+name+" ")
		_, _ = fmt.Sscan(rest, &value)
		return value
	}
}

// logged tells how often the nodes have said something.
func (g *group) logged(what string) (times int) {
	for _, m := range g.machines {
		log, _ := os.ReadFile(m.log.Name())
		times += bytes.Count(log, []byte(what))
	}
	return times
}
