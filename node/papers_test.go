package node

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
)

func TestAMemberWhoseCertificateIsLostMakesAnother(t *testing.T) {
	t.Parallel()
	g := form(t, 3, nil)
	f := g.follower()
	dir := g.members[f].opt.Dir
	pki := filepath.Join(dir, folder.Certificates)
	for _, mishap := range []func() error{
		func() error { return os.RemoveAll(pki) },
		func() error { return os.Truncate(filepath.Join(pki, "node.pem"), 100) },
		func() error { return os.Truncate(filepath.Join(pki, "ca.crt"), 0) },
	} {
		waitReady(t, g.members[f])
		must(t, g.members[f].Close(t.Context()))
		must(t, mishap())
		g.restart(f, dir)
		g.do(g.members[f], "INCR", "n")
	}
	g.converge()
}

// It has joined and never run: its folder has no key of the authority.
func TestANewMemberWhoseCertificateIsLostAsksForAnother(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	o := g.newcomer(filepath.Join(t.TempDir(), "new"))
	_, err := Join(t.Context(), o, g.members[0].Cluster(), g.token)
	must(t, err)
	must(t, os.RemoveAll(filepath.Join(o.Dir, folder.Certificates)))
	_, err = Open(o)
	wantCode(t, err, fault.Damaged)
	_, err = RenewBy(t.Context(), o.Dir, g.members[0].Cluster(), g.token)
	must(t, err)
	g.members = append(g.members, g.start(o.Dir))
	waitReady(t, g.members[1])
}

func TestTheOnlyMemberRecoversWithoutItsIdentity(t *testing.T) {
	t.Parallel()
	g := form(t, 1, renewing)
	o, id := g.members[0].opt, g.members[0].NodeID()
	file := filepath.Join(o.Dir, folder.IdentityFile)
	for i, mishap := range []func() error{
		func() error { return os.Remove(file) },
		func() error { return os.Truncate(file, 20) },
		func() error { return folder.Identity{State: "membes", NodeID: id}.Write(o.Dir) },
	} {
		g.do(g.members[0], "INCR", "n")
		g.kill(0)
		must(t, mishap())
		_, err := Open(g.options(o.Dir))
		wantCode(t, err, fault.Damaged)
		r, err := g.recoverAlone(o.Dir)
		must(t, err)
		must(t, os.RemoveAll(r.Saved))
		g.restart(0, o.Dir)
		m := g.members[0]
		waitReady(t, m)
		if got := get(t, m, "n"); got != strconv.Itoa(i+1) || m.NodeID() != id {
			t.Errorf("member %s has %q", m.NodeID(), got)
		}
	}

	g.kill(0)
	must(t, os.Remove(file))
	must(t, os.RemoveAll(filepath.Join(o.Dir, folder.Certificates)))
	_, err := g.recoverAlone(o.Dir)
	wantCode(t, err, fault.Damaged)
}
