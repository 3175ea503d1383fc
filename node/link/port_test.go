package link

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// TestAHealthCheckIsNoNews: whoever connects to the cluster port and goes away
// is not worth a warning; whoever speaks something else is.
func TestAHealthCheckIsNoNews(t *testing.T) {
	for said, warned := range map[string]bool{"": false, "GET / HTTP/1.1\r\n\r\n": true} {
		ln, err := Listen("127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer // read only after the port is done with the connection
		p := NewPort(ln, &tls.Config{}, nil, slog.New(slog.NewTextHandler(&log, nil)))
		ours, theirs := net.Pipe()
		if !p.add(theirs) {
			t.Fatal("the port is closed")
		}
		go func() {
			_, _ = ours.Write([]byte(said))
			_ = ours.Close()
		}()
		p.handle(theirs)
		if err := ln.Close(); err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(log.String(), "level=WARN"); got != warned {
			t.Errorf("after %q the log has: %s", said, &log)
		}
	}
}

// Strangers who connect and say nothing go when others come: they do not keep
// members out, nor take all descriptors.
func TestSilentStrangersMakeRoom(t *testing.T) {
	ln, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := NewPort(ln, &tls.Config{}, nil, slog.New(slog.DiscardHandler))
	p.Start()
	defer p.Close()
	var strangers []net.Conn
	for range 3 * mostComing {
		conn, err := net.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		strangers = append(strangers, conn)
	}
	for i, conn := range strangers[:2*mostComing] {
		if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("stranger %d is still there: %v", i, err)
		}
	}
	for i, conn := range strangers[2*mostComing:] {
		_ = conn.SetReadDeadline(time.Now().Add(time.Millisecond))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("one of the last, %d, is gone: %v", i, err)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.coming) != mostComing {
		t.Errorf("%d are coming", len(p.coming))
	}
}

// Who is refused tries again, every second perhaps.
func TestAHostThatIsRefusedIsNamedOnce(t *testing.T) {
	ln, err := Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	var log bytes.Buffer
	p := NewPort(ln, &tls.Config{}, nil, slog.New(slog.NewTextHandler(&log, nil)))
	refuse := func() {
		ours, theirs := net.Pipe()
		p.add(theirs)
		go func() {
			_, _ = ours.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
			_ = ours.Close()
		}()
		p.handle(theirs)
	}
	refuse()
	refuse()
	if n := strings.Count(log.String(), "level=WARN"); n != 1 {
		t.Errorf("it is named %d times", n)
	}
	p.since = p.since.Add(-2 * toldFor)
	refuse()
	if n := strings.Count(log.String(), "level=WARN"); n != 2 {
		t.Errorf("later it is named no more: %d", n)
	}
	for i := range 2 * toldHosts {
		p.isNews(&net.TCPAddr{IP: net.IPv4(10, 0, 0, byte(i)), Port: 1})
	}
	if len(p.told) != toldHosts {
		t.Errorf("%d hosts are remembered", len(p.told))
	}
}

func TestAHandshakeThatDoesNotEndIsToldFromAMachineThatDoesNotAnswer(t *testing.T) {
	t.Parallel()
	ln, err := Listen("127.0.0.1:0")
	must(t, err)
	defer ln.Close()
	silent, err := net.Dial("tcp", ln.Addr().String()) // nobody accepts
	must(t, err)
	defer silent.Close()
	over, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	err = tls.Client(silent, &tls.Config{ServerName: "any"}).HandshakeContext(over)
	if hinted := WithHandshakeHint(err); !strings.Contains(hinted.Error(), "MTU") {
		t.Errorf("of a handshake: %v", hinted)
	}
	_, err = new(tls.Dialer).DialContext(over, "tcp", ln.Addr().String())
	if hinted := WithHandshakeHint(err); err == nil || hinted != err {
		t.Errorf("of a connection: %v", hinted)
	}
}
