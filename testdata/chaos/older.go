package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// older has somebody put a node's data folder, or a part of it, back to what it
// was before the node's last start, while the others go on. What the node has
// acknowledged since it knows nothing of any more: it must notice, and is replaced. An
// older table lacks nothing that the log does not have, or the node says so.
func (g *group) older(m *machine, part string, lasts time.Duration, t *timeline) error {
	defer g.needs(m)()
	if err := g.complete(); err != nil {
		t.sayf("    nothing is put back: %v", err)
		return nil
	}
	id, before := m.id(), g.starts(m.id())
	aside := filepath.Join(filepath.Dir(m.dir), m.name+"-aside")
	defer os.RemoveAll(aside)
	m.hold()
	err := copyFolder(m.dir, aside)
	m.letGo()
	if err = errors.Join(err, g.start(m)); err != nil {
		return err
	}
	for end := time.Now().Add(forOthers); !later(g.starts(id), before); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			t.sayf("    nothing is put back: not all have heard of the start of %s", m.name)
			return nil
		}
	}
	time.Sleep(lasts)

	m.mayEnd(1)
	defer m.mayEnd(-1)
	m.hold()
	err = errors.Join(os.RemoveAll(filepath.Join(m.dir, part)), copyFolder(filepath.Join(aside, part), filepath.Join(m.dir, part)))
	m.letGo()
	if err != nil {
		return err
	}
	why, err := g.refuses(m, part == "table")
	switch {
	case err != nil:
		return err
	case part == "table":
		t.sayf("    %s has an older table and says %q", m.name, why)
		if why == "" {
			return nil
		}
		return g.reseedStopped(m)
	case why == "":
		return fmt.Errorf("%s goes on with what it had before (%s)", m.name, filepath.Join("its folder", part))
	}
	t.sayf("    %s says %q", m.name, why)
	if err := errors.Join(g.takeOut(m, id), g.renewHeld(m)); err != nil { // it is done at the end of the round
		t.sayf("    %s: %v", m.name, err)
	}
	return nil
}

// takeOut has one of the others remove a node from the group.
func (g *group) takeOut(m *machine, id string) (err error) {
	for end := time.Now().Add(forOthers); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		for _, other := range g.others(m) {
			if _, err = other.parlor("cluster", "remove", id, "--data-dir", other.dir); err == nil {
				return nil
			}
		}
	}
	return err
}

// forOthers is how long a fault waits for what others may hinder.
const forOthers = 30 * time.Second

// needs keeps faults away at which the others could not go on without a node, until
// what it gives is called.
func (g *group) needs(m *machine) (over func()) {
	g.clocks.Lock()
	g.members.Lock()
	m.works.Lock()
	return func() {
		m.works.Unlock()
		g.members.Unlock()
		g.clocks.Unlock()
	}
}

// complete says whether all three are there and have a vote.
func (g *group) complete() error {
	s, err := g.leader().status()
	if err != nil {
		return err
	}
	if len(s.Members) != len(g.machines) {
		return fmt.Errorf("there are %d members", len(s.Members))
	}
	for _, m := range s.Members {
		if !m.Voter || !m.Reachable || m.Quarantine != "" {
			return fmt.Errorf("%s has no vote or does not answer", m.Name)
		}
	}
	return nil
}

func (g *group) others(m *machine) []*machine {
	return []*machine{g.machines[(m.index+1)%3], g.machines[(m.index+2)%3]}
}

// starts gives the number of a node's last start that each machine has kept.
func (g *group) starts(id string) (known [3]uint64) {
	for i, m := range g.machines {
		var identity struct {
			Starts map[string]uint64 `json:"starts"`
		}
		if content, err := os.ReadFile(filepath.Join(m.dir, "node.json")); err == nil && json.Unmarshal(content, &identity) == nil {
			known[i] = identity.Starts[id]
		}
	}
	return known
}

func later(now, before [3]uint64) bool {
	for i := range now {
		if now[i] <= before[i] {
			return false
		}
	}
	return true
}

// refuses starts a node, again if others end it, until it says that its folder is
// no good: "" if it does not. willing is whether it may be ready instead.
func (g *group) refuses(m *machine, willing bool) (why string, err error) {
	at, err := os.Stat(m.log.Name())
	if err != nil {
		return "", err
	}
	for end := time.Now().Add(2 * forOthers); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
		if err := g.start(m); err != nil {
			return "", err
		}
		if willing && m.answers("/readyz") {
			return "", nil
		}
		log, err := os.ReadFile(m.log.Name())
		if err != nil {
			return "", err
		}
		for line := range strings.Lines(string(log[at.Size():])) {
			for _, code := range []string{"COPIED ", "DAMAGED "} {
				if strings.Contains(line, code) {
					m.kill()
					return strings.TrimSpace(line), nil
				}
			}
		}
	}
	return "", nil
}

// rotten turns some bits over in the table of a node, which goes on with it for a while,
// and may lead. It ends as soon as it reads one. Whoever checks the folder finds them,
// or they do not matter.
func (g *group) rotten(m *machine, lasts time.Duration, seed uint64, t *timeline) error {
	defer g.needs(m)()
	if err := g.complete(); err != nil {
		t.sayf("    nothing turns over: %v", err)
		return nil
	}
	m.mayEnd(1)
	defer m.mayEnd(-1)
	m.hold()
	err := turnBits(filepath.Join(m.dir, "table", "data.db"), seed)
	m.letGo()
	if err = errors.Join(err, g.start(m)); err != nil {
		return err
	}
	time.Sleep(lasts)
	ended := !m.runs()
	m.hold()
	defer m.letGo()
	_, err = m.parlor("storage", "check", "--data-dir", m.dir)
	t.sayf("    bits of the table of %s have turned over; it has ended: %t; the check says: %v", m.name, ended, err)
	if err != nil || ended {
		return g.reseedStopped(m)
	}
	m.letGo()
	return g.start(m)
}

// turnBits turns one to four bits over in parts of a file that something was
// written to.
func turnBits(path string, seed uint64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	rng := rand.New(rand.NewPCG(seed, 3))
	b := make([]byte, 1)
	for turned := 0; turned < 1+int(seed%4); {
		at := rng.Int64N(info.Size())
		if _, err := f.ReadAt(b, at); err != nil {
			return err
		}
		if b[0] == 0 {
			continue
		}
		b[0] ^= 1 << rng.IntN(8)
		if _, err := f.WriteAt(b, at); err != nil {
			return err
		}
		turned++
	}
	return f.Sync()
}

// reseedStopped gives a node that does not run the group's state, and starts it.
// There may be no leader for a while.
func (g *group) reseedStopped(m *machine) (err error) {
	m.hold()
	defer m.letGo()
	for end := time.Now().Add(2 * forOthers); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		if _, err = m.parlor("cluster", "reseed", "--data-dir", m.dir); err == nil {
			m.letGo()
			return g.start(m)
		}
	}
	return err
}

// copyFolder copies a folder, such that the copy outlives a power cut.
func copyFolder(from, to string) error {
	return errors.Join(sh("cp", "-a", from, to), sh("find", to, "!", "-type", "s", "-exec", "sync", "{}", "+"), sh("sync", filepath.Dir(to)))
}
