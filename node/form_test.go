package node

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/fault"
	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/link"
)

func TestAGroupIsFormedOnce(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	dir := g.members[0].opt.Dir
	must(t, g.members[0].Close(t.Context()))
	g.members[0] = nil

	_, err := Init(t.Context(), g.options(dir))
	wantCode(t, err, fault.Formed)
	_, err = Join(t.Context(), g.options(dir), "127.0.0.1:1", g.token)
	wantCode(t, err, fault.Formed)

	g.restart(0, dir)
	waitReady(t, g.members[0])
}

func TestTwoProcessesCannotShareAFolder(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	_, err := Open(g.options(g.members[0].opt.Dir))
	wantCode(t, err, fault.Locked)
	_, err = Init(t.Context(), g.options(g.members[0].opt.Dir))
	wantCode(t, err, fault.Locked)
	g.do(g.members[0], "SET", "still", "fine")
}

func TestAnEmptyFolderBelongsToNobody(t *testing.T) {
	t.Parallel()
	g := &group{t: t}
	dir := t.TempDir()
	_, err := Open(g.options(dir))
	wantCode(t, err, fault.NotFormed)
	_, err = folder.Inspect(filepath.Join(dir, "missing"))
	wantCode(t, err, fault.NotFormed)
}

func TestDataWithoutAnIdentityIsNotOverwritten(t *testing.T) {
	t.Parallel()
	g := &group{t: t}
	for _, lost := range []string{folder.Log, folder.Table} {
		dir := t.TempDir()
		_, err := Init(t.Context(), g.options(dir))
		must(t, errors.Join(err, os.Remove(filepath.Join(dir, folder.IdentityFile)), os.RemoveAll(filepath.Join(dir, lost))))
		_, err = Init(t.Context(), g.options(dir))
		wantCode(t, err, fault.Damaged)
	}
}

// serve forms a group in a folder that is nobody's, and clears it first. And a member whose start is
// not the one that another has noted is sent away for good.
func TestNoBitOfAnIdentityCostsAnybodysData(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	id := folder.Identity{
		State: folder.StateMember, ClusterID: "g", NodeID: "0b9d1a52-8a5d-4a4e-9f4b-111111111111", Cluster: "a:1",
		Starts: map[string]uint64{"other": 1798636371144002573, "third": 1798636370958692917}, StartsAt: 14,
	}
	must(t, id.Write(dir))
	_, err := folder.Inspect(dir)
	must(t, err)
	file := filepath.Join(dir, folder.IdentityFile)
	good, err := os.ReadFile(file)
	must(t, err)
	for bit := range 8 * len(good) {
		bad := slices.Clone(good)
		bad[bit/8] ^= 1 << (bit % 8)
		must(t, errors.Join(os.Remove(file), os.WriteFile(file, bad, 0o600)))
		if folder.CheckVacant(dir) == nil {
			t.Fatalf("a folder is cleared with %s", bad)
		}
		if read, err := folder.Inspect(dir); err == nil && (!maps.Equal(read.Starts, id.Starts) || read.StartsAt != id.StartsAt) {
			t.Fatalf("others are judged by %s", bad)
		}
	}
}

func TestAnInterruptedInitStartsOver(t *testing.T) {
	t.Parallel()
	g := &group{t: t}
	dir := t.TempDir()
	// What a crash in the middle leaves: an identity that is still forming,
	// and something in every folder.
	must(t, folder.Identity{Format: 1, State: folder.StateForming, ClusterID: "old", NodeID: "0b9d1a52-8a5d-4a4e-9f4b-111111111111"}.Write(dir))
	for _, name := range []string{folder.Log, folder.Table, folder.Certificates} {
		must(t, os.Mkdir(filepath.Join(dir, name), 0o700))
		must(t, os.WriteFile(filepath.Join(dir, name, "half"), []byte("x"), 0o600))
	}
	_, err := Open(g.options(dir))
	wantCode(t, err, fault.NotFormed)
	_, err = Init(t.Context(), g.options(dir))
	must(t, err)
	g.members = []*Node{g.start(dir)}
	defer g.kill(0)
	waitReady(t, g.members[0])
}

func TestAMemberNeedsAnAddressThatOthersCanReach(t *testing.T) {
	t.Parallel()
	g := &group{t: t}
	for _, addr := range []string{"", "0.0.0.0:7400", ":7400", "nohost"} {
		o := g.options(filepath.Join(t.TempDir(), "m"))
		o.Cluster = addr
		_, err := Init(t.Context(), o)
		wantCode(t, err, fault.Invalid)
	}
}

