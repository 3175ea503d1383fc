package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// processes are the servers of a system.
type processes struct{ running []*exec.Cmd }

func (p *processes) launch(dir, name string, args ...string) error {
	log, err := os.Create(filepath.Join(dir, fmt.Sprintf("log%d", len(p.running))))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr, cmd.Dir = log, log, dir
	if err := cmd.Start(); err != nil {
		return err
	}
	p.running = append(p.running, cmd)
	return nil
}

// signal reaches their children too, where Linux names them: Redis has one write its log anew.
// It leaves out those that have ended, whose clients notice.
func (p *processes) signal(s syscall.Signal) {
	for _, cmd := range p.running {
		_ = cmd.Process.Signal(s)
		children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		for child := range strings.FieldsSeq(string(children)) {
			if pid, err := strconv.Atoi(child); err == nil {
				_ = syscall.Kill(pid, s)
			}
		}
	}
}

func (p *processes) stop() {
	p.signal(syscall.SIGCONT) // see apart.go
	for _, cmd := range p.running {
		_ = cmd.Process.Signal(syscall.SIGTERM)
	}
	for _, cmd := range p.running {
		timer := time.AfterFunc(10*time.Second, func() { _ = cmd.Process.Kill() })
		_ = cmd.Wait()
		timer.Stop()
	}
}

// respClient writes over the Redis protocol.
func respClient(addr string) (func(string) error, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	in := bufio.NewReader(conn)
	var out []byte
	bulk := func(s string) {
		out = append(out, '$')
		out = strconv.AppendInt(out, int64(len(s)), 10)
		out = append(out, "\r\n"...)
		out = append(append(out, s...), "\r\n"...)
	}
	return func(key string) error {
		out = append(out[:0], "*3\r\n$3\r\nSET\r\n"...)
		bulk(key)
		bulk(value)
		if _, err := conn.Write(out); err != nil {
			return err
		}
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		if len(line) < 3 || line[0] != '+' {
			return errors.New(strings.TrimSpace(string(line)))
		}
		return nil
	}, nil
}

// answers fails unless a server of the Redis protocol answers commands with these lines.
func answers(addr string, commands []byte, lines ...string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write(commands); err != nil {
		return err
	}
	in := bufio.NewReader(conn)
	for _, want := range lines {
		line, err := in.ReadString('\n')
		if err != nil {
			return err
		}
		if got := strings.TrimSpace(line); got != want {
			return fmt.Errorf("%s instead of %s", got, want)
		}
	}
	return nil
}

