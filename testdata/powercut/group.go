package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/parlorchat/parlor/testdata/powercut/disk"
)

// machine is one node with its disk.
type machine struct {
	disk                *disk.Disk
	binary              string
	http, resp, cluster string
	log                 *os.File
	cmd                 *exec.Cmd
}

func (m *machine) data() string { return filepath.Join(m.disk.Mount, "data") }

func (m *machine) parlor(args ...string) ([]byte, error) {
	cmd := exec.Command(m.binary, args...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("parlor %s: %w: %s", args[0], err, stderr.String())
	}
	return out, nil
}

func (m *machine) start() error {
	m.cmd = exec.Command(m.binary, "serve", "--data-dir", m.data())
	m.cmd.Stdout, m.cmd.Stderr = m.log, m.log
	return m.cmd.Start()
}

// ready waits until the node may be used.
func (m *machine) ready() error {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if resp, err := http.Get("http://" + m.http + "/readyz"); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return nil
			}
		}
	}
	return fmt.Errorf("the node at %s does not become ready: see %s", m.http, m.log.Name())
}

// kill ends the node's process, if there is one.
func (m *machine) kill() {
	if m.cmd != nil {
		_ = m.cmd.Process.Kill()
		_ = m.cmd.Wait()
		m.cmd = nil
	}
}

// group is three machines on one line of power.
type group struct{ machines []*machine }

// withGroup tells a story of a group whose disks have so many megabytes, in memory; 0:
// those of the folder for temporary files.
func withGroup(o options, megabytes [3]int, story func(*group) error) (err error) {
	binary, err := filepath.Abs(o.binary)
	if err != nil {
		return err
	}
	base, err := os.MkdirTemp("", "powercut-")
	if err != nil {
		return err
	}
	g := &group{}
	var mounted []string
	defer func() {
		err = errors.Join(err, g.off())
		if err != nil {
			err = fmt.Errorf("%w\nwhat is left is in %s; mounted there: %v", err, base, mounted)
			return
		}
		for _, dir := range mounted {
			err = errors.Join(err, syscall.Unmount(dir, syscall.MNT_DETACH))
		}
		err = errors.Join(err, os.RemoveAll(base))
	}()
	for i, size := range megabytes {
		dir := filepath.Join(base, fmt.Sprint("disk", i))
		if size > 0 {
			if err := errors.Join(os.Mkdir(dir, 0o700), syscall.Mount("powercut", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", size))); err != nil {
				return fmt.Errorf("making a small disk: %w", err)
			}
			mounted = append(mounted, dir)
		}
		log, err := os.Create(filepath.Join(base, fmt.Sprintf("node%d.log", i)))
		if err != nil {
			return err
		}
		d, err := disk.New(dir, o.seed+uint64(i))
		if err != nil {
			return err
		}
		at := func(n int) string { return fmt.Sprintf("127.0.0.1:%d", o.port+10*i+n) }
		g.machines = append(g.machines, &machine{disk: d, binary: binary, http: at(0), resp: at(1), cluster: at(2), log: log})
	}
	if err := g.form(); err != nil {
		return err
	}
	for _, m := range g.machines {
		m.disk.Lie(o.lie)
	}
	if err := story(g); err != nil {
		return err
	}
	for i, m := range g.machines {
		fmt.Printf("disk %d: %s\n", i, m.disk.Losses())
	}
	return nil
}

// cut takes the power of all disks away. Any goroutine may call it.
func (g *group) cut() {
	for _, m := range g.machines {
		m.disk.Cut()
	}
}

// off cuts the power, and leaves on the disks what that may leave.
func (g *group) off() (err error) {
	g.cut()
	for _, m := range g.machines {
		m.kill()
	}
	for _, m := range g.machines {
		err = errors.Join(err, m.disk.Off())
	}
	return err
}

// on gives the disks their power back.
func (g *group) on() (err error) {
	for _, m := range g.machines {
		err = errors.Join(err, m.disk.On())
	}
	return err
}

// start starts the nodes that do not run.
func (g *group) start() (err error) {
	for _, m := range g.machines {
		if m.cmd == nil {
			err = errors.Join(err, m.start())
		}
	}
	return err
}

// ready waits until all nodes may be used.
func (g *group) ready() error {
	for _, m := range g.machines {
		if err := m.ready(); err != nil {
			return err
		}
	}
	return nil
}

// form makes the group and waits until all have a vote.
func (g *group) form() error {
	first := g.machines[0]
	out, err := first.parlor("init", "--data-dir", first.data(), "--cluster", first.cluster, "--http", first.http, "--resp", first.resp, "--json")
	if err != nil {
		return err
	}
	var formed struct {
		Token string `json:"join_token"`
	}
	if err := json.Unmarshal(out, &formed); err != nil {
		return err
	}
	for i, m := range g.machines {
		if i > 0 {
			if _, err := m.parlor("join", "--data-dir", m.data(), "--server", first.cluster, "--token", formed.Token,
				"--cluster", m.cluster, "--http", m.http, "--resp", m.resp); err != nil {
				return err
			}
		}
		if err := errors.Join(m.start(), m.ready()); err != nil {
			return err
		}
	}
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if s, err := first.status(); err == nil && s.Voters == len(g.machines) {
			return nil
		}
	}
	return errors.New("the nodes do not get their votes")
}

type status struct {
	Voters  int `json:"voters"`
	Members []struct {
		ID         string `json:"id"`
		Reachable  bool   `json:"reachable"`
		Applied    uint64 `json:"applied"`
		StateHash  string `json:"state_hash"`
		Quarantine string `json:"quarantine"`
	} `json:"members"`
}

func (m *machine) status() (s status, err error) {
	out, err := m.parlor("status", "--data-dir", m.data(), "--json")
	if err != nil {
		return s, err
	}
	return s, json.Unmarshal(out, &s)
}

// agree waits until all nodes are at one log index, and compares their states.
func (g *group) agree() error {
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		s, err := g.machines[0].status()
		if err != nil {
			return err
		}
		same := true
		for _, m := range s.Members {
			if m.Quarantine != "" {
				return fmt.Errorf("node %s is in quarantine: %s", m.ID, m.Quarantine)
			}
			same = same && m.Reachable && m.Applied == s.Members[0].Applied
		}
		if !same {
			continue
		}
		for _, m := range s.Members {
			if m.StateHash != s.Members[0].StateHash {
				return fmt.Errorf("the states differ at index %d: %+v", m.Applied, s.Members)
			}
		}
		return nil
	}
	return errors.New("the nodes do not come to one index")
}
