package link

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/parlorchat/parlor/node/link/linktest"
)

// byName gives the address of a port that takes connections, with a host name; and names that last
// had it at an IP address, if any.
func byName(t *testing.T, dns *linktest.NameServer, last ...string) (*Names, string, net.Listener) {
	t.Helper()
	ln, err := Listen("127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { ln.Close() })
	found := map[string][]netip.Addr{}
	for _, ip := range last {
		found["one.test"] = append(found["one.test"], netip.MustParseAddr(ip))
	}
	return NewNames(found, dns.Resolver(), slog.New(slog.DiscardHandler)), strings.Replace(ln.Addr().String(), "127.0.0.1", "one.test", 1), ln
}

func connect(t *testing.T, n *Names, addr string) error {
	ctx, cancel := context.WithTimeout(t.Context(), dialTimeout) // not every system refuses at an address that it does not have
	defer cancel()
	conn, err := n.Connect(ctx, addr)
	if err == nil {
		conn.Close()
	}
	return err
}

func TestAMemberIsFoundWithoutTheNameServer(t *testing.T) {
	t.Parallel()
	for _, mood := range []linktest.Mood{linktest.Silent, linktest.Failing, linktest.Forgetful} {
		dns := linktest.NewNameServer(t)
		dns.Say("127.0.0.1", "127.0.0.0") // nobody is at the lower one
		names, addr, ln := byName(t, dns)
		must(t, connect(t, names, addr))
		dns.Be(mood)
		must(t, connect(t, names, addr))

		// That its process has ended is what has another one elected at once.
		must(t, ln.Close())
		if err := connect(t, names, addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("in mood %d: %v, want a refusal", mood, err)
		}
	}
}

func TestANameThatWasNeverResolvedLeadsNowhere(t *testing.T) {
	t.Parallel()
	dns := linktest.NewNameServer(t)
	dns.Be(linktest.Forgetful)
	names, addr, _ := byName(t, dns)
	if err := connect(t, names, addr); !errors.As(err, new(*net.DNSError)) {
		t.Errorf("got %v, want what the name server said", err)
	}
	if found := names.Found(addr); found != nil {
		t.Errorf("found %v", found)
	}
}

// The answer comes when who has asked has long gone to the old address.
func TestASlowNameServerTellsWhereAMemberHasMoved(t *testing.T) {
	t.Parallel()
	dns := linktest.NewNameServer(t)
	dns.Be(linktest.Silent)
	names, addr, _ := byName(t, dns, "::1")
	if connect(t, names, addr) == nil {
		t.Fatal("it is at its old address")
	}
	dns.Be(linktest.Well)
	for limit := time.Now().Add(time.Minute); !names.Found(addr)["one.test"][0].Is4(); time.Sleep(time.Millisecond) {
		if time.Now().After(limit) {
			t.Fatal("the answer was not taken")
		}
	}
	dns.Be(linktest.Failing)
	must(t, connect(t, names, addr))
}

func TestANameThatOnlyItsOwnMachineReaches(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		addr, standsFor string
		refused         bool
	}{
		{"one.test:7400", "127.0.1.1", true},
		{"one.test:7400", "10.0.0.1", false},
		{"localhost:7400", "127.0.0.1", false}, // who says so knows it
		{"127.0.0.1:7400", "127.0.0.1", false},
		{":7400", "127.0.0.1", false},
	} {
		dns := linktest.NewNameServer(t)
		dns.Say(c.standsFor)
		err := NewNames(nil, dns.Resolver(), slog.New(slog.DiscardHandler)).CheckName(t.Context(), c.addr)
		if (err != nil) != c.refused {
			t.Errorf("%s for %s: %v", c.addr, c.standsFor, err)
		}
	}
}
