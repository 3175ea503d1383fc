package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// lookupPatience is how long who dials waits for a name that has been resolved before.
const lookupPatience = 100 * time.Millisecond

// Names makes a group whose members go by host names independent of the name server, which
// may well have been on the machine that has just failed. Each name is looked up each time, and
// while no answer comes the last one counts, as in RFC 8767. An address that is out of date does
// no harm: who answers there has to prove who he is.
type Names struct {
	resolver *net.Resolver
	log      *slog.Logger

	mu      sync.Mutex
	found   map[string][]netip.Addr
	lookups map[string]*lookup // the last one of each name
}

// lookup goes on when nobody waits for it any more: a slow answer is better than an old one.
type lookup struct {
	done chan struct{}
	// Guarded by Names.mu:
	ended bool
	err   error
}

// NewNames begins with what Found has given in an earlier process. A nil resolver is the system's.
func NewNames(found map[string][]netip.Addr, resolver *net.Resolver, log *slog.Logger) *Names {
	n := &Names{resolver: resolver, log: log, found: map[string][]netip.Addr{}, lookups: map[string]*lookup{}}
	maps.Copy(n.found, found)
	return n
}

// Found gives what the host names in these addresses last stood for, sorted; nil if there are none.
func (n *Names) Found(addrs ...string) (found map[string][]netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, addr := range addrs {
		name, _ := hostName(addr)
		if ips := n.found[name]; len(ips) > 0 {
			if found == nil {
				found = map[string][]netip.Addr{}
			}
			found[name] = ips
		}
	}
	return found
}

// hostName splits an address; name is empty if it has none.
func hostName(addr string) (name, port string) {
	host, port, _ := net.SplitHostPort(addr)
	if _, err := netip.ParseAddr(host); err == nil {
		return "", port
	}
	return host, port
}

// resolve gives at least one IP address, those of version 4 first. When enough fires, an earlier answer will do.
func (n *Names) resolve(ctx context.Context, name string, enough <-chan time.Time) ([]netip.Addr, error) {
	n.mu.Lock()
	l := n.lookups[name]
	if l == nil || l.ended {
		failed := l != nil && l.err != nil
		l = &lookup{done: make(chan struct{})}
		n.lookups[name] = l
		go n.lookUp(name, l, failed)
	}
	if len(n.found[name]) == 0 {
		enough = nil
	}
	n.mu.Unlock()
	select {
	case <-l.done:
	case <-enough:
	case <-ctx.Done():
		return nil, fmt.Errorf("looking up %s: %w", name, ctx.Err())
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if ips := n.found[name]; len(ips) > 0 {
		return ips, nil
	}
	return nil, l.err
}

// lookUp takes as long as the system's settings allow. failed: so has the lookup before.
func (n *Names) lookUp(name string, l *lookup, failed bool) {
	defer close(l.done)
	ips, err := n.resolver.LookupNetIP(context.Background(), "ip", name)
	for i, ip := range ips {
		ips[i] = ip.Unmap()
	}
	slices.SortFunc(ips, netip.Addr.Compare)
	n.mu.Lock()
	if l.ended, l.err = true, err; err == nil {
		n.found[name] = ips
	}
	last := n.found[name]
	n.mu.Unlock()
	switch {
	case err != nil && !failed:
		n.log.Warn("a member's name is not resolved: its last addresses are used, if it has had any", "name", name, "addresses", last, "err", err)
	case err == nil && failed:
		n.log.Info("a member's name is resolved again", "name", name)
	}
}

// Listen opens this member's own port without accepting yet. It waits for a slow name server:
// the machine may have another address than it had.
func (n *Names) Listen(ctx context.Context, addr string) (net.Listener, error) {
	name, port := hostName(addr)
	if name == "" {
		return Listen(addr)
	}
	ips, err := n.resolve(ctx, name, nil)
	if err != nil {
		return nil, fmt.Errorf("listening on the cluster port: %w", err)
	}
	return Listen(net.JoinHostPort(ips[0].String(), port))
}

// Connect makes a bare TCP connection to a member's port. Of the addresses of a name
// all are tried at once; if none takes it, the error is those of all.
func (n *Names) Connect(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	name, port := hostName(addr)
	if name == "" {
		return d.DialContext(ctx, "tcp", addr)
	}
	ips, err := n.resolve(ctx, name, time.After(lookupPatience))
	if err != nil {
		return nil, err
	}
	ctx, connected := context.WithCancel(ctx)
	defer connected()
	conns, errs := make([]net.Conn, len(ips)), make([]error, len(ips))
	var dialling sync.WaitGroup
	for i, ip := range ips {
		dialling.Go(func() {
			if conns[i], errs[i] = d.DialContext(ctx, "tcp", net.JoinHostPort(ip.String(), port)); errs[i] == nil {
				connected()
			}
		})
	}
	dialling.Wait()
	if conns = slices.DeleteFunc(conns, func(c net.Conn) bool { return c == nil }); len(conns) == 0 {
		return nil, errors.Join(errs...)
	}
	for _, spare := range conns[1:] {
		_ = spare.Close()
	}
	return conns[0], nil
}

// CheckName fails if who listens at an address with a host name could not be reached from other
// machines: Debian and Ubuntu have a machine's own name stand for 127.0.1.1.
func (n *Names) CheckName(ctx context.Context, addr string) error {
	name, port := hostName(addr)
	if name == "" || name == "localhost" {
		return nil
	}
	ips, err := n.resolve(ctx, name, time.After(lookupPatience))
	if err != nil || !ips[0].IsLoopback() {
		return nil // what is not resolved, who listens finds out
	}
	return fmt.Errorf("on this machine %s stands for %s, where no other one reaches it: give --cluster-listen 0.0.0.0:%s, or correct /etc/hosts", name, ips[0], port)
}
