package api_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/core"
)

// left is an offline message as agents see it.
type left struct {
	ID, Visitor, Status, Name, Email string
	Fields                           map[string]string
	PageURL                          string `json:"page_url"`
	CreatedAt                        int64  `json:"created_at"`
	DoneAt                           int64  `json:"done_at"`
	DoneBy                           string `json:"done_by"`
}

// leaves lets a visitor leave a message, and gives its id.
func (a *actor) leaves(text string) string {
	a.w.t.Helper()
	var made struct{ ID string }
	a.do("POST", "/v1/visitor/offline-messages", object{"fields": object{"name": "Vera", "email": "vera@example.com", "message": text}}).ok(&made)
	return made.ID
}

// offline reads the messages that were left.
func (a *actor) offline(query string) []left {
	a.w.t.Helper()
	var list struct {
		Messages []left `json:"offline_messages"`
	}
	a.do("GET", "/v1/offline-messages"+query, nil).ok(&list)
	return list.Messages
}

// TestMessagesLeftWhileNobodyIsThere: a visitor leaves two, an agent sees to
// them, a colleague follows, and the visitor has his data removed.
func TestMessagesLeftWhileNobodyIsThere(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	vera, page := w.stranger().visit("https://shop.example/prices")
	first := vera.leaves("How much is the red one?")
	w.group.advance(1000)
	_, _ = vera.visit("https://shop.example/delivery")
	again := vera.with("Idempotency-Key", "0123456789abcdef")
	second := again.leaves("Do you deliver?")
	if again.at(1).leaves("Do you deliver?") != second || first == second {
		t.Fatalf("left %s, then %s", first, second)
	}

	alice, bob := w.login("alice"), w.login("bob").at(1)
	open := alice.offline("?status=open")
	if len(open) != 2 || open[0].ID != second || open[1].ID != first {
		t.Fatalf("alice finds %+v", open)
	}
	if m := open[1]; m.Visitor != page.Visitor.ID || m.Name != "Vera" || m.Email != "vera@example.com" || m.Fields["message"] != "How much is the red one?" ||
		m.PageURL != "https://shop.example/prices" || m.CreatedAt != open[0].CreatedAt-1000 {
		t.Fatalf("the first message: %+v", m)
	}

	socket := bob.dial("/v1/socket", "")
	socket.next()
	hears := func(typ, id, status string) {
		t.Helper()
		var data struct{ Message left }
		if f := socket.frame(typ); json.Unmarshal(f.Data, &data) != nil || data.Message.ID != id || data.Message.Status != status {
			t.Fatalf("bob hears %s", f.Data)
		}
	}
	var done left
	alice.do("POST", "/v1/offline-messages/"+first+"/done", nil).ok(&done)
	if done.Status != "done" || done.DoneBy != "alice" || done.DoneAt == 0 {
		t.Fatalf("done: %+v", done)
	}
	hears("offline_message.updated", first, "done")
	if open, all := bob.offline("?status=open"), bob.offline(""); len(open) != 1 || open[0].ID != second || len(all) != 2 || all[1].ID != first {
		t.Fatalf("bob finds %+v of %+v", open, all)
	}
	bob.do("POST", "/v1/offline-messages/"+first+"/reopen", nil).ok()
	hears("offline_message.updated", first, "open")
	w.group.advance(1000)
	third := vera.leaves("Hello?")
	hears("offline_message.created", third, "open")

	var found struct{ Visitors []core.Visitor }
	alice.do("GET", "/v1/visitors?email=Vera@Example.com", nil).ok(&found)
	if len(found.Visitors) != 1 || found.Visitors[0].ID != page.Visitor.ID {
		t.Fatalf("by her address alice finds %+v", found)
	}
	visitor := "/v1/visitors/" + page.Visitor.ID
	bob.do("DELETE", visitor, nil).fails(403, "forbidden")
	alice.do("DELETE", visitor, nil).ok()
	alice.do("DELETE", visitor, nil).fails(404, "not_found")
	hears("offline_message.removed", third, "open")
	if all := alice.offline(""); len(all) != 0 {
		t.Fatalf("after the visitor was removed: %+v", all)
	}
	alice.do("POST", "/v1/offline-messages/"+first+"/done", nil).fails(404, "not_found")
}

