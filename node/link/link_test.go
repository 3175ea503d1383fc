package link

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/pki"
)

const group = "8f0c2a52-7d5b-4a3b-9d1e-0f6a5c1b2d3e"

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// guards gives the members of a group, each with a certificate of its authority.
func guards(t testing.TB, ids ...string) []*Guard {
	t.Helper()
	clocks := func() []time.Time { return []time.Time{time.Now()} }
	valid := pki.ValidFor(time.Hour, clocks())
	ca, err := pki.NewAuthority(group, valid)
	must(t, err)
	var all []*Guard
	for _, id := range ids {
		key, request, err := pki.NewKey()
		must(t, err)
		der, err := ca.Sign(request, group, id, valid)
		must(t, err)
		pair, err := pki.KeyPair(der, key)
		must(t, err)
		all = append(all, &Guard{
			ClusterID: group, Ring: pki.NewKeyring(pki.NewCredentials(1, []*x509.Certificate{ca.Cert}, pair)),
			Removed: func(string) bool { return false }, Clocks: clocks, Longest: time.Hour,
			Names: NewNames(nil, nil, slog.New(slog.DiscardHandler)),
		})
	}
	return all
}

// serve opens a member's port, where whoever connects is told that he was let in.
func serve(t testing.TB, g *Guard) (addr string) {
	t.Helper()
	ln, err := Listen("127.0.0.1:0")
	must(t, err)
	p := NewPort(ln, g.Server(), g.Still, slog.New(slog.DiscardHandler))
	for _, proto := range []string{ProtoRaft, ProtoWrites, ProtoCalls, ProtoSeed} {
		p.Serve[proto] = func(conn *tls.Conn) { _, _ = io.WriteString(conn, PeerID(conn.ConnectionState())) }
	}
	p.Start()
	t.Cleanup(p.Close)
	return ln.Addr().String()
}

// A member that was removed is let in only to be told so.
func TestWhoWasRemovedMayCallAndNothingElse(t *testing.T) {
	members := guards(t, "one", "two")
	var removed []string
	members[0].Removed = func(id string) bool { return slices.Contains(removed, id) }
	addr := serve(t, members[0])
	greeting := func(proto string) string {
		conn, _, err := Dial(t.Context(), members[1], proto, "one", addr)
		must(t, err)
		defer conn.Close()
		said, _ := io.ReadAll(conn) // a refusal comes after the client's side of the handshake
		return string(said)
	}
	for _, proto := range []string{ProtoRaft, ProtoWrites, ProtoCalls, ProtoSeed} {
		if got := greeting(proto); got != "two" {
			t.Errorf("as a member it is taken for %q over %s", got, proto)
		}
	}
	removed = []string{"two"}
	for proto, want := range map[string]string{ProtoRaft: "", ProtoWrites: "", ProtoCalls: "two", ProtoSeed: ""} {
		if got := greeting(proto); got != want {
			t.Errorf("after its removal it is taken for %q over %s", got, proto)
		}
	}
}
