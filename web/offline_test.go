package web_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/testdata/long"
	"github.com/parlorchat/parlor/web/webtest"
)

// admin sends a command as somebody with a Redis client does; it must succeed.
func (m *member) admin(command string) {
	m.t.Helper()
	conn, err := net.Dial("tcp", m.resp)
	if err != nil {
		m.t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	fmt.Fprintf(conn, "%s\r\n", command)
	if reply, err := bufio.NewReader(conn).ReadString('\n'); err != nil || strings.HasPrefix(reply, "-") {
		m.t.Fatalf("%s: %s %v", command, reply, err)
	}
}

// TestMessagesLeftInTheWidget: a visitor leaves two while nobody is there, and a
// webhook tells the company's mail system. An agent comes and sees to them, which
// a colleague sees, until the visitor has his data removed.
func TestMessagesLeftInTheWidget(t *testing.T) {
	long.Test(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a browser")
	}
	m := startMember(t)
	heard := make(chan core.OfflineMessage, 10)
	mail := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var event struct {
			Data struct{ Data core.OfflineData }
		}
		if body, err := io.ReadAll(r.Body); err != nil || json.Unmarshal(body, &event) != nil || event.Data.Data.Message == nil {
			t.Errorf("the webhook got %s, %v", body, err)
			return
		}
		heard <- *event.Data.Data.Message
	}))
	defer mail.Close()
	m.admin(`AGENT.CREATE bob demo NAME Bob PASSWORD parlor-demo DEPARTMENTS sales`)
	m.admin(`SITE.SET demo webhooks mail '{"url": "` + mail.URL + `", "secret": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "events": ["offline_message.created"], "allow_private": true}'`)

	browser := webtest.Open(t)
	visitor := browser.Tab("the visitor")
	visitor.Go(m.url + "/demo/pricing")
	visitor.Until("the widget", visitor.Page, `!!document.querySelector("#parlor")`)
	visitor.Tap("#parlor")
	visitor.Type(visitor.Window, "[name=name]", "Ada")
	visitor.Type(visitor.Window, "[name=email]", "ada@example.com")
	visitor.Type(visitor.Window, "[name=message]", "Do you have a bigger grinder?\nOurs is too small.")
	visitor.Picture(pictures(), "offline-form")
	visitor.Click(visitor.Window, "form button", "Send message")
	visitor.Until("the thanks", visitor.Window, `document.querySelector("h2").innerText === "Thank you"`)
	visitor.Picture(pictures(), "offline-sent")
	visitor.Click(visitor.Window, "main button", "Write another message")
	visitor.Until("the form, which knows him", visitor.Window, `document.querySelector("[name=email]")?.value === "ada@example.com" && document.activeElement.name === "message"`)
	visitor.Type(visitor.Window, "[name=message]", "And in red?")
	visitor.Click(visitor.Window, "form button", "Send message")
	visitor.Until("the thanks again", visitor.Window, `document.querySelector("h2").innerText === "Thank you"`)
	first, second := <-heard, <-heard
	if first.Fields["message"] != "Do you have a bigger grinder?\nOurs is too small." || second.Fields["message"] != "And in red?" || second.Email != "ada@example.com" {
		t.Errorf("the webhook got %+v, then %+v", first, second)
	}

	inbox := func(agent *webtest.Tab, what, texts string) {
		t.Helper()
		agent.Until(what, agent.Page, fmt.Sprintf(`[...document.querySelectorAll(".letter > p:first-of-type")].map((e) => e.innerText.split("\n")[0]).join("|") === %q`, texts))
	}
	open := func(agent *webtest.Tab, n int) {
		t.Helper()
		agent.Until("the number of open messages", agent.Page, fmt.Sprintf(`[...document.querySelectorAll(".side .all")].some((e) => e.innerText.match(/Offline messages\s+%d$/))`, n))
	}
	alice, bob := browser.Tab("alice"), browser.Tab("bob")
	webtest.SignIn(alice, m.url+"/console/", "alice", "parlor-demo")
	webtest.SignIn(bob, m.url+"/console/", "bob", "parlor-demo")
	for _, agent := range []*webtest.Tab{alice, bob} {
		open(agent, 2)
		agent.Click(agent.Page, ".side .all", "Offline messages")
		inbox(agent, "both messages", "And in red?|Do you have a bigger grinder?")
	}
	alice.Until("the way to answer", alice.Page, `document.querySelector(".letter .choice a").href.startsWith("mailto:ada@example.com?subject=Re%3A%20And%20in%20red%3F&body=")`)
	alice.Picture(pictures(), "inbox")
	alice.Click(alice.Page, ".letter button", "Mark as done")
	inbox(bob, "what is left to do", "Do you have a bigger grinder?")
	open(bob, 1)
	bob.Click(bob.Page, ".filter button", "Done")
	inbox(bob, "what alice has done", "And in red?")
	bob.Until("that it was alice", bob.Page, `document.querySelector(".letter").innerText.includes("Done by Alice")`)
	bob.Click(bob.Page, ".letter .link", "Ada")
	bob.Until("who wrote it", bob.Page, `document.querySelector(".details h2")?.innerText === "Ada"`)
	bob.Picture(pictures(), "inbox-done")
	bob.Click(bob.Page, ".letter button", "Reopen")
	open(alice, 2)

	visitor.Clean()
	bob.Clean()
	m.admin("VISITOR.REMOVE " + first.Visitor)
	open(alice, 0)
	inbox(alice, "nothing", "")
	alice.Clean()
}
