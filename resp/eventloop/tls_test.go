//go:build linux

package eventloop

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http/httptest"
	"runtime"
	"testing"
)

// serverConfig has the certificate that the standard library has for tests.
func serverConfig() *tls.Config {
	site := httptest.NewTLSServer(nil)
	defer site.Close()
	return &tls.Config{Certificates: site.TLS.Certificates}
}

// shakeHands has both ends of a connection speak TLS.
func shakeHands(t *testing.T, c *Conn, config *tls.Config, client net.Conn) (Socket, *tls.Conn) {
	t.Helper()
	s := c.Secure(func(below net.Conn) Session { return tls.Server(below, config) })
	other := tls.Client(client, &tls.Config{InsecureSkipVerify: true})
	done := make(chan error)
	go func() { done <- other.Handshake() }()
	if err := errors.Join(s.Handshake(), <-done); err != nil {
		t.Error(err)
	}
	return s, other
}

// tapped is a client's connection of which a test sends itself what is written after hold.
type tapped struct {
	net.Conn
	held *bytes.Buffer
}

func (c *tapped) hold() *bytes.Buffer {
	c.held = new(bytes.Buffer)
	return c.held
}

func (c *tapped) Write(b []byte) (int, error) {
	if c.held != nil {
		return c.held.Write(b)
	}
	return c.Conn.Write(b)
}

// readAll reads as the owner in a loop does, until the socket rests.
func readAll(t *testing.T, s Socket, room int) (all []byte) {
	t.Helper()
	for b := make([]byte, room); !s.Rest(); {
		n, err := s.TryRead(b)
		if err != nil && err != ErrAgain {
			t.Fatal(err)
		}
		all = append(all, b[:n]...)
	}
	return all
}

// A record that comes byte by byte holds nobody up, and one that is longer than the reader's
// buffer is read to its end although the system tells of nothing more.
func TestRecordsComeInAnyPieces(t *testing.T) {
	t.Parallel()
	c, raw := connect(t, newGroup(t))
	tap := &tapped{Conn: raw}
	s, client := shakeHands(t, c, serverConfig(), tap)
	woken := make(chan bool)
	s.Serve(func(int) { woken <- true })
	readAll(t, s, 3)
	records := tap.hold()
	const message = "more than three bytes"
	if _, err := client.Write([]byte(message)); err != nil {
		t.Fatal(err)
	}
	var got []byte
	for records.Len() > 0 {
		if len(got) > 0 {
			t.Fatalf("read %q before the end of its record", got)
		}
		if _, err := raw.Write(records.Next(1)); err != nil {
			t.Fatal(err)
		}
		<-woken
		got = readAll(t, s, 3)
	}
	if string(got) != message {
		t.Errorf("read %q", got)
	}
}

// What a full socket has not taken is in records already. It goes once and in its place, in
// whichever way it is written next.
func TestWritesGoOnInTheMiddleOfARecord(t *testing.T) {
	t.Parallel()
	c, raw := connect(t, newGroup(t))
	s, client := shakeHands(t, c, serverConfig(), raw)
	message := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(message)
	rest := message
	for n := 1; n > 0; rest = rest[n:] {
		n = s.TryWrite(rest)
	}
	if len(rest) == 0 || s.Memory() < mostSealed {
		t.Fatalf("a client who does not read has left %d bytes, and %d are counted", len(rest), s.Memory())
	}
	read := make(chan []byte)
	go func() {
		all, err := io.ReadAll(client)
		if err != nil {
			t.Error(err)
		}
		read <- all
	}()
	for len(rest) > len(message)/4 {
		posts := make([]Post, worthARing)
		for i := range posts {
			posts[i].Socket = c
		}
		posts[0] = Post{Socket: s, Data: rest}
		Write(posts)
		rest = rest[posts[0].Sent:]
		rest = rest[s.TryWrite(rest):]
		runtime.Gosched()
	}
	if _, err := s.Write(rest); err != nil {
		t.Error(err)
	}
	s.Close()
	if all := <-read; !bytes.Equal(all, message) {
		t.Errorf("%d bytes of %d were read, or others", len(all), len(message))
	}
}

func TestARecordThatWasChangedEndsTheConnection(t *testing.T) {
	t.Parallel()
	c, raw := connect(t, newGroup(t))
	tap := &tapped{Conn: raw}
	s, client := shakeHands(t, c, serverConfig(), tap)
	records := tap.hold()
	_, _ = client.Write([]byte("first"))
	_, _ = client.Write([]byte("second"))
	records.Bytes()[records.Len()-1] ^= 1
	if _, err := records.WriteTo(raw); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(s); string(got) != "first" || err == nil {
		t.Errorf("read %q, and then %v", got, err)
	}
	s.Close()
	if _, err := client.Read(make([]byte, 1)); err == nil || err.Error() != "remote error: tls: bad record MAC" {
		t.Errorf("the client is told %v", err)
	}
}