func TestOnlyAGoodTokenLetsAMemberIn(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	other := form(t, 1, nil)
	m := g.members[0]
	good, err := parseToken(g.token)
	must(t, err)

	wrongSecret := good
	wrongSecret.secret = randomText(32)
	unknown := good
	unknown.id = randomText(6)

	revoked, err := m.CreateToken(t.Context(), 0, 0)
	must(t, err)
	rt, err := parseToken(revoked)
	must(t, err)
	must(t, m.RevokeToken(t.Context(), rt.id))
	wantCode(t, m.RevokeToken(t.Context(), rt.id), fault.BadToken)

	expired := newToken(good.fingerprint)
	must(t, m.write(t.Context(), m.tokenCommands(expired, time.Millisecond)...))
	g.wait("the token to expire", func() bool { _, err := m.checkToken(expired.id, expired.secret); return err != nil })

	for _, c := range []struct {
		what, token, code string
	}{
		{"nonsense", "K10nonsense", fault.BadToken},
		{"an empty token", "", fault.BadToken},
		{"a wrong secret", wrongSecret.String(), fault.BadToken},
		{"an unknown token", unknown.String(), fault.BadToken},
		{"a revoked token", revoked, fault.BadToken},
		{"an expired token", expired.String(), fault.TokenExpired},
		{"another group's token", other.token, fault.WrongCA},
	} {
		t.Run(c.what, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "m")
			_, err := Join(t.Context(), g.options(dir), m.Cluster(), c.token)
			wantCode(t, err, c.code)
			if _, err := folder.Inspect(dir); !folder.AwaitsState(dir) {
				t.Errorf("the folder does not tell that it is to join: %v", err)
			}
		})
	}
	if v, _ := m.voters(); v != 1 || len(m.servers()) != 1 {
		t.Fatalf("a failed join changed the group: %v", m.servers())
	}
	_, err = Join(t.Context(), g.options(t.TempDir()), "127.0.0.1:1", g.token)
	wantCode(t, err, fault.Unreachable)
}

// A token for two lets in two, however many come at once, and nobody after
// them; who was refused for another reason has used nothing up.
func TestATokenIsUsedUp(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	m := g.members[0]
	text, err := m.CreateToken(t.Context(), 0, 2)
	must(t, err)
	made, err := parseToken(text)
	must(t, err)
	wrong := made
	wrong.secret = randomText(32)
	_, err = Join(t.Context(), g.options(t.TempDir()), m.Cluster(), wrong.String())
	wantCode(t, err, fault.BadToken)
	outcomes := make(chan error)
	for range 5 {
		dir := t.TempDir()
		go func() {
			_, err := Join(t.Context(), g.options(dir), m.Cluster(), text)
			outcomes <- err
		}()
	}
	in := 0
	for range 5 {
		if err := <-outcomes; err == nil {
			in++
		} else {
			wantCode(t, err, fault.TokenUsed)
		}
	}
	if in != 2 {
		t.Errorf("a token for two has let in %d", in)
	}
	_, err = m.CreateToken(t.Context(), 0, -1)
	wantCode(t, err, fault.Invalid)
}

func TestTokensAreListedWithoutTheirSecret(t *testing.T) {
	t.Parallel()
	g := form(t, 1, nil)
	m := g.members[0]
	text, err := m.CreateToken(t.Context(), time.Minute, 0)
	must(t, err)
	made, err := parseToken(text)
	must(t, err)
	list, err := m.Tokens(t.Context())
	must(t, err)
	if len(list) != 2 { // the one of init, too
		t.Fatalf("got %d tokens, want 2", len(list))
	}
	for _, l := range list {
		if l.ID == made.id && l.ExpiresAt-l.CreatedAt != time.Minute.Milliseconds() {
			t.Errorf("the token lives for %d ms", l.ExpiresAt-l.CreatedAt)
		}
	}
	_, err = m.CreateToken(t.Context(), 90*24*time.Hour, 0)
	wantCode(t, err, fault.Invalid)
}

func TestAFolderOfAnotherGroupIsRefused(t *testing.T) {
	t.Parallel()
	a, b := form(t, 1, nil), form(t, 1, nil)
	dirA, dirB := a.members[0].opt.Dir, b.members[0].opt.Dir
	must(t, a.members[0].Close(t.Context()))
	must(t, b.members[0].Close(t.Context()))
	a.members[0], b.members[0] = nil, nil

	must(t, os.RemoveAll(filepath.Join(dirA, folder.Log)))
	must(t, os.Rename(filepath.Join(dirB, folder.Log), filepath.Join(dirA, folder.Log)))
	_, err := Open(a.options(dirA))
	wantCode(t, err, fault.WrongCluster)

	must(t, os.RemoveAll(filepath.Join(dirA, folder.Certificates)))
	must(t, os.Rename(filepath.Join(dirB, folder.Certificates), filepath.Join(dirA, folder.Certificates)))
	_, err = Open(a.options(dirA))
	wantCode(t, err, fault.WrongCluster)
}

func TestMembersOfDifferentGroupsDoNotTalk(t *testing.T) {
	t.Parallel()
	a, b := form(t, 1, nil), form(t, 1, nil)
	for _, proto := range []string{link.ProtoRaft, link.ProtoWrites, link.ProtoCalls} {
		conn, _, err := link.Dial(t.Context(), a.members[0].guard, proto, "", b.members[0].Cluster())
		if err == nil {
			conn.Close()
		}
		wantCode(t, err, fault.WrongCluster)
	}
	// … and a member insists on whom it wants to talk to.
	g := form(t, 1, nil)
	_, _, err := link.Dial(t.Context(), g.members[0].guard, link.ProtoCalls, "another", g.members[0].Cluster())
	wantCode(t, err, fault.Unreachable)
}
