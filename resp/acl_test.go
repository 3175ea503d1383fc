package resp

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	goredis "github.com/redis/go-redis/v9"
	"pgregory.net/rapid"
)

// What an administrator changes on one node holds on all; who is deleted
// loses the connections everywhere.
func TestUsersAreTheSameOnEveryNode(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var srvs []*Server
	for _, n := range startNodes(t, 3) {
		srvs = append(srvs, startServer(t, Config{}, n))
	}
	admin := dial(t, srvs[0].Addr())
	admin.want("+OK", "ACL", "SETUSER", "bob", "on", ">pw", "~app:*", "+@all")
	var bobs []*testClient
	for i, srv := range srvs {
		c := dial(t, srv.Addr())
		waitFor(t, fmt.Sprintf("node %d to know bob", i), func() bool { return srv.user("bob") != nil })
		c.want("+OK", "AUTH", "bob", "pw")
		c.want("+OK", "SET", "app:1", "v")
		c.want("-NOPERM this user has no permissions to access one of the keys used as arguments", "GET", "other")
		bobs = append(bobs, c)
	}
	admin.want("+OK", "ACL", "SETUSER", "bob", "~other", "-get")
	for i, c := range bobs {
		waitFor(t, fmt.Sprintf("the change on node %d", i), func() bool {
			return strings.Contains(c.do("GET", "app:1"), "no permissions to run the 'get' command")
		})
		c.want("+OK", "SET", "other", "v")
	}
	// A program with a pool of connections is shut out on all of them.
	rdb := goredis.NewClient(&goredis.Options{Addr: srvs[2].Addr().String(), Username: "bob", Password: "pw"})
	defer rdb.Close()
	if err := rdb.Set(ctx, "other", "1", 0).Err(); err != nil {
		t.Error(err)
	}
	admin.want(":1", "ACL", "DELUSER", "bob", "nobody")
	for _, c := range bobs {
		c.wantClosed()
	}
	if err := rdb.Set(ctx, "other", "1", 0).Err(); err == nil {
		t.Error("a deleted user may still write")
	}
	for _, srv := range srvs {
		c := dial(t, srv.Addr())
		c.want("-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "bob", "pw")
		c.want("-DENIED 'secret:…' is a domain key that clients can neither read nor change", "GET", "secret:acl:bob")
	}
}

// Who is disabled while it listens or waits hears and gets nothing more.
func TestDisabledUsersAreCutOff(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	admin := dial(t, srv.Addr())
	admin.want("+OK", "ACL", "SETUSER", "bob", "on", ">pw", "allkeys", "allchannels", "+@all", "-@dangerous")
	var bobs []*testClient
	for _, call := range [][]string{{"PING"}, {"SUBSCRIBE", "c"}, {"BLPOP", "q", "0"}} {
		c := dial(t, srv.Addr())
		c.want("+OK", "AUTH", "bob", "pw")
		c.write(frame(call...))
		if call[0] != "BLPOP" {
			c.read()
		}
		bobs = append(bobs, c)
	}
	waitBlocked(t, srv, 1)
	// Other rights: who only works goes on with them, who waits comes again, who
	// listens does when it is no longer allowed what it hears.
	admin.want("+OK", "ACL", "SETUSER", "bob", "resetkeys", "~only")
	bobs[0].want("-NOPERM this user has no permissions to access one of the keys used as arguments", "GET", "q")
	bobs[2].wantClosed()
	admin.want("+OK", "ACL", "SETUSER", "bob", "resetchannels", "&d", "(&c)")
	admin.want(":1", "PUBLISH", "c", "hello")
	if got := bobs[1].read(); got != `["message" "c" "hello"]` {
		t.Errorf("who may still listen hears %s", got)
	}
	admin.want("+OK", "ACL", "SETUSER", "bob", "clearselectors")
	bobs[1].wantClosed()
	waitFor(t, "nobody to listen", func() bool { return admin.do("PUBLISH", "c", "hello") == ":0" })
	admin.want(":1", "RPUSH", "q", "for somebody else")
	admin.want(":1", "LLEN", "q")
	admin.want("+OK", "ACL", "SETUSER", "bob", "off")
	bobs[0].wantClosed()
}

// A user has a bounded number of rules, and one who has as many can be turned off.
func TestRulesAreBounded(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	admin := dial(t, srv.Addr())
	for i := range maxACLRules / 100 {
		call := []string{"ACL", "SETUSER", "bob", "on"}
		for k := range 100 {
			if i+k > 0 { // one rule is about commands
				call = append(call, fmt.Sprintf("~%d:%d", i, k))
			}
		}
		admin.want("+OK", call...)
	}
	admin.want("-ERR Error in ACL SETUSER modifier '~more': The user has too many rules", "ACL", "SETUSER", "bob", "~more")
	admin.want("+OK", "ACL", "SETUSER", "bob", "off")
	if u := srv.user("bob"); u.on || u.allRules() != maxACLRules {
		t.Errorf("the user is on: %v, with %d rules", u.on, u.allRules())
	}
	admin.want("+OK", "ACL", "SETUSER", "bob", "resetkeys", "~more")
}

// A transaction is judged again when it is carried out.
func TestRightsAtExec(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	admin, c := dial(t, srv.Addr()), dial(t, srv.Addr())
	admin.want("+OK", "ACL", "SETUSER", "bob", "on", ">pw", "allkeys", "+@all")
	c.want("+OK", "AUTH", "bob", "pw")
	c.want("+OK", "MULTI")
	c.want("+QUEUED", "SET", "k", "v")
	admin.want("+OK", "ACL", "SETUSER", "bob", "-set")
	if got := c.do("EXEC"); !strings.HasPrefix(got, "-NOPERM ACLs rules changed") {
		t.Errorf("EXEC answered %s", got)
	}
	admin.want("nil", "GET", "k")
	got := admin.do("ACL", "LOG")
	if !strings.Contains(got, `"reason" "command" "context" "multi" "object" "set" "username" "bob"`) {
		t.Errorf("ACL LOG says %s", got)
	}
	admin.want("+OK", "ACL", "LOG", "RESET")
	admin.want("[]", "ACL", "LOG")
	c.want("-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "bob", "no")
	c.want("-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "bob", "no")
	if got := admin.do("ACL", "LOG", "1"); !strings.Contains(got, `["count" :2 "reason" "auth"`) {
		t.Errorf("ACL LOG says %s", got)
	}
}

// Passwords stand neither in SLOWLOG nor in ACL LIST nor in errors.
func TestPasswordsAreShownNowhere(t *testing.T) {
	srv := startServer(t, Config{SlowlogThreshold: time.Nanosecond}, newFakeStore())
	c := dial(t, srv.Addr())
	c.want("+OK", "ACL", "SETUSER", "bob", "on", ">hunter2")
	c.want("-ERR Error in ACL SETUSER modifier '<(redacted)': The password you are trying to remove from the user does not exist", "ACL", "SETUSER", "bob", "<hunter3")
	c.do("AUTH", "bob", "hunter2")
	c.do("RESET")
	for _, call := range [][]string{{"SLOWLOG", "GET", "-1"}, {"ACL", "LIST"}, {"ACL", "GETUSER", "bob"}, {"ACL", "LOG"}} {
		if got := c.do(call...); strings.Contains(got, "hunter") {
			t.Errorf("%v shows %s", call, got)
		}
	}
	if got := c.do("SLOWLOG", "GET", "-1"); !strings.Contains(got, `"ACL" "SETUSER" "(redacted)" "(redacted)"`) {
		t.Errorf("SLOWLOG shows %s", got)
	}
}

// logText is what a server has logged so far.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Guessing a user's password becomes slow for the address that does it, and the
// right one still works. Other users who come from there do not wait, and the log
// says whose password it was.
func TestGuessingIsSlowedDown(t *testing.T) {
	log := &logText{}
	srv := startLogged(t, Config{Password: "correct horse"}, newFakeStore(), slog.New(slog.NewTextHandler(log, nil)))
	c := dial(t, srv.Addr())
	lim := srv.acl.limiters(c.conn.LocalAddr(), []byte("default"))[0]
	c.want("-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "bob", "guess")
	if n := lim.Tokens(); n < loginBurst {
		t.Errorf("after a wrong password of bob's, %v tries are left for default", n)
	}
	for range loginBurst {
		c.want("-WRONGPASS invalid username-password pair or user is disabled.", "AUTH", "guess")
	}
	if lim.Tokens() >= 5 {
		t.Errorf("after %d failures %v more are taken at once", loginBurst, lim.Tokens())
	}
	if n := srv.acl.limiters(c.conn.LocalAddr(), []byte("bob"))[0].Tokens(); n < loginBurst-1 {
		t.Errorf("after wrong passwords of default's, %v tries are left for bob", n)
	}
	c.want("+OK", "AUTH", "correct horse")
	lim.ReserveN(time.Now(), loginBurst)
	lim.SetLimit(0.001) // so that the next one surely waits, until the server closes
	c.write(frame("AUTH", "correct horse"))
	addr := "addr=" + c.conn.LocalAddr().String()
	for _, want := range []string{addr + " user=bob\n", addr + " user=default wait=" + maxLoginDelay.String()} {
		waitFor(t, "the log to say "+want, func() bool { return strings.Contains(log.String(), want) })
	}
}

// Of those who guess only so many are remembered, and who has failed much is not
// forgotten for those who have failed once.
func TestGuessersAreBounded(t *testing.T) {
	a := newACL()
	busy := a.limiters(hostAddr("192.0.2.7"), []byte("default"))
	busy[0].ReserveN(time.Now(), loginBurst)
	for i := range 2 * maxGuessers {
		for _, l := range a.limiters(hostAddr("192.0.2.7"), []byte(strconv.Itoa(i))) {
			l.Reserve()
		}
	}
	if n := len(a.failures); n > maxGuessers {
		t.Errorf("%d are remembered", n)
	}
	if !slices.Equal(a.limiters(hostAddr("192.0.2.7"), []byte("default")), busy) {
		t.Error("who has failed much was forgotten")
	}
}

// Who tries one password with many names is slowed down, too. Who has logged in from
// the same address before does not wait for that, and his own mistakes count for
// nobody else.
func TestGuessingNamesIsSlowedDown(t *testing.T) {
	srv := startServer(t, Config{Password: "correct horse"}, newFakeStore())
	c := dial(t, srv.Addr())
	c.want("+OK", "AUTH", "correct horse")
	tokens := func(user string) (left []float64) {
		for _, l := range srv.acl.limiters(c.conn.LocalAddr(), []byte(user)) {
			left = append(left, l.Tokens())
		}
		return left
	}
	for range 3 {
		c.do("AUTH", "wrong")
	}
	if left := tokens("ann"); left[1] < strangerBurst {
		t.Errorf("wrong passwords of one who is known count for strangers: %v are left", left)
	}
	for _, l := range srv.acl.limiters(c.conn.LocalAddr(), []byte("ann")) {
		l.SetLimit(0.001) // what is used up stays so
	}
	for i := range strangerBurst {
		c.do("AUTH", "user"+strconv.Itoa(i), "guess")
	}
	delay := func(user string) time.Duration {
		try := newLoginTry(srv.acl.limiters(c.conn.LocalAddr(), []byte(user)))
		return try.delay()
	}
	if d := delay("ann"); d != maxLoginDelay {
		t.Errorf("after %d names the next one waits %v", strangerBurst, d)
	}
	if d := delay("default"); d != 0 {
		t.Errorf("who has logged in before waits %v", d)
	}
}

// Who guesses over many connections at the same time is slowed down as well, and
// programs that all know the password are not.
func TestGuessingAtTheSameTimeIsSlowedDown(t *testing.T) {
	log := &logText{}
	srv := startLogged(t, Config{Password: "correct horse"}, newFakeStore(), slog.New(slog.NewTextHandler(log, nil)))
	const more = 30
	var clients []*testClient
	for range loginBurst + more {
		clients = append(clients, dial(t, srv.Addr()))
	}
	waits := func() int { return strings.Count(log.String(), "has to wait before it may log in") }
	for range 5 {
		few := clients[:loginBurst/2]
		for _, c := range few {
			c.write(frame("AUTH", "correct horse"))
		}
		for _, c := range few {
			if got := c.read(); got != "+OK" {
				t.Fatal(got)
			}
		}
	}
	if n := waits(); n > 0 {
		t.Errorf("%d who know the password have to wait", n)
	}
	srv.acl.limiters(clients[0].conn.LocalAddr(), []byte("default"))[0].SetLimit(0.001) // who waits does so until the server closes
	for _, c := range clients {
		c.write(frame("AUTH", "guess"))
	}
	waitFor(t, "the others to wait", func() bool { return waits() == more })
	waitFor(t, "some to be told", func() bool { return srv.Stats().AuthFailures.Load() >= loginBurst })
	if n := srv.Stats().AuthFailures.Load(); n > loginBurst {
		t.Errorf("%d guesses were tried at once, want %d", n, loginBurst)
	}
}

// The operator is told when the password of the configuration has no effect, because
// the group knows default otherwise.
func TestPasswordWithoutEffect(t *testing.T) {
	const notice = "the password for RESP clients in this node's configuration has no effect"
	store := newFakeStore()
	start := func(password string) (*Server, *logText) {
		log := &logText{}
		return startLogged(t, Config{Password: password}, store, slog.New(slog.NewTextHandler(log, nil))), log
	}
	first, log := start("old")
	c := dial(t, first.Addr())
	c.want("+OK", "AUTH", "old")
	c.want("+OK", "ACL", "SETUSER", "default", "-flushall") // its password is part of the definition
	if got := log.String(); strings.Contains(got, notice) {
		t.Errorf("while it is the same password: %s", got)
	}
	for _, password := range []string{"old", "new", ""} {
		if _, log := start(password); strings.Contains(log.String(), notice) != (password == "new") {
			t.Errorf("a node with the password %q logs at start: %s", password, log)
		}
	}
	c.want("+OK", "ACL", "SETUSER", "default", "nopass")
	if got := log.String(); !strings.Contains(got, notice) {
		t.Errorf("when no password is asked for any more: %s", got)
	}
}

// hostAddr is the address of a client on another machine.
type hostAddr string

func (hostAddr) Network() string  { return "tcp" }
func (a hostAddr) String() string { return string(a) + ":1234" }

// From another machine the default user needs a password, whatever its rules
// say; with an ACL user the door opens.
func TestDefaultUserFromElsewhere(t *testing.T) {
	srv := startServer(t, Config{Addr: "0.0.0.0:0"}, newFakeStore())
	admin := dial(t, srv.Addr())
	far, near := hostAddr("192.0.2.7"), hostAddr("127.0.0.1")
	if srv.trusts(srv.user(defaultUser), far) || !srv.trusts(srv.user(defaultUser), near) || srv.hasPasswords() {
		t.Error("without a password another machine may come in, or this one may not")
	}
	admin.want("+OK", "ACL", "SETUSER", "default", "nopass")
	if srv.trusts(srv.user(defaultUser), far) || srv.hasPasswords() {
		t.Error("the default user came in without a password")
	}
	admin.want("+OK", "ACL", "SETUSER", "bob", "on", ">pw")
	if !srv.hasPasswords() || srv.trusts(srv.user(defaultUser), far) || !srv.trusts(srv.user("bob"), far) {
		t.Error("with a user there is still no way in, or default has one too")
	}
	admin.want("+OK", "ACL", "SETUSER", "bob", "off")
	if srv.hasPasswords() {
		t.Error("a disabled user opens the door")
	}
}

// What is kept of a user is the user.
func TestRulesComeBackAsTheyWere(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	words := []string{"on", "off", "nopass", "resetpass", ">a", ">b", "<a", "~x*", "~y", "%R~r*", "%W~w", "%RW~z", "allkeys", "resetkeys",
		"&c*", "&d", "allchannels", "resetchannels", "+get", "-get", "+client", "-client|list", "+client|id", "+@read", "-@write", "+@all", "-@all", "reset"}
	rapid.Check(t, func(t *rapid.T) {
		u := newACLUser("bob")
		for _, w := range rapid.SliceOf(rapid.SampledFrom(words)).Draw(t, "rules") {
			_ = u.apply(srv.catalog, w)
		}
		u.compile(srv.catalog)
		back := parseACLUser(srv.catalog, "bob", u.rules())
		if back.rules() != u.rules() || back.free != u.free || back.nopass != u.nopass || !slices.Equal(back.hashes, u.hashes) {
			t.Fatalf("%s\ncame back as\n%s", u.rules(), back.rules())
		}
		srv.catalog.each(func(e *entry) {
			if back.allowed[e] != u.allowed[e] {
				t.Fatalf("%s: %s is allowed: %v, was %v", u.rules(), e.lower, back.allowed[e], u.allowed[e])
			}
		})
	})
}

// Nobody but a user with all keys may sort by keys that the call does not
// name.
func TestSortReadsElsewhere(t *testing.T) {
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	c.want("+OK", "ACL", "SETUSER", "bob", "on", ">pw", "~app:*", "+@all")
	c.want("+OK", "AUTH", "bob", "pw")
	c.want("[]", "SORT", "app:l")
	c.want("-ERR BY option of SORT denied due to insufficient ACL permissions.", "SORT", "app:l", "BY", "secret*")
	c.want("-ERR GET option of SORT denied due to insufficient ACL permissions.", "SORT", "app:l", "BY", "get", "GET", "other*")
	c.want("-ERR GET option of SORT denied due to insufficient ACL permissions.", "SORT_RO", "app:l", "LIMIT", "0", "store", "GET", "#")
	c.want("[]", "SORT", "app:l", "BY", "nosort")
	c.want("-NOPERM this user has no permissions to access one of the keys used as arguments", "SORT", "app:l", "STORE", "other")
	dial(t, srv.Addr()).want("+OK", "ACL", "SETUSER", "bob", "%R~*")
	c.want(":1", "RPUSH", "app:l", "1")
	c.want("[nil]", "SORT", "app:l", "BY", "other*", "GET", "other*")
}

// Whoever runs the machine lets default in again after it was locked out, on
// every node; other users stay.
func TestDefaultIsLockedOutAndReset(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2)
	var servers []*Server
	for _, n := range nodes {
		servers = append(servers, startServer(t, Config{}, n))
	}
	c := dial(t, servers[0].Addr())
	c.want("+OK", "ACL", "SETUSER", "bob", "on", ">secret", "+get", "~*")
	c.want("+OK", "ACL", "SETUSER", "default", "off")
	ping := func(srv *Server) string { // "" if it is locked out just then
		c := dial(t, srv.Addr())
		_, _ = io.WriteString(c.conn, frame("PING"))
		line, _ := c.r.ReadString('\n')
		return strings.TrimSpace(line)
	}
	for _, srv := range servers {
		waitFor(t, "default to be locked out", func() bool { return strings.HasPrefix(ping(srv), "-NOAUTH") })
	}
	if err := ResetDefaultUser(t.Context(), nodes[1]); err != nil {
		t.Fatal(err)
	}
	for _, srv := range servers {
		waitFor(t, "default to be let in", func() bool { return ping(srv) == "+PONG" })
		back := dial(t, srv.Addr())
		back.want("+OK", "SET", "k", "v")
		if got := back.do("ACL", "LIST"); !strings.Contains(got, "user bob on") || !strings.Contains(got, "user default on nopass") {
			t.Errorf("the users are %s", got)
		}
	}
}

// RESET makes a stranger of a client, who gets what was answered before all the
// same.
func TestResetBehindLargeReplies(t *testing.T) {
	t.Parallel()
	srv := startServer(t, Config{Password: "pw"}, newFakeStore())
	c := dialNarrow(t, srv.Addr())
	c.want("+OK", "AUTH", "pw")
	large, some := strings.Repeat("x", moreThanSocketsHold), strings.Repeat("y", preAuthOutput)
	c.want("+OK", "MSET", "large", large, "some", some)
	c.write(frame("GET", "large") + frame("GET", "some") + frame("ECHO", some[1:]) + frame("RESET") + frame("GET", "some") + frame("AUTH", "pw") + frame("PING"))
	for _, want := range []string{strconv.Quote(large), strconv.Quote(some), strconv.Quote(some[1:]), "+RESET", "-NOAUTH Authentication required.", "+OK", "+PONG"} {
		if got := c.read(); got != want {
			t.Errorf("got %.40q, want %.40q", got, want)
		}
	}
}

// Who has to log in again has the time for it that a new client has; who has not
// logged in has no more of it by RESET.
func TestTimeToLogInBeginsAnewAfterReset(t *testing.T) {
	here, there := net.Pipe()
	defer there.Close()
	config := Config{}.withDefaults()
	live := newSettings(&config)
	g := newGuardConn(here, &config, live, &Stats{}, newBacklog(&live.clientMemory), nil, nil)
	defer g.kill()
	late := func() bool {
		if err := g.setReadDeadline(); err != nil {
			t.Fatal(err)
		}
		return g.deadline.Before(time.Now())
	}
	g.unknown = g.unknown.Add(-config.AuthTimeout)
	if g.setAuthenticated(false); !late() {
		t.Error("a stranger has got more time")
	}
	g.setAuthenticated(true)
	if g.setAuthenticated(false); late() {
		t.Error("the time of who has just become a stranger has passed")
	}
}

// lateStore lets who looks first whether there is something wait until the test says so.
type lateStore struct {
	*fakeStore
	late           atomic.Bool // the next one is
	begun, release chan struct{}
}

func (s *lateStore) Current() bool {
	if s.late.Swap(false) {
		close(s.begun)
		<-s.release
	}
	return s.fakeStore.Current()
}

// Rights that are taken away while BLPOP looks whether it has to wait are gone when
// it waits.
func TestRightsAreTakenAsAWaitBegins(t *testing.T) {
	store := &lateStore{fakeStore: newFakeStore(), begun: make(chan struct{}), release: make(chan struct{})}
	srv := startServer(t, Config{}, store)
	admin, c := dial(t, srv.Addr()), dial(t, srv.Addr())
	admin.want("+OK", "ACL", "SETUSER", "bob", "on", ">pw", "~jobs", "+@all")
	c.want("+OK", "AUTH", "bob", "pw")
	store.late.Store(true)
	c.write(frame("BLPOP", "jobs", "0"))
	<-store.begun
	admin.want("+OK", "ACL", "SETUSER", "bob", "resetkeys")
	close(store.release)
	c.wantClosed()
	admin.want(":1", "RPUSH", "jobs", "not for bob")
	admin.want(`"not for bob"`, "LPOP", "jobs")
}

// An admin deletes several users, himself among them: all go in one step.
func TestUsersAreDeletedTogether(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	srv := startServer(t, Config{}, store)
	root, admin := dial(t, srv.Addr()), dial(t, srv.Addr())
	for _, name := range []string{"admin", "shop"} {
		root.want("+OK", "ACL", "SETUSER", name, "on", ">pw", "~*", "+@all")
	}
	admin.want("+OK", "AUTH", "admin", "pw")
	before := store.Visible()
	admin.want(":2", "ACL", "DELUSER", "admin", "nobody", "shop", "shop")
	admin.wantClosed()
	root.want(`["default"]`, "ACL", "USERS")
	root.want(":0", "ACL", "DELUSER", "shop")
	if entries := store.Visible() - before; entries != 1 {
		t.Errorf("it took %d entries of the log", entries)
	}
}

// askedListener calls asked whenever the server wants to know where a client is.
type askedListener struct {
	net.Listener
	asked func()
}

func (l askedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return askedConn{conn, l.asked}, err
}

type askedConn struct {
	net.Conn
	asked func()
}

func (c askedConn) RemoteAddr() net.Addr {
	c.asked()
	return c.Conn.RemoteAddr()
}

// The user default is restricted just while a client becomes him, by connecting or by RESET.
func TestRightsAreTakenAsAClientEnters(t *testing.T) {
	t.Parallel()
	for moment := int32(1); ; moment++ {
		store := newFakeStore()
		srv, err := New(Config{Addr: "127.0.0.1:0"}, store, nil)
		if err != nil {
			t.Fatal(err)
		}
		var moments atomic.Int32
		srv.listener = askedListener{srv.listener, func() {
			if moments.Add(1) == moment {
				restrict := command.New("SET", string(aclKey(defaultUser)), "on nopass +ping")
				store.Propose(t.Context(), []command.Request{{Commands: []command.Args{restrict}}})
				srv.loadACL(nil)
			}
		}}
		c := dial(t, serve(t, srv).Addr())
		if c.want("+PONG", "PING"); moments.Load() < moment {
			c.want("+RESET", "RESET")
		}
		if moments.Load() < moment {
			return
		}
		if got := c.do("SET", "k", "v"); !strings.HasPrefix(got, "-NOPERM") {
			t.Errorf("restricted at moment %d, he is told %s", moment, got)
		}
	}
}

// Users are kept as text. Whatever rules are taken, who is read from it has the same rights.
func FuzzUserIsReadAsWritten(f *testing.F) {
	for _, rules := range []string{
		"on\n>pw\n~a:*\n%R~b\n&c\n+@read\n-get\n+select|0\n(~d +set)\n(%W~e\n+client|id)",
		"~*\n(~cache:(v1) +@all -del)", "(&a) +@all -del)", "(+select|0) +get +set)", "~a)\n+select|(",
		"+select|0 +@all ~*",
	} {
		f.Add(rules)
	}
	catalog := startServer(f, Config{}, newFakeStore()).catalog
	rights := func(u *aclUser) (all []string) {
		for _, sel := range append([]*aclSelector{&u.aclSelector}, u.selectors...) {
			keys := sel.keyWords()
			if sel.mayUseAll() {
				keys = []string{"~*"}
			}
			all = append(all, fmt.Sprintf("%q %q %q", keys, sel.channels, sel.commands))
		}
		return append(all, fmt.Sprint(u.on, u.nopass, u.hashes))
	}
	f.Fuzz(func(t *testing.T, lines string) {
		u := newACLUser("u")
		rules, _ := joinSelectors(strings.Split(lines, "\n"))
		for _, rule := range rules {
			if u.apply(catalog, rule) != nil {
				return
			}
		}
		if given, read := rights(u), rights(parseACLUser(catalog, "u", u.rules())); !slices.Equal(given, read) {
			t.Errorf("he was given\n%s\nand has\n%s", given, read)
		}
	})
}
