package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// saved is a backup that was taken while faults happened.
type saved struct {
	file       string
	began, end int64 // as now gives them
}

// backup takes a backup of any node, at some time of a round.
func (b *battery) backup(ctx context.Context, rng *rand.Rand, dir string) (s saved) {
	s.file = filepath.Join(dir, "backup.parlor")
	select {
	case <-ctx.Done():
		return saved{}
	case <-time.After(time.Duration(rng.Int64N(int64(b.options.round)))):
	}
	for ctx.Err() == nil {
		m := b.group.machines[rng.IntN(3)]
		s.began = now()
		_, err := m.parlor("backup", s.file, "--data-dir", m.dir)
		s.end = now()
		if err == nil {
			b.timeline.sayf("a backup was taken of %s", m.name)
			return s
		}
		time.Sleep(300 * time.Millisecond)
	}
	return saved{}
}

// duringRestore are the faults of which one happens while the group is put back.
var duringRestore = []string{"", "", "kill", "kill", "kill-two", "kill-all", "power", "pause", "isolate", "deaf", "mute", "transfer", "stop"}

// restore puts the group back to a backup while clients write and something fails.
// Afterwards the lists of the round must be what they were at one moment while the
// backup was taken, on all nodes.
func (b *battery) restore(s saved, rng *rand.Rand, prefix, dir string, before []op) error {
	g, t := b.group, b.timeline
	load := &player{workload: &lists{prefix: prefix}, history: &history{}}
	for k := range b.clients {
		load.workers = append(load.workers, newWorker(&b.ids, rng.Uint64()+uint64(k), g.machines, load.history, b.pace))
	}
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	over := make(chan struct{})
	go func() { work(ctx, load.workload, load.workers); close(over) }()
	for _, m := range g.machines { // who has a state that the group has not taken may end when he is given the group's
		m.mayEnd(1)
		defer m.mayEnd(-1)
	}
	faults := make(chan struct{})
	kind := duringRestore[rng.IntN(len(duringRestore))]
	f := fault{Kind: kind, Target: rng.IntN(4) - 1, Other: rng.IntN(2), Lasts: time.Duration(300+rng.IntN(4000)) * time.Millisecond}
	after := time.Duration(rng.IntN(1000)) * time.Millisecond
	m := g.machines[rng.IntN(3)]
	due := func() { time.Sleep(after) }
	if at, err := os.Stat(m.log.Name()); err == nil && rng.IntN(2) == 0 { // when it alone has the new state: chance seldom hits that
		f.Target, due = m.index, func() {
			m.awaitLine("replacing the group's state by a backup", at.Size())
			time.Sleep(after / 20)
		}
	}
	go func() {
		defer close(faults)
		if due(); kind != "" {
			g.happen(f, f.Lasts, t)
		}
	}()
	began := now()
	t.sayf("the group is put back to the backup, by %s", m.name)
	err := g.putBack(m, s.file)
	<-faults
	if err != nil { // it has either state; all must come back, and then it must be possible
		t.sayf("    %s: %v", m.name, err)
	}
	if e := g.allBack(t); e != nil {
		return e
	}
	w := newWorker(&b.ids, 1, g.machines, &history{}, b.pace)
	defer w.hangUp()
	for at := range g.machines { // another restore would bring back who has been left behind
		if _, e := w.surelyAt(at, op{Key: prefix, Do: "write"}, []string{"SET", prefix, "all are back"}); e != nil {
			return e
		}
	}
	for end := time.Now().Add(forWhole); err != nil; {
		m = g.machines[(m.index+1)%3]
		if err = g.putBack(m, s.file); err != nil && time.Now().After(end) {
			return fmt.Errorf("the group cannot be put back to a backup: %w", err)
		}
	}
	restored := now()
	time.Sleep(time.Second)
	stop()
	<-over
	if err := g.whole(forWhole); err != nil {
		return err
	}
	w.hist = load.history
	err = errors.Join(load.settle(w), load.history.write(dir, "after"))
	if err != nil {
		return err
	}
	if err := checkAfter(load.history.ops, began, restored); err != nil {
		return err
	}
	w.hist = &history{}
	for key, of := range byKey(before) {
		for at := range g.machines {
			o, err := w.surelyAt(at, op{Key: key, Do: "read"}, []string{"LRANGE", key, "0", "-1"})
			if err != nil {
				return err
			}
			if err := checkBackup(s, of, texts(o.Out[0])); err != nil {
				return err
			}
		}
	}
	t.sayf("the group is put back")
	return nil
}

func (g *group) putBack(m *machine, file string) error {
	_, err := m.parlor("restore", file, "--data-dir", m.dir, "--yes", "--without-backup")
	return err
}

// allBack starts who was killed during a restore.
func (g *group) allBack(t *timeline) error {
	for _, m := range g.machines {
		why, err := g.refuses(m, true)
		if err != nil {
			return err
		}
		if why != "" {
			return fmt.Errorf("%s does not start after a restore: %s", m.name, why)
		}
	}
	return g.restoreMembers(t)
}

// awaitLine waits, for a while, until a node's log has a text behind a place.
func (m *machine) awaitLine(text string, from int64) {
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
		rest, _ := io.ReadAll(io.NewSectionReader(m.log, from, 1<<20)) // what cannot be read only makes the fault late
		if bytes.Contains(rest, []byte(text)) {
			return
		}
	}
}

// checkAfter judges a list that was written while the group was put back. It did not
// exist in the backup: what was acknowledged before is gone, what was asked for
// afterwards is there.
func checkAfter(ops []op, began, restored int64) error {
	for key, of := range byKey(ops) {
		final := texts(of[len(of)-1].Out[0])
		for i, e := range final {
			if slices.Index(final, e) != i {
				return violation(nil, "%s: %s is there twice after a restore", key, e)
			}
		}
		for _, o := range of {
			at := slices.Index(final, o.In)
			switch {
			case o.How != done:
			case o.Do == "read":
				if seen := texts(o.Out[0]); o.Call > restored && (len(seen) > len(final) || !slices.Equal(seen, final[:len(seen)])) {
					return violation([]op{o}, "%s: what was read after a restore is no beginning of the list", key)
				}
			case o.Return < began && at >= 0:
				return violation([]op{o}, "%s: %s was there before the group was put back, and still is", key, o.In)
			case o.Call > restored && (at < 0 || fmt.Sprint(o.Out[0]) != fmt.Sprint(at+1)):
				return violation([]op{o}, "%s: %s was acknowledged after a restore and is at %d", key, o.In, at+1)
			}
		}
	}
	return nil
}

// checkBackup judges a list of a backup by the history of its round.
func checkBackup(s saved, ops []op, list []string) error {
	var final []string
	for _, o := range ops {
		if o.Do == "read" && o.How == done {
			final = texts(o.Out[0])
		}
	}
	if len(list) > len(final) || !slices.Equal(list, final[:len(list)]) {
		return violation(nil, "%s: the backup has %d elements that are no beginning of the list", ops[0].Key, len(list))
	}
	for _, o := range ops {
		if o.Do != "append" {
			continue
		}
		there := slices.Contains(list, o.In)
		switch {
		case o.How == done && o.Return < s.began && !there:
			return violation([]op{o}, "%s: %s was acknowledged before the backup, which lacks it", o.Key, o.In)
		case o.Call > s.end && there:
			return violation([]op{o}, "%s: %s was asked for after the backup, which has it", o.Key, o.In)
		}
	}
	return nil
}
