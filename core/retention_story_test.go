package core_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/testdata/long"
)

const aDay = 24 * time.Hour

// keeps says for how long the shop is to keep what.
func (w *world) keeps(doc string) {
	w.Helper()
	w.ok(core.SiteSet{Site: "shop", Kind: "retention", ID: "default", Document: []byte(doc)}.Args())
}

// chatted lets a visitor write something in a chat, which ends.
func (w *world) chatted(visitor, text string) {
	w.Helper()
	w.asks(visitor, core.ChatChatting)
	w.ok(core.ChatSend{Chat: "chat-" + visitor, From: core.Party{Type: core.FromVisitor}, Text: text}.Args())
	w.ok(core.ChatEnd{Chat: "chat-" + visitor, By: core.Party{Type: core.FromVisitor}}.Args())
}

// asksInWriting lets a visitor leave a message as the API does.
func (w *world) asksInWriting(visitor, text string) {
	w.Helper()
	w.ok(core.OfflineCreate{Visitor: visitor, ID: "from-" + visitor, Fields: map[string]string{"message": text}}.Args())
	w.ok(core.VisitorUpdate{ID: visitor, Vars: map[string]string{core.OfflineVar + "message": text}}.Args())
}

// known checks which visitors the shop still knows.
func (w *world) known(when string, want ...string) {
	w.Helper()
	list, _, err := core.ListVisitors(w.View(), "shop", core.VisitorFilter{}, "", core.MaxPage)
	if err != nil {
		w.Fatal(err)
	}
	got := []string{}
	for _, v := range list {
		got = append(got, v.ID)
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.Fatalf("%s the shop knows %v, want %v", when, got, want)
	}
}

// written says in how many rows of the table a text is, once a checkpoint has
// cleared away.
func (w *world) written(text string) (rows int) {
	w.State.Rows.Collect()
	w.State.Rows.Ascend(nil, nil, func(key, value []byte) bool {
		if strings.Contains(string(key)+string(value), text) {
			rows++
		}
		return true
	})
	return rows
}

func TestWhoOnlyLookedAtPagesIsForgotten(t *testing.T) {
	w := newWorld(t)
	w.agent("alice", 1)
	for _, v := range []string{"customer", "looker", "regular", "writer"} {
		w.visitor(v)
	}
	w.chatted("customer", "hello")
	w.asksInWriting("writer", "hello")
	w.tick(20 * aDay)
	w.ok(core.VisitorPage{ID: "regular", URL: "https://shop/"}.Args())
	w.tick(10*aDay - time.Minute)
	w.known("after less than 30 days", "customer", "looker", "regular", "writer")
	w.happened()
	w.tick(61 * time.Minute)
	w.expect(core.EventVisitorRemoved)
	w.known("after 30 days", "customer", "regular", "writer")
	w.tick(3 * 365 * aDay)
	w.known("after years, and nobody has said how long chats are kept,", "customer", "writer")
}

func TestAdminHasChatsDeletedAfterTwoWeeks(t *testing.T) {
	w := newWorld(t)
	w.agent("alice", 3)
	for _, v := range []string{"vera", "victor", "viola"} {
		w.visitor(v)
	}
	w.asks("victor", core.ChatChatting)
	w.asks("viola", core.ChatChatting)
	w.chatted("vera", "my secret")
	w.keeps(`{"chats_days": 14}`)

	// Victor never closes his window. Viola has hers open for a week.
	present := func(d time.Duration, visitors ...string) {
		t.Helper()
		w.Advance(d)
		w.ok(core.VisitorSeen{IDs: visitors}.Args())
		w.ok(core.AgentSeen{IDs: []string{"alice"}}.Args())
		w.tick(0)
	}
	present(7*aDay, "victor", "viola")
	w.ok(core.ChatEnd{Chat: "chat-viola", By: core.Party{Type: core.FromAgent, ID: "alice"}}.Args())
	present(7*aDay-time.Minute, "victor")
	if w.written("my secret") == 0 {
		t.Fatal("the chat is gone too early")
	}
	w.happened()
	present(61*time.Minute, "victor")
	w.expect(core.EventChatRemoved)
	if n := w.written("my secret"); n > 0 {
		t.Fatalf("what vera wrote is still in %d rows", n)
	}
	w.with("chat-victor", "alice")
	if c := w.chat("chat-viola"); c.Status != core.ChatEnded {
		t.Fatalf("%+v", c)
	}
	w.known("after two weeks", "vera", "victor", "viola") // vera is kept for 30 days like everybody

	present(40*aDay, "victor")
	w.expect(core.EventChatRemoved, core.EventVisitorRemoved, core.EventVisitorRemoved)
	w.known("in the end", "victor")
	w.with("chat-victor", "alice")
}

