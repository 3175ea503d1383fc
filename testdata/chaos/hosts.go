package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// hosts are three network namespaces on a bridge: each node has a network
// stack of its own. A cut direction is a wrong hardware address for whoever is
// not to be reached: what is sent to him is lost without a word.
type hosts struct {
	detour *detour // nil: packets cannot be delayed here
	walls  bool    // the kernel can drop some

	mu     sync.Mutex
	keeper []*exec.Cmd // processes that keep the namespaces
}

func hostAddr(node int) string           { return fmt.Sprintf("10.88.0.%d", node+1) }
func hardware(node int) net.HardwareAddr { return net.HardwareAddr{2, 0, 0, 0, 0, byte(node + 1)} }

const nowhere = "02:00:00:00:ff:ff"

// newHosts makes the namespaces. It must be called inside.
func newHosts() (h *hosts, err error) {
	h = &hosts{}
	defer func() {
		if err != nil {
			_ = h.Close()
		}
	}()
	all := [][]string{
		{"ip", "link", "add", "hosts", "type", "bridge"},
		{"ip", "addr", "add", "10.88.0.254/24", "dev", "hosts"},
		{"ip", "link", "set", "hosts", "up"},
	}
	for i := range 3 {
		cmd := exec.Command("sleep", "infinity")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			return h, err
		}
		h.keeper = append(h.keeper, cmd)
		port := fmt.Sprint("host", i)
		in := func(args ...string) []string { return append(h.enter(i), args...) }
		all = append(all,
			[]string{"ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "address", hardware(i).String(), "netns", strconv.Itoa(cmd.Process.Pid)},
			[]string{"ip", "link", "set", port, "master", "hosts", "up"},
			in("ip", "link", "set", "lo", "up"),
			in("ip", "addr", "add", hostAddr(i)+"/24", "dev", "eth0"),
			in("ip", "link", "set", "eth0", "up"))
	}
	for _, args := range all {
		if err := sh(args...); err != nil {
			return h, err
		}
	}
	if h.detour, err = newDetour("hosts"); err != nil {
		fmt.Println("lines cannot be made long:", err)
	}
	h.walls = h.rule(0, "") == nil
	return h, h.heal()
}

// enter is what a command begins with that is to run on a host.
func (h *hosts) enter(node int) []string {
	return []string{"nsenter", "-t", strconv.Itoa(h.keeper[node].Process.Pid), "-n", "--"}
}

func (h *hosts) runs(int, int) {}
func (h *hosts) reset(int)     {}
func (h *hosts) slows() bool   { return h.detour != nil }
func (h *hosts) drops() bool   { return h.walls }

// forget is what a firewall does that was restarted: nothing gets through any more
// that belongs to the connections which a node has with others now, for ever, and
// nobody is told. New ones are let through.
func (h *hosts) forget(node int) error {
	table, err := os.ReadFile(fmt.Sprintf("/proc/%d/net/tcp", h.keeper[node].Process.Pid))
	if err != nil {
		return err
	}
	var rules strings.Builder
	for line := range strings.Lines(string(table)) {
		const established = "01"
		fields := strings.Fields(line)
		if len(fields) < 4 || fields[3] != established {
			continue
		}
		own, other := endpoint(fields[1]), endpoint(fields[2])
		for i := range 3 {
			if i != node && other.Addr().String() == hostAddr(i) {
				fmt.Fprintf(&rules, "add rule ip wall in ip saddr %s tcp sport %d tcp dport %d drop\n", other.Addr(), other.Port(), own.Port())
				fmt.Fprintf(&rules, "add rule ip wall out ip daddr %s tcp dport %d tcp sport %d drop\n", other.Addr(), other.Port(), own.Port())
			}
		}
	}
	return h.rule(node, rules.String())
}

// endpoint reads an address as /proc/net/tcp has it.
func endpoint(text string) netip.AddrPort {
	addr, port, _ := strings.Cut(text, ":")
	a, _ := hex.DecodeString(addr)
	p, _ := strconv.ParseUint(port, 16, 16)
	if len(a) != 4 {
		return netip.AddrPort{}
	}
	var b [4]byte
	binary.NativeEndian.PutUint32(b[:], binary.BigEndian.Uint32(a))
	return netip.AddrPortFrom(netip.AddrFrom4(b), uint16(p))
}

// wear makes the line between a node and the others a bad one.
func (h *hosts) wear(node int, w worn) error {
	var rules strings.Builder
	for _, way := range []struct{ chain, other string }{{"comes", "saddr"}, {"goes", "daddr"}} {
		fmt.Fprintf(&rules, "flush chain ip wall %s\n", way.chain)
		for i := range 3 {
			if i != node && w.lost > 0 {
				fmt.Fprintf(&rules, "add rule ip wall %s ip %s %s numgen random mod 100 < %d drop\n", way.chain, way.other, hostAddr(i), w.lost)
			}
			if i != node && w.rate > 0 {
				fmt.Fprintf(&rules, "add rule ip wall %s ip %s %s limit rate over %d kbytes/second drop\n", way.chain, way.other, hostAddr(i), w.rate)
			}
		}
	}
	return h.rule(node, rules.String())
}

// rule adds to a host's firewall.
func (h *hosts) rule(node int, rules string) error {
	args := append(h.enter(node), "nft", "-f", "-")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdin = strings.NewReader(`add table ip wall
add chain ip wall in { type filter hook input priority 0; }
add chain ip wall out { type filter hook output priority 0; }
add chain ip wall comes { type filter hook input priority 1; }
add chain ip wall goes { type filter hook output priority 1; }
` + rules)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// set changes one direction.
func (h *hosts) set(l link, cut bool, delay time.Duration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.put(l, cut, delay)
}

func (h *hosts) put(l link, cut bool, delay time.Duration) error {
	to := hardware(l.to).String()
	switch {
	case cut:
		to = nowhere
	case delay > 0:
		h.detour.set(l, delay)
		to = byDetour(l).String()
	}
	return sh(append(h.enter(l.from), "ip", "neigh", "replace", hostAddr(l.to), "lladdr", to, "dev", "eth0", "nud", "permanent")...)
}

func (h *hosts) heal() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var err error
	for from := range 3 {
		for to := range 3 {
			if from != to {
				err = errors.Join(err, h.put(link{from, to}, false, 0))
			}
		}
		if h.walls {
			err = errors.Join(err, h.wear(from, worn{}))
		}
	}
	return err
}

// Close ends the hosts.
func (h *hosts) Close() error {
	for _, k := range h.keeper {
		_ = k.Process.Kill()
		_ = k.Wait()
	}
	if h.detour != nil {
		return h.detour.port.Close()
	}
	return nil
}
