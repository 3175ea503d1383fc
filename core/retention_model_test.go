package core_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/testdata/long"
)

// keeper is the model of a site whose admin changes his mind about how long
// things are kept, over years.
type keeper struct {
	*model
	days map[string]int64 // as the retention document has them; 0: for ever
}

// TestNothingIsKeptTooLongNorRemovedTooEarly whatever visitors, agents and
// admins do in whatever order.
func TestNothingIsKeptTooLongNorRemovedTooEarly(t *testing.T) {
	long.Test(t)
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		k := &keeper{newModel(t), map[string]int64{"visitors_days": 30}}
		t.Repeat(map[string]func(*rapid.T){
			"visitor comes":   func(t *rapid.T) { k.do(t, core.VisitorCreate{ID: aGuest(t), Site: "shop"}.Args()) },
			"page":            func(t *rapid.T) { k.do(t, core.VisitorPage{ID: aGuest(t), URL: "https://shop/"}.Args()) },
			"visitor is here": func(t *rapid.T) { k.do(t, core.VisitorSeen{IDs: some(t, aGuest)}.Args()) },
			"chat":            k.chat,
			"chat too":        k.chat,
			"chat ends":       func(t *rapid.T) { k.do(t, core.ChatEnd{Chat: aThing(t), By: core.Party{Type: core.FromSystem}}.Args()) },
			"chat remove":     func(t *rapid.T) { k.byHand(t, core.ChatRemove{Chat: aThing(t)}.Args()) },
			"offline message": func(t *rapid.T) {
				k.do(t, core.OfflineCreate{Visitor: aGuest(t), ID: aThing(t), Fields: map[string]string{"message": "hi"}}.Args())
			},
			"offline message is done": func(t *rapid.T) {
				k.do(t, core.OfflineStatus{Site: "shop", ID: aThing(t), Status: core.OfflineDone}.Args())
			},
			"offline message goes":      func(t *rapid.T) { k.byHand(t, core.OfflineRemove{Site: "shop", ID: aThing(t)}.Args()) },
			"leader comes":              func(t *rapid.T) { k.do(t, core.SystemResume{}.Args()) },
			"admin decides":             k.decide,
			"time":                      k.time,
			"time too":                  k.time,
			"nothing happens for hours": k.rest,
			"":                          k.check,
		})
		k.rest(t)
		k.replay(t)
	})
}

// Few of each, so that much happens to them.
func aGuest(t *rapid.T) string { return fmt.Sprint("v", rapid.IntRange(0, 2).Draw(t, "visitor")) }
func aThing(t *rapid.T) string { return fmt.Sprint("c", rapid.IntRange(0, 3).Draw(t, "thing")) }

// chat has a visitor ask for a chat while an agent is there; it may end soon.
func (k *keeper) chat(t *rapid.T) {
	chat := aThing(t)
	k.do(t, core.AgentSeen{IDs: []string{"a0", "a1", "a2"}}.Args())
	k.do(t, core.ChatRequest{Visitor: aGuest(t), Chat: chat, Department: "d0"}.Args())
	if rapid.Bool().Draw(t, "ends") {
		k.do(t, core.ChatEnd{Chat: chat, By: core.Party{Type: core.FromSystem}}.Args())
	}
}

// decide stores another document, or none.
func (k *keeper) decide(t *rapid.T) {
	k.days = map[string]int64{}
	for _, what := range []string{"visitors_days", "chats_days", "offline_messages_days"} {
		if days := rapid.SampledFrom([]int64{0, 0, 3, 10, 40}).Draw(t, what); days > 0 {
			k.days[what] = days
		}
	}
	doc, err := json.Marshal(k.days)
	if err != nil {
		t.Fatal(err)
	}
	if len(k.days) == 0 {
		k.do(t, core.SiteUnset{Site: "shop", Kind: "retention", ID: "default"}.Args())
	} else {
		k.do(t, core.SiteSet{Site: "shop", Kind: "retention", ID: "default", Document: doc}.Args())
	}
	if k.days["visitors_days"] == 0 {
		k.days["visitors_days"] = 30
	}
}