func TestOfflineMessagesGoWithTheirCopies(t *testing.T) {
	w := newWorld(t)
	w.agent("alice", 1)
	w.visitor("vera")
	w.visitor("victor")
	w.chatted("victor", "hello")
	w.asksInWriting("vera", "my secret")
	w.asksInWriting("victor", "my secret")
	w.ok(core.OfflineStatus{Site: "shop", ID: "from-vera", Status: core.OfflineDone, By: "alice"}.Args())
	w.keeps(`{"offline_messages_days": 90, "visitors_days": 3}`)
	w.tick(time.Hour) // they close their windows
	w.tick(90*aDay - 2*time.Hour)
	w.known("after less than 90 days", "vera", "victor")
	w.happened()
	w.tick(2 * time.Hour)
	w.expect(core.EventOfflineRemoved, core.EventVisitorUpdated, core.EventOfflineRemoved, core.EventVisitorRemoved)
	w.known("after 90 days", "victor")
	if n := w.written("my secret"); n > 0 {
		t.Fatalf("what they left is still in %d rows", n)
	}
}

func TestErasedByHandIsGoneFromTheEventsInAMonth(t *testing.T) {
	w := newWorld(t)
	w.agent("alice", 1)
	w.visitor("vera")
	w.chatted("vera", "my secret")
	w.asksInWriting("vera", "my secret")
	message := int64(0)
	events, err := w.Events("shop", 0)
	for _, e := range events {
		if e.Type == core.EventMessageCreated {
			message = e.Seq
		}
	}
	if err != nil || message == 0 {
		t.Fatal(message, err)
	}
	// One consumer gives up on the message, another one was switched off long ago.
	w.ok(core.EventDead{Site: "shop", Consumer: "webhook.crm", Seq: message, Reason: "HTTP 500"}.Args())
	w.ok(core.EventAck{Site: "shop", Consumer: "old", Seq: 1}.Args())
	w.ok(core.VisitorRemove{ID: "vera"}.Args())
	w.tick(30*aDay - time.Minute)
	if n := w.written("my secret"); n == 0 {
		t.Fatal("consumers had less than 30 days to read the events")
	}
	w.tick(61 * time.Minute)
	if n := w.written("my secret"); n > 0 {
		t.Fatalf("what vera wrote is still in %d rows", n)
	}
	w.visitor("victor")
	if now, err := w.Events("shop", 0); err != nil || len(now) == 0 || now[0].Seq <= events[len(events)-1].Seq {
		t.Fatalf("%+v, %v: numbers of events go on", now, err)
	}
}

func TestAdminChangesHisMind(t *testing.T) {
	w := newWorld(t)
	w.agent("alice", 1)
	w.visitor("vera")
	w.visitor("victor")
	w.chatted("vera", "hello")
	w.chatted("victor", "hello")
	w.tick(40 * aDay) // both were looked at, and have a chat
	w.keeps(`{"visitors_days": 365}`)
	w.ok(core.ChatRemove{Chat: "chat-vera"}.Args())
	w.tick(aDay)
	w.known("as long as visitors are kept for a year", "vera", "victor")
	w.tick(325 * aDay)
	w.known("after a year", "victor")
	w.happened()
	w.ok(core.ChatRemove{Chat: "chat-victor"}.Args())
	w.expect(core.EventChatRemoved, core.EventVisitorRemoved) // nothing else has kept him

	w.visitor("viola")
	w.tick(100 * aDay)
	w.known("after 100 days", "viola")
	w.keeps(`{"visitors_days": 90}`)
	w.tick(0)
	w.known("when it is 90 days only")
}

