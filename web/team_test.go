package web_test

import (
	"strconv"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
	"github.com/parlorchat/parlor/web/webtest"
)

// TestAnAdminRunsTheTeam on the console: he adds a colleague, who signs in and
// chooses a password of her own, and shuts her out again. Each sees what the other
// does, and what is wrong is said beside the field.
func TestAnAdminRunsTheTeam(t *testing.T) {
	long.Test(t)
	t.Parallel()
	if testing.Short() {
		t.Skip("starts a browser")
	}
	m := startMember(t)
	browser := webtest.Open(t)
	alice, carol := browser.Tab("the admin"), browser.Tab("the new agent")
	webtest.SignIn(alice, m.url+"/console/", "alice", "parlor-demo")
	alice.Click(alice.Page, ".side button", "Team")
	shows := func(name, what string) {
		t.Helper()
		alice.Until(name+" with "+what, alice.Page, `!document.querySelector("dialog") && [...document.querySelectorAll(".team tr")].some((r) => r.innerText.includes(`+strconv.Quote(name)+`) && r.innerText.includes(`+strconv.Quote(what)+`))`)
	}
	shows("Alice", "Admin")
	fill := func(tab *webtest.Tab, fields ...[2]string) {
		t.Helper()
		for _, f := range fields {
			tab.Until("the field to be empty", tab.Page, `(() => { document.querySelector("[name=`+f[0]+`]").value = ""; return true })()`)
			tab.Type(tab.Page, "[name="+f[0]+"]", f[1])
		}
		tab.Enter()
	}

	alice.Tap(".team header button")
	alice.Until("the first field to have the focus", alice.Page, `document.activeElement.name === "name"`)
	fill(alice, [2]string{"name", "Carol"}, [2]string{"login", "carol"}, [2]string{"password", "a first one"})
	shows("Carol", "Offline")
	alice.Until("the focus to be back", alice.Page, `document.activeElement.innerText === "Add agent"`)
	webtest.SignIn(carol, m.url+"/console/", "carol", "a first one")
	carol.Until("a console without the team", carol.Page, `!document.querySelector(".side").innerText.includes("Team")`)
	shows("Carol", "Online")

	alice.Click(alice.Page, ".team .link", "Sales")
	fill(alice, [2]string{"name", "Sales and more"})
	shows("Carol", "Sales and more")

	carol.Tap(".top .me")
	own := [][2]string{{"old", "a first one"}, {"new", "one of her own"}, {"again", "one of her own"}}
	fill(carol, own...)
	carol.Until("the new password", carol.Page, `!document.querySelector("dialog") && !!document.querySelector(".bar.good")`)
	alice.Clean()
	carol.Clean()
	carol.Tap(".top .me")
	fill(carol, own...)
	carol.Until("to hear that it is another one now", carol.Page, `document.activeElement.name === "old" && document.querySelector("#f-old-wrong").innerText === "That is not your password."`)
	carol.Picture(pictures(), "team-password")

	alice.Tap(".team header button")
	fill(alice, [2]string{"name", "Carol"}, [2]string{"login", "carol"}, [2]string{"password", "a first one"})
	alice.Until("to hear that the login is taken", alice.Page, `document.activeElement.name === "login" && document.querySelector("#f-login-wrong").innerText === "This login is taken."`)
	alice.Picture(pictures(), "team-taken")
	alice.Click(alice.Page, "dialog button", "Cancel")
	alice.Click(alice.Page, ".team .link", "Alice")
	alice.Click(alice.Page, "dialog button", "Disable")
	alice.Click(alice.Page, "dialog button.main", "Disable")
	alice.Until("to hear that somebody has to be admin", alice.Page, `document.querySelector("dialog .wrong").innerText.startsWith("Somebody has to be admin")`)
	alice.Picture(pictures(), "team-last")
	alice.Click(alice.Page, "dialog button", "Cancel")

	alice.Click(alice.Page, ".team .link", "Carol")
	alice.Picture(pictures(), "team-edit")
	alice.Click(alice.Page, "dialog button", "Disable")
	alice.Click(alice.Page, "dialog button.main", "Disable")
	shows("Carol", "Disabled")
	carol.Until("to be signed out", carol.Page, `!!document.querySelector(".entry")`)
	fill(carol, [2]string{"login", "carol"}, [2]string{"password", "one of her own"})
	carol.Until("to hear why", carol.Page, `document.querySelector(".entry .wrong").innerText.startsWith("This account is disabled")`)
	alice.Picture(pictures(), "team")
}
