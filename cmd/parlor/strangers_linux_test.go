package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// frontDoor is where strangers come in.
type frontDoor int

const (
	atHTTP frontDoor = iota
	inChat           // likewise, and the visitor has written much
	atHTTPS
	atRESP
)

// strangers are a crowd that knows no password.
type strangers struct {
	name    string
	clients int
	at      frontDoor
	// do is what one does on a connection, again and again while it says true; then he comes anew.
	do func(v *visit) bool
}

// visit is a stranger's connection, on which nothing was said yet when it is given to him first.
type visit struct {
	net.Conn
	in *bufio.Reader
	guest
}

// guest is a visitor whom all strangers pass for, as his first page view has answered.
type guest struct {
	Token   string
	Visitor struct{ ID string }
	Epoch   string
	Seq     int64
}

// get is his request for something, from that page view on. more are lines of its head.
func (g guest) get(path, more string) string {
	return fmt.Sprintf("GET %s?epoch=%s&since=%d HTTP/1.1\r\nHost: parlor\r\nAuthorization: Bearer %s\r\n%s\r\n", path, g.Epoch, g.Seq, g.Token, more)
}

// send is his request with a body.
func (g guest) send(line, body string) string {
	return strings.Replace(request(line, len(body)), "\r\n", "\r\nAuthorization: Bearer "+g.Token+"\r\n", 1) + body
}

// writeMuch gives him a chat with a thousand messages that are 32 KB each in JSON.
func (g guest) writeMuch(t *testing.T, admin *rawClient) {
	admin.send("CHAT.CREATE", "long", g.Visitor.ID, "DEPARTMENT", "sales")
	for range 1000 {
		admin.send("CHAT.SEND", "long", "FROM", "visitor", g.Visitor.ID, "TEXT", strings.Repeat(`"`, 16<<10))
	}
	for _, r := range admin.flush(t, 1001) {
		if r[0] == '-' {
			t.Fatalf("writing a long chat: %s", r)
		}
	}
}

const (
	pageView     = `{"site":"demo","url":"https://shop.example/"`
	respPassword = "what they do not know"
	upgrade      = "Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n"
)

