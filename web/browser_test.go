package web_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/node/server"
	"github.com/parlorchat/parlor/testdata/long"
	"github.com/parlorchat/parlor/testdata/ports"
	"github.com/parlorchat/parlor/web"
	"github.com/parlorchat/parlor/web/webtest"
)

// pictures is a folder for what the browser showed; unset in ordinary runs.
func pictures() string { return os.Getenv("PARLOR_TEST_PICTURES") }

// shop is a small site with one agent, as commands.
var shop = [][]string{
	{"SITE.CREATE", "demo", "NAME", "Demo"},
	{"DEPARTMENT.CREATE", "sales", "demo", "NAME", "Sales"},
	{"AGENT.CREATE", "alice", "demo", "NAME", "Alice", "PASSWORD", "parlor-demo", "ROLE", "admin", "MAX-CHATS", "5", "DEPARTMENTS", "sales"},
	{"SITE.SET", "demo", "campaigns", "default", `{
		"id": "default", "name": "Shop",
		"button": {"text": "Chat with us", "color": "#0b6bcb", "position": "bottom-right"},
		"window": {"title": "Ember & Oak", "greeting": "Hello! How can we help?", "color": "#0b6bcb"},
		"prechat": {"enabled": true, "fields": [
			{"id": "name", "type": "text", "label": "Your name", "required": true},
			{"id": "email", "type": "email", "label": "E-mail"},
			{"id": "question", "type": "textarea", "label": "What is it about?"}]}}`},
}

// member is one node, in this process.
type member struct {
	t     *testing.T
	o     server.Options
	url   string
	resp  string // address of its Redis protocol
	setup string // the one-time token
	stop  func()
}

func startMember(t *testing.T) *member {
	t.Helper()
	m := &member{t: t, o: server.Options{
		Dir: t.TempDir(), HTTP: ports.Free(t), RESP: "127.0.0.1:0", Cluster: ports.Free(t),
		Demo: "demo", Seed: shop, NoRateLimits: true, Log: slog.New(slog.DiscardHandler),
	}}
	formed, err := server.Form(context.Background(), m.o)
	if err != nil {
		t.Fatal(err)
	}
	m.setup = formed.SetupToken
	m.start()
	t.Cleanup(func() { m.stop() })
	return m
}

func (m *member) start() {
	m.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	ready := make(chan [2]string, 1)
	ended := make(chan error, 1)
	m.o.Ready = func(httpAddr, respAddr, _ string) { ready <- [2]string{httpAddr, respAddr} }
	go func() { ended <- server.Run(ctx, m.o) }()
	m.stop = func() {
		cancel()
		if err := <-ended; err != nil {
			m.t.Errorf("the node ended: %v", err)
		}
		m.stop = func() {}
	}
	select {
	case at := <-ready:
		// The same address after a restart, as in real life.
		m.o.HTTP, m.url, m.resp = at[0], "http://"+at[0], at[1]
	case err := <-ended:
		cancel()
		m.stop = func() {}
		m.t.Fatalf("the node did not start: %v", err)
	}
}

func (m *member) restart(t *testing.T) {
	t.Helper()
	m.stop()
	m.start()
}

// TestFirstChatInTheDemoShop: a visitor, an agent, and a node that is restarted
// while they talk.
func TestFirstChatInTheDemoShop(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a browser")
	}
	m := startMember(t)
	webtest.FirstChat(t, webtest.Target{
		Shop: m.url + "/demo/", Next: m.url + "/demo/pricing", Console: m.url + "/console/",
		Login: "alice", Password: "parlor-demo",
		Typing: true, Restart: m.restart, Pictures: pictures(),
	})
}

// TestOwnerSetsUp: the link that a new server prints, its form, and the console
// after it, with the line that the owner is to paste.
func TestOwnerSetsUp(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a browser")
	}
	m := startMember(t)
	owner := webtest.Open(t).Tab("the owner")
	owner.Go(m.url + "/console/#setup=" + m.setup)
	for _, field := range [][2]string{{"siteName", "My shop"}, {"site", "shop"}, {"name", "Olga"}, {"login", "olga"}, {"password", "correct horse"}} {
		owner.Type(owner.Page, "[name="+field[0]+"]", field[1])
	}
	owner.Enter()
	owner.Until("to be online", owner.Page, `document.querySelector(".status select")?.value === "online" && location.hash === ""`)
	owner.Until("the snippet", owner.Page, fmt.Sprintf(`document.querySelector("pre")?.innerText === %q`, `<script async src="`+m.url+`/w/shop.js"></script>`))
	owner.Picture(pictures(), "owner")

	owner.Click(owner.Page, ".side button", "Settings")
	owner.Click(owner.Page, ".filter button", "Site")
	owner.Click(owner.Page, ".settings button", "Change")
	owner.Type(owner.Page, "[name=chats_days]", "90")
	owner.Enter()
	owner.Until("how long chats are kept", owner.Page, `!document.querySelector("dialog") && [...document.querySelectorAll(".settings dd")].map((d) => d.innerText).join() === "30 days,90 days,for ever,30 days"`)
	owner.Picture(pictures(), "owner-settings")
	owner.Clean()
}