// eventually waits until a server takes a write.
func eventually(try func() error) error {
	var err error
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); {
		if err = try(); err == nil {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("did not come up: %w", err)
}

const basePort = 14400

// parlorGroup is three nodes at their defaults.
type parlorGroup struct {
	processes
	binary   string
	atLeader bool
	leader   int
}

func (g *parlorGroup) start(dir string) error {
	if err := g.launch(dir, g.binary, "demo", "--dir", filepath.Join(dir, "demo"), "--port-base", fmt.Sprint(basePort)); err != nil {
		return err
	}
	for i := range 3 {
		if err := eventually(func() error {
			set, err := respClient(fmt.Sprintf("127.0.0.1:%d", basePort+10+1+i))
			if err != nil {
				return err
			}
			return set("ready")
		}); err != nil {
			return err
		}
		if err := eventually(func() error { return g.look(dir, i) }); err != nil {
			return err
		}
	}
	return nil
}

// look asks a node whether all three vote by now and whether it leads.
func (g *parlorGroup) look(dir string, i int) error {
	out, err := exec.Command(g.binary, "status", "--json", "--data-dir", filepath.Join(dir, "demo", fmt.Sprintf("node%d", i+1))).Output()
	if err != nil {
		return fmt.Errorf("asking node %d how it is: %w", i+1, err)
	}
	var status struct {
		Role   string
		Voters int
	}
	if err := json.Unmarshal(out, &status); err != nil {
		return err
	}
	if status.Voters < 3 {
		return fmt.Errorf("%d of 3 nodes vote", status.Voters)
	}
	if status.Role == "leader" {
		g.leader = i
	}
	return nil
}

func (g *parlorGroup) addr(i int) string {
	if g.atLeader {
		i = g.leader
	}
	return fmt.Sprintf("127.0.0.1:%d", basePort+10+1+i%3)
}

func (g *parlorGroup) client(i int) (func(string) error, error) { return respClient(g.addr(i)) }

// etcdGroup is three nodes at their defaults.
type etcdGroup struct {
	processes
	binary   string
	atLeader bool
	leader   int
	clients  []*clientv3.Client
}

func (g *etcdGroup) endpoint(i int) string {
	return fmt.Sprintf("http://127.0.0.1:%d", basePort+50+i%3)
}

func (g *etcdGroup) start(dir string) error {
	var members []string
	for i := range 3 {
		members = append(members, fmt.Sprintf("n%d=http://127.0.0.1:%d", i, basePort+60+i))
	}
	for i := range 3 {
		peer := fmt.Sprintf("http://127.0.0.1:%d", basePort+60+i)
		if err := g.launch(dir, g.binary, "--name", fmt.Sprintf("n%d", i), "--data-dir", filepath.Join(dir, fmt.Sprintf("n%d", i)),
			"--listen-client-urls", g.endpoint(i), "--advertise-client-urls", g.endpoint(i),
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
			"--initial-cluster", strings.Join(members, ","), "--initial-cluster-state", "new"); err != nil {
			return err
		}
	}
	if err := eventually(func() error {
		set, err := g.client(0)
		if err != nil {
			return err
		}
		return set("ready")
	}); err != nil {
		return err
	}
	for i := range 3 {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		status, err := g.clients[0].Status(ctx, g.endpoint(i))
		cancel()
		if err != nil {
			return fmt.Errorf("asking etcd node %d how it is: %w", i, err)
		}
		if status.Leader == status.Header.MemberId {
			g.leader = i
		}
	}
	return nil
}

func (g *etcdGroup) client(i int) (func(string) error, error) {
	if g.atLeader {
		i = g.leader
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{g.endpoint(i)}, DialTimeout: 5 * time.Second})
	if err != nil {
		return nil, err
	}
	g.clients = append(g.clients, c)
	return func(key string) error {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, err := c.Put(ctx, key, value)
		return err
	}, nil
}

func (g *etcdGroup) stop() {
	for _, c := range g.clients {
		_ = c.Close()
	}
	g.processes.stop()
}

// redisServer is one node that fsyncs before it answers. Its replicas fsync as
// well, but answers don't wait for them: a write can be lost with the node.
type redisServer struct {
	processes
	replicas int
}

func (s *redisServer) start(dir string) error {
	for i := range 1 + s.replicas {
		own := filepath.Join(dir, fmt.Sprintf("redis%d", i))
		if err := os.Mkdir(own, 0o700); err != nil {
			return err
		}
		args := []string{"--port", fmt.Sprint(basePort + 70 + i), "--bind", "127.0.0.1", "--dir", own,
			"--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0"}
		if i > 0 {
			args = append(args, "--replicaof", "127.0.0.1", fmt.Sprint(basePort+70))
		}
		if err := s.launch(own, "redis-server", args...); err != nil {
			return err
		}
	}
	return eventually(s.inStep)
}

// inStep fails until all replicas have a write.
func (s *redisServer) inStep() error {
	return answers(s.addr(), append(command("SET", "ready", value), command("WAIT", fmt.Sprint(s.replicas), "1000")...),
		"+OK", fmt.Sprintf(":%d", s.replicas))
}

func (s *redisServer) addr() string { return fmt.Sprintf("127.0.0.1:%d", basePort+70) }

func (s *redisServer) client(int) (func(string) error, error) { return respClient(s.addr()) }
