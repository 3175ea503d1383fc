package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/folder"
	"github.com/parlorchat/parlor/node/server"
	"github.com/parlorchat/parlor/testdata/long"
	"github.com/redis/go-redis/v9"
)

// A node is in quarantine, and the operator restarts it first. It turns everybody away, and after
// the reseed it knows what has happened meanwhile, users of the Redis port included.
func TestANodeIsRestartedInQuarantine(t *testing.T) {
	long.Test(t)
	t.Parallel()
	g := startGroup(t, 3, demoSite())
	alice, ann, _ := g.inConversation(t)
	leader := g.leader(t)
	sick := g.members[(slices.Index(g.members, leader)+1)%3]
	as := func(m *member, user string, args ...any) error {
		c := redis.NewClient(&redis.Options{Addr: m.resp, Username: user, Password: "secret", MaxRetries: -1})
		defer func() { _ = c.Close() }()
		return c.Do(t.Context(), args...).Err()
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(as(leader, "default", "ACL", "SETUSER", "old", "on", ">secret", "+@all"))
	check(sick.kill())
	check(os.WriteFile(filepath.Join(sick.dataDir, folder.QuarantineFile), []byte(`{"reason": "a row differs"}`), 0o600))
	check(g.startMember(sick))

	eventually(t, "Redis clients are told why", func() bool {
		conn, err := net.Dial("tcp", sick.resp)
		if err != nil {
			return false
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "QUIT\r\n")
		line, _ := bufio.NewReader(conn).ReadString('\n')
		return strings.HasPrefix(line, "-QUARANTINED ")
	})
	for _, c := range []struct {
		who          *person
		method, path string
		body         any
	}{
		{alice, "GET", "/v1/me", nil},
		{alice, "POST", "/v1/login", map[string]string{"login": "alice", "password": demoPassword}},
		{ann, "POST", "/v1/visitor/messages", map[string]string{"client_id": "lost", "text": "Anybody there?"}},
		{ann, "POST", "/v1/visitor/page", map[string]string{"site": "demo", "url": "http://" + sick.http + "/demo/"}},
	} {
		var p *problem
		if err := c.who.once(t.Context(), sick.http, c.method, c.path, c.body, nil); !errors.As(err, &p) || p.Status != http.StatusServiceUnavailable {
			t.Errorf("%s %s: %v, want to be sent to another node", c.method, c.path, err)
		}
	}
	if found, err := server.Doctor(t.Context(), server.Options{Dir: sick.dataDir}); !strings.Contains(fmt.Sprint(found), "fail the node is in quarantine: a row differs") {
		t.Errorf("doctor finds %v, %v", found, err)
	}
	check(as(leader, "default", "ACL", "DELUSER", "old"))
	check(as(leader, "default", "ACL", "SETUSER", "new", "on", ">secret", "+@all"))

	if out, err := parlor(t.Context(), "cluster", "reseed", "--data-dir", sick.dataDir); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	check(sick.waitReady(t.Context()))
	eventually(t, "the new user is let in", func() bool { return as(sick, "new", "PING") == nil })
	if as(sick, "old", "PING") == nil {
		t.Error("a user who was deleted is let in")
	}
	alice.hangUp()
	alice.hosts = []string{sick.http, sick.http, sick.http}
	alice.listen("/v1/socket")
	check(ann.once(t.Context(), sick.http, "POST", "/v1/visitor/messages", map[string]string{"client_id": "1", "text": "Hello"}, nil))
	if got := alice.collect("visitor", 1); got[0].Text != "Hello" {
		t.Errorf("alice reads %q", got[0].Text)
	}
}