func TestRetentionIsShownAsItIsInForce(t *testing.T) {
	w := newWorld(t)
	shows := func(want string) {
		t.Helper()
		one, ok, err := core.GetConfig(w.View(), "shop", "retention", "default")
		all, allErr := core.SiteConfig(w.View(), "shop", "retention")
		if err != nil || !ok || allErr != nil || len(all) != 1 || string(one.Document) != want || string(all[0].Document) != want {
			t.Fatalf("%s %v %v\nwant %s", one.Document, ok, err, want)
		}
		if r, err := core.GetRetention(w.View(), "shop"); err != nil || r.Rev != one.Rev() {
			t.Fatalf("revision %d (%v): %s", r.Rev, err, one.Document)
		}
	}
	shows(`{"id":"default","rev":0,"visitors_days":30,"events_days":30}`)
	set := core.SiteSet{Site: "shop", Kind: "retention", ID: "default", Document: []byte(`{"chats_days":7}`), Rev: ptr(int64(0))}
	w.ok(set.Args())
	shows(`{"id":"default","rev":2,"visitors_days":30,"chats_days":7,"events_days":7}`)
	w.fails(core.CodeConflict, "has revision 2", set.Args())
	w.fails(core.CodeInvalid, `with the id "default"`, core.SiteSet{Site: "shop", Kind: "retention", ID: "chats", Document: []byte(`{"chats_days":7}`)}.Args())
	w.ok(core.SiteUnset{Site: "shop", Kind: "retention", ID: "default"}.Args())
	shows(`{"id":"default","rev":0,"visitors_days":30,"events_days":30}`)

	// A later version may have stored what this one does not understand.
	w.visitor("vera")
	set.Document, set.Rev = []byte(`{"visitors_days":"until easter"}`), nil
	if err := w.Apply(set.Args()).Err(); err != nil {
		t.Fatal(err)
	}
	w.tick(1000 * aDay)
	w.known("as nobody knows for how long", "vera")
}

// TestYearsAreRemovedLittleByLittle: nobody has ever thought of it, and then
// somebody does.
func TestYearsAreRemovedLittleByLittle(t *testing.T) {
	long.Test(t)
	t.Parallel()
	w := newWorld(t)
	w.agent("alice", 1)
	w.keeps(`{"visitors_days": 36500}`)
	const all = 3000
	for i := range all {
		v := fmt.Sprint("v", i)
		w.visitor(v)
		if i%3 == 0 {
			w.chatted(v, "hello")
		}
	}
	w.tick(1000 * aDay)
	w.happened()
	w.ok(core.VisitorCreate{ID: "new", Site: "shop"}.Args())
	w.keeps(`{"visitors_days": 30, "chats_days": 30}`)
	w.happened()

	removed, seconds := 0, 0
	for last := w.Now(); removed < all+all/3; seconds++ {
		w.tick(time.Second)
		w.ok(core.VisitorSeen{IDs: []string{"new"}}.Args())
		events := strings.Fields(w.happened())
		if len(events) > 100 {
			t.Fatalf("%d events in a second", len(events))
		}
		if removed += len(events); w.Now() > last+time.Hour.Milliseconds() {
			t.Fatalf("%d of %d are gone after an hour", removed, all)
		}
	}
	w.known("in the end", "new")
	t.Logf("%d visitors and %d chats in %d s", all, all/3, seconds)
}

// TestWhoRestoresABackupCanSaySoFirst: what he wants back may be older than
// anything that the site keeps.
func TestWhoRestoresABackupCanSaySoFirst(t *testing.T) {
	w := newWorld(t)
	w.visitor("vera")
	w.tick(61 * time.Minute)
	w.Advance(365 * aDay) // this state was in a drawer
	w.ok(core.SystemResume{}.Args())
	w.tick(59 * time.Minute)
	w.known("in the first hour", "vera")
	w.tick(time.Minute)
	w.known("then")
}
