package node

import (
	"crypto/tls"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link"
)

// A new member that the others cannot reach would be in the group for good, and
// never get a vote.
func TestAMemberThatNobodyReachesDoesNotJoin(t *testing.T) {
	addr := func(ip string) net.Addr { return &net.TCPAddr{IP: net.ParseIP(ip), Port: 7400} }
	for _, c := range []struct {
		cluster, from, to string
		refused           bool
	}{
		{"127.0.0.1:7400", "10.0.0.2", "10.0.0.1", true},
		{"localhost:7400", "10.0.0.2", "10.0.0.1", true},
		{"[::1]:7400", "fd00::2", "fd00::1", true},
		{"10.0.0.2:7400", "10.0.0.2", "10.0.0.1", false},
		{"node2:7400", "10.0.0.2", "10.0.0.1", false},
		{"127.0.0.1:7401", "127.0.0.1", "127.0.0.1", false}, // all on this machine
		{"127.0.0.1:7401", "10.0.0.1", "10.0.0.1", false},   // the same, by another of its addresses
	} {
		err := joinRequest{cluster: c.cluster}.checkReachable(addr(c.from), addr(c.to))
		if c.refused {
			wantCode(t, err, fault.Invalid)
		} else if err != nil {
			t.Errorf("%s, joining from %s at %s: %v", c.cluster, c.from, c.to, err)
		}
	}
	byName := joinRequest{cluster: "node2:7400", hidden: errors.New("it stands for 127.0.1.1")}
	wantCode(t, byName.checkReachable(addr("10.0.0.2"), addr("10.0.0.1")), fault.Invalid)
	must(t, byName.checkReachable(addr("127.0.0.1"), addr("127.0.0.1")))
}

// A member that was given another address is asked before the group has heard of
// it: who joins would look for it where it was, for ever.
func TestWhoJoinsHearsWhereTheMemberIsThatHeAsked(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	asked := g.members[0]
	asked.book.Announce(asked.NodeID(), "127.0.0.9:7400") // where it was
	dir := filepath.Join(t.TempDir(), "new")
	_, err := Join(t.Context(), g.options(dir), asked.Cluster(), g.token)
	must(t, err)
	id, err := folder.Inspect(dir)
	must(t, err)
	if got := id.Peers[asked.NodeID()]; got != asked.Cluster() {
		t.Errorf("it was told %s, want %s", got, asked.Cluster())
	}
}

func TestANewMemberThatReachesNobodySaysSo(t *testing.T) {
	t.Parallel()
	var log safeBuilder
	g := form(t, 1, nil)
	dir := filepath.Join(t.TempDir(), "new")
	g.tune = func(o *Options) { o.Log = log.logger() }
	_, err := Join(t.Context(), g.options(dir), g.members[0].Cluster(), g.token)
	must(t, err)
	g.kill(0)
	g.start(dir)
	g.wait("the warning", func() bool { return strings.Contains(log.String(), "no member that leads answers this new one") })
}

// Two members join a group of one. The one that is started first leads by the time the
// other one is, which has heard of the group's first member only.
func TestANewMemberFindsALeaderWhoCameAfterItHadJoined(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	dir := filepath.Join(t.TempDir(), "late")
	_, err := Join(t.Context(), g.newcomer(dir), g.members[0].Cluster(), g.token)
	must(t, err)
	second := g.join()
	g.waitVoters(2)
	must(t, g.members[0].TransferLeader(t.Context(), second.NodeID()))
	g.wait("the second member to lead", second.IsLeader)
	g.members = append(g.members, g.start(dir))
	g.waitVoters(3)
}

func TestStrangersWhoSayNothingKeepNobodyFromJoining(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	for range 10 * joinsAtOnce {
		conn, err := tls.Dial("tcp", g.members[0].Cluster(), &tls.Config{NextProtos: []string{link.ProtoJoin}, InsecureSkipVerify: true})
		must(t, err)
		defer conn.Close()
	}
	_, err := Join(t.Context(), g.options(filepath.Join(t.TempDir(), "new")), g.members[0].Cluster(), g.token)
	must(t, err)
}