// TestWidgetOnACustomersPage: the snippet with several hosts, of which the first
// is dead, on a page of another site that has a strict policy of its own.
func TestWidgetOnACustomersPage(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a browser")
	}
	m := startMember(t)
	dead := "http://" + ports.Free(t)
	hosts := []string{dead, m.url}
	snippet, err := web.Snippet("demo", hosts)
	if err != nil {
		t.Fatal(err)
	}
	script := strings.TrimSuffix(strings.TrimPrefix(snippet, "<script>"), "</script>")
	customer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		allowed := strings.Join(hosts, " ")
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; img-src data:; script-src "+allowed+" "+webtest.ScriptHash(script)+"; connect-src "+allowed+"; frame-src "+allowed)
		fmt.Fprintf(w, `<!doctype html><html lang="zh"><link rel="icon" href="data:,"><title>%s</title><body><h1>A page</h1>%s</body></html>`, r.URL.Path, snippet)
	}))
	defer customer.Close()

	page := strings.Replace(customer.URL, "127.0.0.1", "localhost", 1)
	browser := webtest.Open(t)
	visitor := browser.Tab("the visitor")
	visitor.Lenient()
	visitor.Go(page + "/first")
	visitor.Until("the button", visitor.Page, `!!document.querySelector("#parlor")`)
	visitor.Until("calls to be taken", visitor.Page, `Parlor("open") instanceof Promise`)
	visitor.Until("the window in the page's language", visitor.Window, `document.documentElement.lang === "zh-CN" && !!document.querySelector("form")`)
	visitor.Picture(pictures(), "customer")

	// On a phone the window takes the whole screen, and gives it back.
	visitor.Size(390, 760)
	visitor.Until("the window to fill the screen", visitor.Window, `innerWidth === 390 && innerHeight === 760`)
	visitor.Picture(pictures(), "phone")

	// Nobody is there: he leaves a message, first without an address.
	visitor.Type(visitor.Window, "[name=message]", "Please write back")
	visitor.Click(visitor.Window, "form button", "发送留言")
	visitor.Until("to be told what is missing", visitor.Window, `document.activeElement.name === "email" && document.activeElement.getAttribute("aria-invalid") === "true"`)
	visitor.Type(visitor.Window, "[name=email]", "ada@example.com")
	visitor.Click(visitor.Window, "form button", "发送留言")
	visitor.Until("the thanks", visitor.Window, `document.querySelector("h2").innerText === "谢谢您"`)

	visitor.Click(visitor.Window, "header button", "关闭聊天窗口")
	visitor.Until("the button to be back", visitor.Page, `document.querySelector("#parlor").getBoundingClientRect().width > 50`)
	visitor.Size(1280, 900)

	// Walking on inside an application counts as a page view.
	if _, err := visitor.Page(`history.pushState(null, "", "/second")`); err != nil {
		t.Fatal(err)
	}
	agent := browser.Tab("the agent")
	webtest.SignIn(agent, m.url+"/console/", "alice", "parlor-demo")
	agent.Until("the visitor on his second page", agent.Page, fmt.Sprintf(`[...document.querySelectorAll("td.page")].some((e) => e.title === %q)`, page+"/second"))
	agent.Click(agent.Page, "tbody .link", "")
	agent.Until("the message that was left", agent.Page, `document.querySelector(".details").innerText.includes("Please write back")`)
	visitor.Clean()
	agent.Clean()
}

// hearInvitations opens a page of the shop that notes in heard what its visitor is
// invited with.
func hearInvitations(browser *webtest.Browser, name, url string) *webtest.Tab {
	tab := browser.Tab(name)
	tab.Go(url)
	tab.Until("the widget", tab.Page, `!!document.querySelector("#parlor") && (window.heard || (window.heard = [], Parlor("on", "invitation", (i) => heard.push(i.text))), true)`)
	return tab
}

// storeInvitation stores a rule, in the console of an agent who has signed in.
func storeInvitation(t *testing.T, agent *webtest.Tab, id, rule string) {
	t.Helper()
	put := fmt.Sprintf(`window.stored = false, fetch("/v1/config/invitations/%s", {method: "PUT", headers: {Authorization: "Bearer " + sessionStorage.getItem("parlor-console"), "Content-Type": "application/json"},
		body: JSON.stringify(%s)}).then((r) => { window.stored = r.ok }), true`, id, rule)
	if _, err := agent.Page(put); err != nil {
		t.Fatal(err)
	}
	agent.Until("the rule to be stored", agent.Page, `window.stored`)
}

