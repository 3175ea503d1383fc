package crowd

import (
	"crypto"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// port is a server whose key tells a test when it signs.
type port struct {
	t     *testing.T
	turns *Handshakes
	tls   *TLS
	ln    net.Listener
}

type watchedKey struct {
	crypto.Signer
	signs func()
}

func (k watchedKey) Sign(random io.Reader, digest []byte, opts crypto.SignerOpts) ([]byte, error) {
	k.signs()
	return k.Signer.Sign(random, digest, opts)
}

func newPort(t *testing.T, processors int, signs func(), curves ...tls.CurveID) *port {
	t.Parallel()
	site := httptest.NewTLSServer(nil) // for its certificate
	site.Close()
	certificate := site.TLS.Certificates[0]
	certificate.PrivateKey = watchedKey{certificate.PrivateKey.(crypto.Signer), signs}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &port{t: t, turns: NewHandshakes(processors), ln: ln}
	p.tls = NewTLS(&tls.Config{Certificates: []tls.Certificate{certificate}, CurvePreferences: curves}, p.turns)
	all := p.turns.free
	t.Cleanup(func() {
		ln.Close()
		if p.turns.Waiting() > 0 || p.turns.free != all {
			t.Errorf("at the end %d wait, and %d of %d turns are free", p.turns.Waiting(), p.turns.free, all)
		}
	})
	return p
}

// connect gives both ends of a connection, and what comes of the server's first Read.
func (p *port) connect() (client net.Conn, server *Conn, read <-chan error) {
	client, err := net.Dial("tcp", p.ln.Addr().String())
	if err != nil {
		p.t.Fatal(err)
	}
	raw, err := p.ln.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	server = p.tls.Server(raw)
	p.t.Cleanup(func() { client.Close(); server.Close() })
	done := make(chan error, 1)
	go func() {
		_, err := server.Read(make([]byte, 1))
		done <- err
	}()
	return client, server, done
}

// greet has a client send a byte over TLS.
func greet(client net.Conn, version uint16) {
	go func() {
		_, _ = tls.Client(client, &tls.Config{InsecureSkipVerify: true, MaxVersion: version}).Write([]byte("x"))
	}()
}

func (p *port) awaitWaiting(n int) {
	p.t.Helper()
	for began := time.Now(); p.turns.Waiting() != n; time.Sleep(time.Millisecond) {
		if time.Since(began) > 20*time.Second {
			p.t.Fatalf("%d wait, not %d", p.turns.Waiting(), n)
		}
	}
}

// Of a crowd that comes at once only some are computed for at a time, and all get through: also where
// the server asks for another hello first, for want of a key that it can use.
func TestHandshakesLeaveProcessorsToOthers(t *testing.T) {
	for name, with := range map[string]struct {
		version uint16
		curves  []tls.CurveID
	}{
		"TLS 1.2":        {tls.VersionTLS12, nil},
		"TLS 1.3":        {tls.VersionTLS13, nil},
		"a second hello": {tls.VersionTLS13, []tls.CurveID{tls.CurveP256}},
	} {
		t.Run(name, func(t *testing.T) {
			const clients, processors, theirs = 20, 4, 3
			var signing atomic.Int64
			goOn := make(chan struct{})
			p := newPort(t, processors, func() {
				if n := signing.Add(1); n > theirs {
					t.Errorf("%d are signed at a time", n)
				}
				<-goOn
				signing.Add(-1)
			}, with.curves...)
			var reads []<-chan error
			for range clients {
				client, _, read := p.connect()
				greet(client, with.version)
				reads = append(reads, read)
			}
			for signing.Load() < theirs {
				time.Sleep(time.Millisecond)
			}
			p.awaitWaiting(clients - theirs)
			close(goOn)
			for _, read := range reads {
				if err := <-read; err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// stalling is a client's connection that sends its hello and never reads.
type stalling struct {
	net.Conn
	until <-chan struct{}
}

func (c stalling) Read([]byte) (int, error) {
	<-c.until
	return 0, io.EOF
}

func TestClientsWhoStallHoldNobodyUp(t *testing.T) {
	signed := make(chan bool, 2)
	p := newPort(t, 1, func() { signed <- true })
	half, _, _ := p.connect()
	if _, err := half.Write([]byte{22, 3, 1, 1, 0, 1}); err != nil { // the beginning of a hello
		t.Fatal(err)
	}
	deaf, _, _ := p.connect()
	greet(stalling{deaf, t.Context().Done()}, tls.VersionTLS13)
	<-signed
	client, _, read := p.connect()
	greet(client, tls.VersionTLS13)
	if err := <-read; err != nil {
		t.Error(err)
	}
}

func TestAWaitEndsWithItsConnection(t *testing.T) {
	p := newPort(t, 1, func() { t.Error("signed without a turn") })
	_ = p.turns.await(false, nil)
	defer p.turns.leave()
	client, server, read := p.connect()
	greet(client, tls.VersionTLS13)
	p.awaitWaiting(1)
	server.Close()
	if err := <-read; !errors.Is(err, net.ErrClosed) || p.turns.GivenUp() != 0 {
		t.Errorf("it has ended with %v, and %d are counted as given up", err, p.turns.GivenUp())
	}
}

func TestAWaitEndsWithItsTime(t *testing.T) {
	p := newPort(t, 1, func() { t.Error("signed without a turn") })
	p.turns.patience = time.Millisecond
	_ = p.turns.await(false, nil)
	defer p.turns.leave()
	client, _, read := p.connect()
	greet(client, tls.VersionTLS13)
	if err := <-read; !errors.Is(err, ErrNoTurn) || p.turns.GivenUp() != 1 {
		t.Errorf("it has ended with %v, and %d are counted as given up", err, p.turns.GivenUp())
	}
}

func TestWhoHasBegunGoesFirstAndThenWhoCameLast(t *testing.T) {
	p := newPort(t, 1, nil)
	_ = p.turns.await(false, nil)
	var order []int
	var all sync.WaitGroup
	for i, begun := range []bool{false, true, false, true, false} {
		all.Go(func() {
			if err := p.turns.await(begun, nil); err != nil {
				t.Error(err)
				return
			}
			order = append(order, i)
			p.turns.leave()
		})
		p.awaitWaiting(i + 1)
	}
	p.turns.leave()
	all.Wait()
	if want := []int{1, 3, 4, 2, 0}; !slices.Equal(order, want) {
		t.Errorf("they went in the order %v, want %v", order, want)
	}
}

func TestATurnThatComesTooLateIsPassedOn(t *testing.T) {
	h := newPort(t, 1, nil).turns
	_ = h.await(false, nil)
	next, _ := h.join(false)
	_, withdraw := h.join(false)
	h.leave()
	withdraw()
	<-next
	h.leave()
}