func (k *keeper) time(t *rapid.T) {
	k.pass(t, time.Duration(rapid.SampledFrom([]int{1, 3600, 86_400, 12 * 86_400, 35 * 86_400}).Draw(t, "seconds"))*time.Second, 2)
	for range rapid.IntRange(0, 5).Draw(t, "ticks") {
		k.pass(t, time.Second, 2)
	}
}

// pass lets time pass, and a tick do a part of what it has come for, which is
// nothing that is to be kept.
func (k *keeper) pass(t *rapid.T, d time.Duration, limit int) {
	k.Advance(d)
	before, messages := k.now, k.messages(t)
	k.do(t, core.SystemTick{Limit: limit}.Args())
	k.checkGone(t, before, "visitor", core.VisitorLeft, "last_seen", "visitors_days")
	k.checkGone(t, before, "chat", core.ChatEnded, "ended_at", "chats_days")
	left := k.messages(t)
	for id, at := range messages {
		if _, ok := left[id]; !ok && !k.older(at, "offline_messages_days", 0) {
			t.Fatalf("message %s is gone", id)
		}
	}
}

// byHand removes something. With it may only go a visitor who is too old.
func (k *keeper) byHand(t *rapid.T, args command.Args) {
	before := k.now
	k.do(t, args)
	k.checkGone(t, before, "visitor", core.VisitorLeft, "last_seen", "visitors_days")
}

// checkGone checks that of one kind only what was over, and is too old, is gone
// since before.
func (k *keeper) checkGone(t *rapid.T, before snapshot, kind, over, since, days string) {
	for key, was := range before.hashes {
		id, ok := strings.CutPrefix(key, kind+":")
		if ok && k.now.hashes[key] == nil && (was["status"] != over || k.holds(id) || !k.older(was[since], days, 0)) {
			t.Fatalf("%s is gone: %v", key, was)
		}
	}
}

// messages gives when each offline message was left.
func (k *keeper) messages(t *rapid.T) map[string]string {
	list, _, err := core.ListOfflineMessages(k.View(), "shop", core.OfflineFilter{}, "", core.MaxPage)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, m := range list {
		out[m.ID] = fmt.Sprint(m.CreatedAt)
	}
	return out
}

// older says whether something is older than it gets by more than some time.
func (k *keeper) older(at, kind string, by time.Duration) bool {
	days := time.Duration(k.days[kind]) * aDay
	return days > 0 && toFloat(at)+float64((days+by).Milliseconds()) <= float64(k.Now())
}

// holds says whether something of a visitor is kept.
func (k *keeper) holds(visitor string) bool {
	return len(k.now.sets["visitor:"+visitor+":chats"])+len(k.now.sets["visitor:"+visitor+":offline"]) > 0
}

// rest gives the leader's ticks time for everything. Then nothing is left that
// is too old.
func (k *keeper) rest(t *rapid.T) {
	for range 2 {
		k.Advance(time.Hour + time.Minute) // also after a new leader has come
		for range 5 {
			k.pass(t, time.Second, 4)
		}
	}
	k.check(t)
	const lately = 2 * time.Hour
	for key, h := range k.now.hashes {
		kind, id, _ := strings.Cut(key, ":")
		if kind == "chat" && h["status"] == core.ChatEnded && k.older(h["ended_at"], "chats_days", lately) ||
			kind == "visitor" && !k.holds(id) && k.older(h["last_seen"], "visitors_days", lately) {
			t.Fatalf("%s is still there after %v: %v", key, k.days, h)
		}
	}
	for id, at := range k.messages(t) {
		if k.older(at, "offline_messages_days", lately) {
			t.Fatalf("message %s is still there after %v", id, k.days)
		}
	}
}