func crowdsOfStrangers() []strangers {
	answered := func(v *visit, times int) bool {
		var err error
		for i := 0; i < times && err == nil; i++ {
			var answer *http.Response
			if answer, err = http.ReadResponse(v.in, nil); err == nil {
				_, err = io.Copy(io.Discard, answer.Body)
			}
		}
		return err == nil
	}
	ask := func(times int, line, body string) func(*visit) bool {
		requests := []byte(strings.Repeat(request(line, len(body))+body, times))
		return func(v *visit) bool {
			_, err := v.Write(requests)
			return err == nil && answered(v, times)
		}
	}
	deaf := func(times int, request func(v *visit) string) func(*visit) bool {
		return func(v *visit) bool {
			_ = v.Conn.(*net.TCPConn).SetReadBuffer(4 << 10)
			_, err := io.WriteString(v, strings.Repeat(request(v), times))
			return err == nil
		}
	}
	unknownFields := `{"prechat":{"name":"x"`
	for i := range 6000 {
		unknownFields += fmt.Sprintf(`,"%d":""`, i)
	}
	unknownFields += "}}"
	hello := clientHello()
	greet := func(v *visit) bool {
		below := v.Conn.(*tls.Conn).NetConn()
		_, _ = below.Write(hello)
		_, _ = below.Read(make([]byte, 1))
		return false
	}
	most := make([]byte, 60_000)
	stall := func(head func(v *visit) string) func(*visit) bool {
		return func(v *visit) bool {
			_, _ = io.WriteString(v, head(v))
			_, _ = v.Write(most)
			_, _ = io.Copy(io.Discard, v)
			return false
		}
	}
	pings := []byte(strings.Repeat("PING\r\n", 500))
	ping := func(v *visit) bool {
		_, err := v.Write(pings)
		for i := 0; i < 500 && err == nil; i++ {
			_, err = v.in.ReadSlice('\n')
		}
		return err == nil
	}
	return []strangers{
		{"pipelines of 500 commands", 5000, atRESP, ping},
		{"hellos of TLS", 5000, atHTTPS, greet},
		{"pages", 10_000, atHTTP, ask(1, "GET /console/", "")},
		{"pipelines of 100 requests", 5000, atHTTP, ask(100, "GET /livez", "")},
		{"metrics", 5000, atHTTP, ask(1, "GET /metrics", "")},
		{"page views of 60 KB", 5000, atHTTP, ask(1, "POST /v1/visitor/page", pageView+`,"x":[`+strings.Repeat("1,", 30_000)+"1]}")},
		{"answers that are not read", 18_000, atHTTP, deaf(1000, func(*visit) string { return request("GET /v1/openapi.json", 0) })},
		{"long chats", 5000, inChat, func(v *visit) bool {
			_, err := io.WriteString(v, strings.Repeat(v.get("/v1/visitor/chat", ""), 10))
			return err == nil && answered(v, 10)
		}},
		{"long chats that are not read", 18_000, inChat, deaf(100, func(v *visit) string { return v.get("/v1/visitor/chat", "") })},
		{"long events that are not read", 18_000, inChat, deaf(100, func(v *visit) string { return v.get("/v1/visitor/sync", "") })},
		{"long events that are not read, on sockets", 18_000, inChat, func(v *visit) bool {
			open := deaf(1, func(v *visit) string { return v.get("/v1/visitor/socket", upgrade) })(v)
			for open {
				time.Sleep(time.Second)                                 // without reading, only a write shows that he was given up
				_, err := io.WriteString(v, "\x8a\x80\x00\x00\x00\x00") // a pong
				open = err == nil
			}
			return false
		}},
		{"long problems that are not read", 5000, atHTTP, deaf(1, func(v *visit) string { return v.send("POST /v1/visitor/chat", unknownFields) })},
		{"variables of 600 KB", 4, atHTTP, func(v *visit) bool {
			_, err := io.WriteString(v, v.get("/v1/visitor/sync", "")+v.send("PUT /v1/visitor/variables",
				fmt.Sprintf(`{"v%d":"%d%s"}`, rand.IntN(100), rand.Int(), strings.Repeat(`\u0001`, 1000))))
			return err == nil && answered(v, 2)
		}},
		{"bodies that do not end", 18_000, atHTTP, stall(func(*visit) string { return request("POST /v1/visitor/page", 64_000) })},
		{"bodies that do not end, over TLS", 18_000, atHTTPS, stall(func(*visit) string { return request("POST /v1/visitor/page", 64_000) })},
		{"messages of sockets that do not end", 18_000, atHTTP, stall(func(v *visit) string {
			return v.get("/v1/visitor/socket", upgrade) + "\x81\xfe\xff\xff\x00\x00\x00\x00" // a text of 65 535 bytes
		})},
	}
}

func request(line string, length int) string {
	return fmt.Sprintf("%s HTTP/1.1\r\nHost: parlor\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n", line, length)
}

// clientHello gives one that can be sent again and again, which costs the sender nothing.
func clientHello() []byte {
	client, server := net.Pipe()
	defer server.Close()
	go func() { _ = tls.Client(client, &tls.Config{InsecureSkipVerify: true}).Handshake() }()
	b := make([]byte, 16<<10)
	n, _ := server.Read(b)
	return b[:n]
}

// turnToHTTPS restarts all nodes with the standard library's certificate for tests, whose key is RSA of 2048 bits.
func (g *localGroup) turnToHTTPS(t *testing.T) {
	site := httptest.NewTLSServer(nil)
	site.Close()
	pair := site.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "pair.pem")
	both := slices.Concat(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	if err := os.WriteFile(file, both, 0o600); err != nil {
		t.Fatal(err)
	}
	g.stop(20 * time.Second)
	g.serveArgs = append(g.serveArgs, "--http-tls-cert", file, "--http-tls-key", file)
	for _, m := range g.members {
		if err := g.startMember(m); err != nil {
			t.Fatal(err)
		}
	}
	for _, m := range g.members {
		eventually(t, "a page view over HTTPS", func() bool { return strangers{at: atHTTPS}.becomeVisitor(t.Context(), m.http).Token != "" })
	}
}

