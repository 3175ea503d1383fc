package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOnlyAnErrorOfASickDiskExcusesALateEnd(t *testing.T) {
	const ofDisk = `msg="stopping at once" reason="fdatasync: input/output error"`
	for name, c := range map[string]struct {
		exposed bool
		words   string
		starts  int // until an end is a surprise
	}{
		"the disk was never sick":  {false, ofDisk, 1},
		"another reason":           {true, `msg="stopping at once" reason="a bug"`, 1},
		"a panic after the error":  {true, ofDisk + "\npanic: a bug", 1},
		"the next process is well": {true, ofDisk, 2},
	} {
		t.Run(name, func(t *testing.T) {
			g := &group{net: newProxies(), surprise: make(chan error, 1)}
			m, gate := mortalMachine(t, g, c.words)
			if err := g.start(m); err != nil {
				t.Fatal(err)
			}
			if c.exposed {
				m.expose()
			}
			if err := os.WriteFile(gate, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			select {
			case <-g.surprise:
			case <-time.After(time.Minute):
				t.Fatal("no end was a surprise")
			}
			log, _ := os.ReadFile(m.log.Name())
			if starts := strings.Count(string(log), "started"); starts != c.starts {
				t.Errorf("a surprise after %d starts, want %d", starts, c.starts)
			}
		})
	}
}

// mortalMachine has a program that ends with some last words as soon as there is the file gate.
func mortalMachine(t *testing.T, g *group, words string) (m *machine, gate string) {
	dir := t.TempDir()
	m, gate = &machine{dir: dir, binary: filepath.Join(dir, "program"), net: g.net}, filepath.Join(dir, "gate")
	script := fmt.Sprintf("#!/bin/sh\necho started\nuntil [ -e '%s' ]; do sleep 0.01; done\necho '%s'\nexit 1\n", gate, words)
	err := errors.Join(os.WriteFile(m.binary, []byte(script), 0o700),
		os.WriteFile(filepath.Join(dir, "node.json"), []byte(`{"state": "member", "node_id": "n"}`), 0o600))
	if err == nil {
		m.log, err = os.Create(filepath.Join(dir, "log"))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { m.hold(); m.log.Close() })
	return m, gate
}
