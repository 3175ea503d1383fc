package api_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/api"
)

const pageHead = "POST /v1/visitor/page HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"

// say sends bytes on a connection of their own.
func (w *world) say(text string) *net.TCPConn {
	w.t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(w.bases[0], "http://"))
	if err == nil {
		w.t.Cleanup(func() { _ = conn.Close() })
		_, err = io.WriteString(conn, text)
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return conn.(*net.TCPConn)
}

// statuses gives those of all answers to some bytes, after which the client says no more.
func (w *world) statuses(text string) (all []int) {
	w.t.Helper()
	conn := w.say(text)
	_ = conn.CloseWrite()
	for in := bufio.NewReader(conn); ; {
		answer, err := http.ReadResponse(in, nil)
		if err != nil {
			return all
		}
		_, _ = io.Copy(io.Discard, answer.Body)
		all = append(all, answer.StatusCode)
	}
}

func TestBodiesComeInAnyForm(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	page := func(bytes int) string {
		view := `{"site":"shop","url":"https://shop.example/"}`
		return view + strings.Repeat(" ", bytes-len(view))
	}
	sized := func(body string, missing int) string {
		return fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body)+missing, body)
	}
	chunked := func(body string) string {
		return fmt.Sprintf("Transfer-Encoding: chunked\r\n\r\n1\r\n%s\r\n%x\r\n%s\r\n0\r\n\r\n", body[:1], len(body)-1, body[1:])
	}
	const next, limit = "GET /livez HTTP/1.1\r\nHost: x\r\n\r\n", 64 << 10
	for name, c := range map[string]struct{ sent, want string }{
		"as long as it may be":          {pageHead + sized(page(limit), 0) + next, "[200 200]"},
		"in chunks":                     {pageHead + chunked(page(limit)) + next, "[200 200]"},
		"a byte too long":               {pageHead + sized(page(limit+1), 0) + next, "[413 200]"},
		"too long, in chunks":           {pageHead + chunked(page(limit+1)) + next, "[413 200]"},
		"after asking whether it may":   {pageHead + "Expect: 100-continue\r\n" + sized(page(100), 0), "[100 200]"},
		"broken off behind valid JSON":  {pageHead + sized(page(100), 1), "[422]"},
		"broken off behind a chunk":     {pageHead + strings.TrimSuffix(chunked(page(100)), "0\r\n\r\n"), "[422]"},
		"broken off before the end":     {pageHead + strings.TrimSuffix(chunked(page(100)), "\r\n"), "[422]"},
		"a chunk with a long preamble":  {pageHead + strings.Replace(chunked(page(100)), "1\r\n", "1;"+strings.Repeat("x", limit/2)+"\r\n", 1), "[422]"},
		"a chunk that is none":          {pageHead + "Transfer-Encoding: chunked\r\n\r\nzz\r\n" + next, "[422]"},
		"unread, and no request itself": {"POST /v1/logout HTTP/1.1\r\nHost: x\r\n" + sized(next, 0), "[401]"},
	} {
		if got := fmt.Sprint(w.statuses(c.sent)); got != c.want {
			t.Errorf("%s: answered with %s, want %s", name, got, c.want)
		}
	}
	eventually(t, "all bodies to be given back", func() bool { return w.servers[0].InBodies() == 0 })
}

// Strangers fill the budget with bodies that never end. Agents notice nothing, nor do visitors who say little.
func TestLongBodiesOfStrangersShareABudget(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	alice := w.online("alice")
	visitor, _ := w.stranger().visit("https://shop.example/")
	_, chat, _ := visitor.request("Vera")
	phone := visitor.dial("/v1/visitor/socket", "")
	phone.next()
	long := func(id string) object {
		return object{"op": "send", "client_id": id, "text": strings.Repeat("x", 16_000)}
	}

	const limit = 64 << 10
	w.servers[0].TakeOfBodies(api.LongBodies - 2*limit)
	var strangers []*net.TCPConn
	for range 2 {
		strangers = append(strangers, w.say(pageHead+"Content-Length: 20000\r\n\r\n"+strings.Repeat(" ", 10_000)))
	}
	eventually(t, "the budget to be used up", func() bool { return w.servers[0].InBodies() == api.LongBodies })
	refused := visitor.do("POST", "/v1/visitor/messages", long("v1"))
	if refused.fails(503, "unavailable"); refused.header.Get("Retry-After") == "" {
		t.Error("the visitor is not told when to try again")
	}
	phone.send(long("v1"))
	phone.closedWith(4002)
	visitor.do("POST", "/v1/visitor/messages", object{"client_id": "v2", "text": "hello"}).ok()
	alice.do("POST", "/v1/chats/"+chat.ID+"/messages", long("a1")).ok()

	for _, conn := range strangers {
		_ = conn.Close()
	}
	eventually(t, "the strangers to be gone", func() bool { return w.servers[0].InBodies() == api.LongBodies-2*limit })
	visitor.do("POST", "/v1/visitor/messages", long("v1")).ok()
}

func TestASessionThatEndsWhileABodyComesDoesNothing(t *testing.T) {
	w := newWorld(t, 1) // by itself: the stacks are those of all tests
	alice := w.login("alice")
	body := `{"id":"backdoor"}`
	conn := w.say(fmt.Sprintf("POST /v1/departments HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n{", alice.token, len(body)))
	eventually(t, "the call to wait for its body", func() bool {
		stacks := make([]byte, 1<<20)
		return strings.Contains(string(stacks[:runtime.Stack(stacks, true)]), "api.(*bodies).read(")
	})
	alice.do("POST", "/v1/logout", nil).ok()
	if _, err := io.WriteString(conn, body[1:]); err != nil {
		t.Fatal(err)
	}
	if answer, err := http.ReadResponse(bufio.NewReader(conn), nil); err != nil || answer.StatusCode != http.StatusUnauthorized {
		t.Errorf("the call is answered %+v, %v", answer, err)
	}
}