// TestWhoMaySeeOfflineMessages: the agents of the site.
func TestWhoMaySeeOfflineMessages(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	hash := passwordHash()
	w.run(core.SiteCreate{ID: "other"}.Args(), core.AgentCreate{ID: "olga", Site: "other", PasswordHash: hash, Role: core.RoleAdmin}.Args())
	vera, _ := w.stranger().visit("https://shop.example/")
	id := vera.leaves("Hello?")
	olga := w.login("olga")
	if all := olga.offline(""); len(all) != 0 {
		t.Fatalf("olga finds %+v", all)
	}
	olga.do("POST", "/v1/offline-messages/"+id+"/done", nil).fails(404, "not_found")
	vera.do("GET", "/v1/offline-messages", nil).fails(401, "unauthorized")
	w.login("bob").do("GET", "/v1/offline-messages?status=read", nil).fails(422, "invalid_request")
}

// TestTheOfflineFormIsChecked against the campaign's fields, and what it says
// is there for rules.
func TestTheOfflineFormIsChecked(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	vera, page := w.stranger().visit("https://shop.example/")
	// As long as the window lets him write, in whatever script.
	long := strings.Repeat("茶", 4000)
	vera.leaves("call me")
	vera.leaves(long)
	var detail struct{ Vars map[string]string }
	alice := w.login("alice")
	alice.do("GET", "/v1/visitors/"+page.Visitor.ID, nil).ok(&detail)
	if detail.Vars["offline.message"] != long || alice.offline("")[0].Fields["message"] != long {
		t.Fatalf("of a long message %d bytes are left", len(detail.Vars["offline.message"]))
	}
	for location, fields := range map[string]object{
		"body.fields.message": {"name": "Vera", "email": "vera@example.com", "message": long + "!"},
		"body.fields.email":   {"name": "Vera", "email": "vera", "message": "call me"},
		"body.fields.shoes":   {"name": "Vera", "email": "vera@example.com", "message": "call me", "shoes": "44"},
	} {
		if p := vera.do("POST", "/v1/visitor/offline-messages", object{"fields": fields}).fails(422, "invalid_request"); !hasLocation(p, location) {
			t.Errorf("%s: %+v", location, p.Errors)
		}
	}

	// A form on which nothing is required, with an address under another name.
	w.run(core.SiteSet{Site: "shop", Kind: "campaigns", ID: "default",
		Document: []byte(`{"offline": {"fields": [{"id": "reach", "type": "email", "label": "Address"}, {"id": "what", "label": "What"}]}}`)}.Args())
	vera.do("POST", "/v1/visitor/offline-messages", object{"fields": object{"what": " "}}).fails(422, "invalid_request")
	vera.do("POST", "/v1/visitor/offline-messages", object{"fields": object{"reach": "v@example.com"}}).ok()
	if m := alice.offline("")[0]; m.Email != "v@example.com" || len(m.Fields) != 1 {
		t.Fatalf("%+v", m)
	}

	// Who has as many variables as he may have leaves his message all the same.
	full, _ := w.stranger().visit("https://shop.example/")
	many := object{}
	for i := range core.MaxVars {
		many[fmt.Sprint("v", i)] = "x"
	}
	full.do("PUT", "/v1/visitor/variables", many).ok()
	full.do("POST", "/v1/visitor/offline-messages", object{"fields": object{"what": "a lamp"}}).ok()
	if m := alice.offline("")[0]; m.Fields["what"] != "a lamp" {
		t.Fatalf("%+v", m)
	}
}