// TestStrangers has one crowd after the other at the leader of three nodes that reckon with 1 GB each, for PARLOR_STRANGERS
// seconds each. No rates are limited, as if all came from addresses of their own. The leader is to stay, within its memory.
func TestStrangers(t *testing.T) {
	seconds, err := strconv.Atoi(os.Getenv("PARLOR_STRANGERS"))
	if err != nil {
		t.Skip("set PARLOR_STRANGERS to how many seconds each crowd is to stay")
	}
	if addr := os.Getenv("PARLOR_WRITER"); addr != "" {
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(seconds)*time.Second)
		defer cancel()
		c := dialRaw(t, addr)
		c.send("AUTH", respPassword)
		c.flush(t, 1)
		writeBeside(ctx, t, c)
		return
	}
	t.Setenv("GOMEMLIMIT", "768MiB") // what a node sets for itself where it has 1 GB
	for _, crowd := range crowdsOfStrangers() {
		t.Run(crowd.name, func(t *testing.T) {
			g := startGroup(t, 3, demoSite(), "--rate-limits=false")
			if crowd.at == atHTTPS {
				g.turnToHTTPS(t)
			}
			leader := g.leader(t)
			admin := dialRaw(t, leader.resp)
			defer admin.close()
			admin.send("ACL", "SETUSER", "default", "resetpass", ">"+respPassword)
			admin.flush(t, 1)
			addr, guest := leader.http, crowd.becomeVisitor(t.Context(), leader.http)
			if guest.Token == "" {
				t.Fatal("a page view before the crowd has failed")
			}
			switch crowd.at {
			case atRESP:
				addr = leader.resp
			case inChat:
				guest.writeMuch(t, admin)
			}
			memory, sockets, term := watchMemory(t, leader), watchSockets(t, addr), termOf(t, leader)
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(seconds)*time.Second)
			defer cancel()
			var beside sync.WaitGroup
			beside.Go(func() { writeApart(t, leader) })
			done := crowd.run(ctx, addr, guest)
			beside.Wait()
			t.Logf("done %d times; at most %d MB at the leader and %d in its sockets", done, memory.most()>>20, sockets.Load()>>20)
			if memory.most()+sockets.Load() > 1<<30 {
				t.Error("the leader took more than 1 GB of memory")
			}
			mustNotBeDeposed(t, leader, term)
			eventually(t, "a page view after the crowd has gone", func() bool { return crowd.becomeVisitor(t.Context(), leader.http).Token != "" })
		})
	}
}

// writeApart is writeBeside in a process of its own: in this one it would wait behind the strangers.
func writeApart(t *testing.T, at *member) {
	writer := exec.Command(os.Args[0], "-test.run=^TestStrangers$", "-test.v")
	writer.Env = append(os.Environ(), "PARLOR_TEST_PROGRAM=", "PARLOR_WRITER="+at.resp)
	said, err := writer.CombinedOutput()
	if t.Logf("%s", regexp.MustCompile(`\d+ writes beside.*`).Find(said)); err != nil {
		t.Errorf("the writer has ended with %v: %s", err, said)
	}
}

// run says how often the strangers have done what they do.
func (s strangers) run(ctx context.Context, addr string, as guest) int64 {
	var all sync.WaitGroup
	var done atomic.Int64
	for range s.clients {
		all.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(time.Second) {
				s.come(ctx, addr, func(v *visit) {
					for v.guest = as; s.do(v); {
						done.Add(1)
					}
					done.Add(1)
				})
			}
		})
	}
	all.Wait()
	return done.Load()
}

// come calls fn with a connection that ends with ctx, if there is one to be had.
func (s strangers) come(ctx context.Context, addr string, fn func(*visit)) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	_ = conn.(*net.TCPConn).SetLinger(0) // or the ports would soon be used up
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	v := &visit{Conn: conn}
	if s.at == atHTTPS {
		v.Conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true})
	}
	v.in = bufio.NewReader(v.Conn)
	fn(v)
}

// becomeVisitor gives one without a token if it has failed.
func (s strangers) becomeVisitor(ctx context.Context, addr string) (page guest) {
	s.come(ctx, addr, func(v *visit) {
		_, _ = io.WriteString(v, request("POST /v1/visitor/page", len(pageView)+1)+pageView+"}")
		if answer, err := http.ReadResponse(v.in, nil); err == nil {
			_ = json.NewDecoder(answer.Body).Decode(&page)
		}
	})
	return page
}
