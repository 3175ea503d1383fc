package resp

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/parlorchat/parlor/storage/command"
)

// monitorBytes is how many bytes of a command's arguments are shown. Each may take four in the line: the longest
// command would need a gigabyte on its way there, and end the monitor.
const monitorBytes = 1 << 20

// monitors are the connections of this node that see all commands of it.
type monitors struct {
	count atomic.Int32 // so that nobody pays while there are none
	mu    sync.Mutex
	all   map[*session]struct{}
}

func monitorCommands() []local {
	return []local{{
		spec: command.Spec{Name: "MONITOR", Arity: 1, Flags: command.Admin, Group: "server", Since: "1.0.0",
			Categories: []string{"admin", "slow", "dangerous"}, Summary: "Shows all commands that this node is sent, until RESET or QUIT."},
		run: (*session).monitor, noMulti: true,
	}}
}

// monitor answers before the first command is shown, and whatever comes after
// the answer is.
func (s *session) monitor([][]byte) (command.Reply, error) {
	s.pushReplies()
	s.emit(command.OK)
	m := &s.server.monitors
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.all == nil {
		m.all = map[*session]struct{}{}
	}
	m.all[s] = struct{}{}
	m.count.Store(int32(len(m.all)))
	s.guard.patient = true
	s.monitoring.Store(true)
	answer := s.out // there is room: what was answered before has been sent
	s.out = nil
	return noReply, s.guard.out.push(answer, s.server.live.hardLimit(classPubsub))
}

// leave is called for every connection that ends.
func (m *monitors) leave(s *session) {
	if m.count.Load() == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.all, s)
	s.monitoring.Store(false)
	m.count.Store(int32(len(m.all)))
}

// show tells the monitors of a command. Those for operators are not shown, and
// what may be a password is hidden. A monitor that does not read is dropped.
func (m *monitors) show(s *session, e *entry, args [][]byte) {
	if m.count.Load() == 0 || e.spec.Is(command.Admin) {
		return
	}
	now := time.Now()
	line := fmt.Appendf(getBuffer(), "+%d.%06d [%d %s]", now.Unix(), now.Nanosecond()/1000, s.dbIndex(), s.addr)
	for _, a := range shownArgs(e, args, shownLimits{args: len(args), each: monitorBytes, all: monitorBytes}) {
		line = appendQuoted(append(line, ' '), a)
	}
	line = append(line, "\r\n"...)
	defer putBuffer(line)
	shown := messageOf(line)
	var t hearers
	defer t.flush()
	m.mu.Lock()
	defer m.mu.Unlock()
	for c := range m.all {
		if c == s && e.spec.Name == "RESET" {
			continue // it is no monitor any more
		}
		_ = t.give(c.guard.out, shown, s.server.live.hardLimit(classPubsub))
	}
}

// appendQuoted writes an argument as redis-cli takes it.
func appendQuoted(b, arg []byte) []byte {
	const (
		escaped, as = "\"\\\n\r\t\a\b", `"\nrtab`
		hex         = "0123456789abcdef"
	)
	b = append(b, '"')
	for _, c := range arg {
		if c >= ' ' && c <= '~' && c != '"' && c != '\\' {
			b = append(b, c)
		} else if i := strings.IndexByte(escaped, c); i >= 0 {
			b = append(b, '\\', as[i])
		} else {
			b = append(b, '\\', 'x', hex[c>>4], hex[c&15])
		}
	}
	return append(b, '"')
}
