package node

import (
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link/linktest"
)

// The members go by host names, and the name server was on the leader's machine.
func TestAGroupOutlivesItsNameServer(t *testing.T) {
	t.Parallel()
	dns := linktest.NewNameServer(t)
	g := form(t, 3, func(o *Options) { o.resolver, o.Timing.Compare = dns.Resolver(), 20*time.Millisecond })
	for i, m := range g.members {
		must(t, m.Close(t.Context()))
		addr := strings.Replace(m.Cluster(), "127.0.0.1", m.opt.Name+".test", 1)
		m.id.Cluster = addr // rather than by moving it, for which the system's name server is asked
		must(t, m.id.Write(m.opt.Dir))
		g.restart(i, m.opt.Dir)
		waitReady(t, g.members[i])
	}
	for _, m := range g.members {
		g.wait("each folder to know all three names", func() bool {
			id, err := folder.Inspect(m.opt.Dir)
			return err == nil && len(id.Found) == 3
		})
	}

	dns.Be(linktest.Silent)
	l := g.leader()
	dirs := []string{g.members[0].opt.Dir, g.members[1].opt.Dir, g.members[2].opt.Dir}
	g.kill(l)
	g.do(g.members[g.leader()], "SET", "x", "1")

	// Then the power fails, and the name server comes back empty.
	dns.Be(linktest.Forgetful)
	for i, m := range g.members {
		if m != nil {
			g.kill(i)
		}
	}
	for i, dir := range dirs {
		g.restart(i, dir)
	}
	g.do(g.members[g.leader()], "SET", "x", "2")
	g.converge()
}
