package api_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/parlorchat/parlor/api"
)

// TestADrainedNodeIsUsedAgain: who was sent away for maintenance may come back.
func TestADrainedNodeIsUsedAgain(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	visitor, page := w.stranger().visit("https://shop.example/")
	phone := visitor.dial("/v1/visitor/socket", "")
	phone.next()
	w.servers[0].Drain()
	phone.closedWith(4002)
	visitor.do("GET", "/v1/visitor/sync", nil).fails(503, "unavailable")
	w.stranger().do("GET", "/readyz", nil).fails(503, "unavailable")
	w.servers[0].Resume()
	w.stranger().do("GET", "/readyz", nil).ok()
	visitor.dial("/v1/visitor/socket", "").next()
	if got := visitor.poll("/v1/visitor/sync", page.Epoch, page.Seq, 0.01); got.Reset {
		t.Errorf("the poll was answered with %+v", got)
	}
}

// TestAStaleNodeSendsThoseWhoListenElsewhere: they would wait there, and take it that nothing happens.
func TestAStaleNodeSendsThoseWhoListenElsewhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	var stale atomic.Bool
	w.serve(w.group.members[0], func(c *api.Config) { c.Stale = stale.Load })
	visitor, page := w.stranger().at(1).visit("https://shop.example/")
	phone := visitor.dial("/v1/visitor/socket", "")
	at := phone.next()
	answered := visitor.polling("/v1/visitor/sync", at.Epoch, at.Seq)

	stale.Store(true)
	phone.closedWith(4002)
	answered()
	w.servers[1].Drain()
	w.servers[1].Resume() // which ends the operator's reason only
	if p := visitor.do("GET", "/v1/visitor/sync", nil).fails(503, "unavailable"); !strings.Contains(p.Detail, "behind the others") {
		t.Errorf("he is told %q", p.Detail)
	}
	visitor.do("GET", "/readyz", nil).fails(503, "unavailable")

	stale.Store(false)
	eventually(t, "it is ready", func() bool { return visitor.do("GET", "/readyz", nil).status == 200 })
	visitor.dial("/v1/visitor/socket", fmt.Sprintf("?epoch=%s&since=%d", page.Epoch, page.Seq)).next()
}

// TestReadyzTellsWhatIsMissing: an operator asks why, a load balancer whether
// it is the leader.
func TestReadyzTellsWhatIsMissing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	leads := false
	w.serve(w.group.members[0], func(c *api.Config) { c.Leads = func() bool { return leads } })
	ask := func(query string) *answer { return w.stranger().at(1).do("GET", "/readyz"+query, nil) }
	ask("?role=leader").fails(503, "unavailable")
	ask("?role=king").fails(422, "invalid_request")
	leads = true
	ask("?role=leader").ok()

	if got := string(ask("?verbose").ok().body); !strings.HasSuffix(got, "\nready\n") || strings.Contains(got, "[-]") {
		t.Errorf("a node that is ready says %q", got)
	}
	w.servers[1].Drain()
	got := ask("?verbose")
	if text := string(got.body); got.status != 503 || !strings.HasPrefix(text, "[-] takes clients: ") || !strings.Contains(text, "[+] a majority answers") {
		t.Errorf("a drained node says %d %q", got.status, text)
	}
}

// TestANodeThatWasAwayTakesNoWriteOfAnEndedSession: it knows neither that the session has ended, nor of the new password.
func TestANodeThatWasAwayTakesNoWriteOfAnEndedSession(t *testing.T) {
	t.Parallel()
	for name, away := range map[string]func(*api.Config){
		"it is stale":    func(c *api.Config) { c.Stale = func() bool { return true } },
		"it is starting": func(c *api.Config) { c.Ready = func() error { return errors.New("this node is starting") } },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 2)
			w.serve(w.group.members[1], away)
			alice, thief := w.login("alice"), w.login("alice")
			thief.at(2).do("PUT", "/v1/me/status", object{"status": "away"}).ok()
			w.group.members[1].pause()
			thief.do("POST", "/v1/logout", nil).ok()
			thief.at(2).do("PUT", "/v1/me/status", object{"status": "online"}).fails(401, "unauthorized")

			w.group.members[1].pause()
			alice.do("PUT", "/v1/me/password", object{"old": password, "new": "another long password"}).ok()
			w.stranger().at(2).do("POST", "/v1/login", object{"login": "alice", "password": password}).fails(401, "unauthorized")
		})
	}
}