// writeInvitation writes a rule on the console's page for it, and tries it with
// the visitor who is there before it is stored.
func writeInvitation(admin *webtest.Tab, shop string) {
	admin.Click(admin.Page, ".side button", "Settings")
	admin.Click(admin.Page, ".filter button", "Invitations")
	admin.Click(admin.Page, ".settings header button", "Add invitation")
	admin.Until("the first field to have the focus", admin.Page, `document.activeElement.name === "name"`)
	admin.Type(admin.Page, "[name=name]", "Ask about prices")
	admin.Type(admin.Page, "[name=text]", "About prices?")
	admin.Click(admin.Page, ".group button", "Add condition")
	admin.Choose(`[name="when.all[0].field"]`, "page.path")
	admin.Choose(`[name="when.all[0].op"]`, "regex")
	admin.Type(admin.Page, `[name="when.all[0].value"]`, "^/demo/(pricing")
	admin.Click(admin.Page, "form button", "Save")
	admin.Until("to hear what is wrong with the condition", admin.Page, `document.activeElement.name === "when.all[0].value" && document.querySelector(".leaf .wrong").innerText.includes("missing closing )")`)
	admin.Refused(http.StatusUnprocessableEntity)
	admin.Type(admin.Page, `[name="when.all[0].value"]`, ")$")

	try := func(page, outcome, found string) {
		admin.Type(admin.Page, `[name="try.page.url"]`, page)
		admin.Enter()
		admin.Until("the explanation with "+found, admin.Page, fmt.Sprintf(`document.querySelector(".trace[open]")?.innerText.replace(/\s+/g, " ").startsWith(%q) && document.querySelector(".trace[open] li").innerText.includes(%q)`, outcome, found))
	}
	visitor, _ := admin.Page(`document.querySelector("#f-try").options[1]?.value`)
	admin.Choose("#f-try", strings.Trim(string(visitor), `"`))
	try("", "✗", "/demo/")
	try(shop+"pricing", "✓", "/demo/pricing")
	admin.Picture(pictures(), "settings-try")
	admin.Click(admin.Page, "form button", "Save")
	admin.Until("the rule in the list", admin.Page, `document.activeElement.innerText === "Ask about prices" && !!document.activeElement.closest("tr")`)
	admin.Picture(pictures(), "settings")
}

// TestInvitationsInTwoTabs: what a rule says of one page comes up there, not in
// another tab of the visitor's; what an agent says comes up in both.
func TestInvitationsInTwoTabs(t *testing.T) {
	long.Test(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a browser")
	}
	m := startMember(t)
	browser := webtest.Open(t)
	shop := hearInvitations(browser, "the visitor", m.url+"/demo/")
	agent := browser.Tab("the agent")
	webtest.SignIn(agent, m.url+"/console/", "alice", "parlor-demo")
	writeInvitation(agent, m.url+"/demo/")
	pricing := hearInvitations(browser, "the visitor's other tab", m.url+"/demo/pricing")

	agent.Click(agent.Page, ".side button", "Visitors")
	agent.Click(agent.Page, "tbody button", "Invite")
	agent.Click(agent.Page, "dialog button", "Send")
	pricing.Until("the agent's invitation", pricing.Page, `heard.length > 0 && !heard.at(-1).includes("prices")`)
	shop.Until("the agent's invitation alone", shop.Page, `heard.length === 1 && !heard[0].includes("prices")`)
	agent.Clean()
	shop.Clean()
	pricing.Clean()
}

// TestAnInvitationWaitsOverPages: a delay that was not over on one page goes on
// on the next, and when it is over the page shows the invitation.
func TestAnInvitationWaitsOverPages(t *testing.T) {
	long.Test(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a browser")
	}
	m := startMember(t)
	browser := webtest.Open(t)
	agent := browser.Tab("the agent")
	webtest.SignIn(agent, m.url+"/console/", "alice", "parlor-demo")
	storeInvitation(t, agent, "anywhere", `{text: "Still looking?", when: {}, delay_s: 3600}`)
	visitor := hearInvitations(browser, "the visitor", m.url+"/demo/")

	walk := func(path string) {
		t.Helper()
		if _, err := visitor.Page(fmt.Sprintf(`history.pushState(null, "", %q)`, path)); err != nil {
			t.Fatal(err)
		}
	}
	// The hour becomes a second, which counts from the first page.
	storeInvitation(t, agent, "anywhere", `{text: "Still looking?", when: {}, delay_s: 1}`)
	walk("/demo/second")
	visitor.Until("what waited since the first page", visitor.Page, `heard.includes("Still looking?")`)

	storeInvitation(t, agent, "third", `{text: "Found it?", when: {field: "page.path", op: "is", value: "/demo/third"}, delay_s: 1}`)
	walk("/demo/third")
	visitor.Until("what waits on this page", visitor.Page, `heard.includes("Found it?")`)
	agent.Clean()
	visitor.Clean()
}
