package api_test

import (
	"fmt"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
)

// Behind a load balancer each call may come to another member, and that may not have heard of the one before.

func TestAVisitorEndsAChatThatAMemberLacks(t *testing.T) {
	t.Parallel()
	for _, named := range []bool{true, false} {
		w := newWorld(t, 2)
		alice := w.online("alice")
		visitor, _ := w.stranger().visit("https://shop.example/")
		w.group.members[1].pause()
		_, chat, _ := visitor.request("Ann")
		path := "/v1/visitor/chat/end"
		if named {
			path += "?chat=" + chat.ID
		}
		visitor.at(1).do("POST", path, object{}).ok()
		if alice.do("GET", "/v1/chats/"+chat.ID, nil).ok(chat); chat.Status != "ended" {
			t.Errorf("after %s the chat is %s", path, chat.Status)
		}
	}
}

func TestAWindowOpensOnAChatThatAMemberLacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.online("alice")
	visitor, _ := w.stranger().visit("https://shop.example/")
	w.group.members[1].pause()
	visitor.request("Ann")
	var got struct{ Chat *chatView }
	if visitor.at(1).do("POST", "/v1/visitor/chat/open", object{}).ok(&got); got.Chat == nil {
		t.Error("it shows the form")
	}
}

func TestAVariableIsSetBackToWhatAMemberStillHas(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	visitor, page := w.stranger().visit("https://shop.example/")
	visitor.do("PUT", "/v1/visitor/variables", object{"cart": "empty"}).ok()
	w.group.members[1].pause()
	visitor.do("PUT", "/v1/visitor/variables", object{"cart": "full"}).ok()
	visitor.at(1).do("PUT", "/v1/visitor/variables", object{"cart": "empty"}).ok()
	var seen struct{ Vars map[string]string }
	if w.login("alice").do("GET", "/v1/visitors/"+page.Visitor.ID, nil).ok(&seen); seen.Vars["cart"] != "empty" {
		t.Errorf("the variables are %v", seen.Vars)
	}
}

func TestAChatIsRoutedByAVariableThatAMemberLacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	alice := w.online("alice")
	w.online("bob")
	gold := object{"field": "var.plan", "op": "is", "value": "gold"}
	named := object{"field": "prechat.name", "op": "isSet"}
	alice.do("PUT", "/v1/config/routes/gold", object{"order": 1, "when": gold, "to": object{"agent": "bob"}}).ok()
	alice.do("PUT", "/v1/config/routes/others", object{"order": 2, "when": named, "to": object{"agent": "alice"}}).ok()
	visitor, _ := w.stranger().visit("https://shop.example/")
	w.group.members[1].pause()
	visitor.do("PUT", "/v1/visitor/variables", object{"plan": "gold"}).ok()
	if _, chat, _ := visitor.at(1).request("Ann"); chat.Agent != "bob" {
		t.Errorf("the chat went to %s", chat.Agent)
	}
}

func TestAMessageGoesIntoTheNextChatThatAMemberLacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.online("alice")
	visitor, _ := w.stranger().visit("https://shop.example/")
	_, first, _ := visitor.request("Ann")
	w.group.members[1].pause()
	visitor.do("POST", "/v1/visitor/chat/end", object{}).ok()
	visitor.request("Ann")
	visitor.at(1).do("POST", "/v1/visitor/messages", object{"client_id": "1", "text": "One more thing"}).ok()
	visitor.at(1).do("POST", "/v1/visitor/messages", object{"client_id": "2", "text": "Late", "chat": first.ID}).fails(409, "chat_ended")
}

func TestAnOfflineFormHasAFieldThatAMemberLacks(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	alice := w.login("alice")
	visitor, _ := w.stranger().visit("https://shop.example/")
	w.group.members[1].pause()
	form := object{"fields": []object{{"id": "order", "type": "text", "label": "Your order"}}}
	alice.do("PUT", "/v1/config/campaigns/default", object{"name": "Orders", "offline": form}).ok()
	visitor.at(1).do("POST", "/v1/visitor/offline-messages", object{"fields": object{"order": "17"}}).ok()
}

func TestAnAgentAnswersWhereTheChatIsNotYetHis(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	alice := w.online("alice")
	visitor, _ := w.stranger().visit("https://shop.example/")
	_, chat, _ := visitor.request("Ann")
	bob := w.online("bob")
	w.group.members[1].pause()
	alice.do("POST", "/v1/chats/"+chat.ID+"/transfer", object{"agent": "bob"}).ok()
	bob.at(1).do("POST", "/v1/chats/"+chat.ID+"/messages", object{"client_id": "1", "text": "Hello"}).ok()
}

// No event after a client's position tells of what happened before it: that must be in the state that he loads.
func TestStateIsNoOlderThanThePositionThatIsShown(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 3)
	alice := w.online("alice")
	visitor, before := w.stranger().visit("https://shop.example/")
	w.group.members[1].pause()
	w.group.members[2].pause()
	visitor.request("Ann")
	_, after := visitor.visit("https://shop.example/2")
	asOf := func(p pageView) string { return fmt.Sprintf("?epoch=%s&since=%d", p.Epoch, p.Seq) }

	w.group.refuseWith(command.ErrNoLeader)
	alice.at(1).do("GET", "/v1/chats"+asOf(before), nil).ok()
	alice.at(1).do("GET", "/v1/chats"+asOf(after), nil).fails(503, "unavailable")
	w.group.refuseWith(nil)

	var got struct {
		Chats []chatView
		Chat  *chatView
	}
	alice.at(1).do("GET", "/v1/chats"+asOf(after), nil).ok(&got)
	visitor.at(2).do("GET", "/v1/visitor/chat"+asOf(after), nil).ok(&got)
	if len(got.Chats) != 1 || got.Chat == nil {
		t.Errorf("the agent finds %v, the visitor %v", got.Chats, got.Chat)
	}
	alice.do("GET", "/v1/chats?epoch=undone&since=999", nil).ok()
	alice.do("GET", "/v1/chats?since=soon", nil).fails(422, "invalid_request")
}
