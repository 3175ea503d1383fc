// Package linktest has a name server for tests of members that go by host names.
package linktest

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// Mood is how a NameServer answers.
type Mood int

// A name server answers, or fails in one of three ways.
const (
	Well      Mood = iota
	Silent         // its machine is gone; it answers what it was asked meanwhile when it is well again
	Failing        // SERVFAIL
	Forgetful      // NXDOMAIN: its zone is lost
)

// NameServer speaks DNS over UDP, and has the same addresses for every name.
type NameServer struct {
	conn net.PacketConn

	mu      sync.Mutex
	changed *sync.Cond
	mood    Mood
	ips     []netip.Addr
}

// NewNameServer runs one until the test ends. It is Well, and says 127.0.0.1.
func NewNameServer(t testing.TB) *NameServer {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &NameServer{conn: conn}
	s.changed = sync.NewCond(&s.mu)
	s.Say("127.0.0.1")
	t.Cleanup(func() {
		s.Be(Failing)
		_ = conn.Close()
	})
	go s.serve()
	return s
}

// Resolver asks this server, whichever the system has.
func (s *NameServer) Resolver() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("udp", s.conn.LocalAddr().String())
	}}
}

// Be sets how it answers from now on.
func (s *NameServer) Be(m Mood) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mood = m
	s.changed.Broadcast()
}

// Say sets the addresses, which are of version 4.
func (s *NameServer) Say(ips ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ips = nil
	for _, ip := range ips {
		s.ips = append(s.ips, netip.MustParseAddr(ip))
	}
}

func (s *NameServer) serve() {
	for {
		packet := make([]byte, 1500)
		size, from, err := s.conn.ReadFrom(packet)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(packet[:size]) != nil || len(m.Questions) != 1 {
			continue
		}
		s.answer(&m)
		if packet, err = m.Pack(); err == nil {
			_, _ = s.conn.WriteTo(packet, from) // who has asked may have gone
		}
	}
}

// answer makes a question its answer.
func (s *NameServer) answer(m *dnsmessage.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.mood == Silent {
		s.changed.Wait()
	}
	m.Response, m.RecursionAvailable = true, true
	switch q := m.Questions[0]; {
	case s.mood == Failing:
		m.RCode = dnsmessage.RCodeServerFailure
	case s.mood == Forgetful:
		m.RCode = dnsmessage.RCodeNameError
	case q.Type == dnsmessage.TypeA:
		for _, ip := range s.ips {
			m.Answers = append(m.Answers, dnsmessage.Resource{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: ip.As4()},
			})
		}
	}
}
