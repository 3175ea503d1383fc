package api_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/api"
	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/command"
)

// sendNumbered has alice send the messages from one number to before another, each padded with so many blanks.
func (w *world) sendNumbered(chat string, from, to, blanks int) {
	var commands []command.Args
	for i := from; i < to; i++ {
		text := strconv.Itoa(i) + strings.Repeat(" ", blanks)
		commands = append(commands, core.ChatSend{Chat: chat, From: core.Party{Type: core.FromAgent, ID: "alice"}, Text: text}.Args())
	}
	w.run(commands...)
}

// polls gives a function that makes a visitor's next long-poll.
func (a *actor) polls(epoch string, seq int64) (next func() frames) {
	return func() frames {
		got := a.poll("/v1/visitor/sync", epoch, seq, 0)
		if seq = got.Seq; len(got.Frames) == 0 {
			a.w.t.Fatalf("nothing has come: %+v", got)
		}
		return got
	}
}

// wantNumbered takes a visitor's answers until those messages have come: each once, in order, and in portions.
func wantNumbered(t *testing.T, from, to int, next func() frames) {
	t.Helper()
	for seq := int64(0); from < to; {
		got, bytes := next(), 0
		for _, f := range got.Frames {
			if f.Seq <= seq || f.Seq > got.Seq {
				t.Fatalf("event %d comes after %d, in an answer that reaches %d", f.Seq, seq, got.Seq)
			}
			if seq, bytes = f.Seq, bytes+len(f.Data); f.Type != "message.created" {
				continue
			}
			if text := strings.TrimSpace(f.text()); text != strconv.Itoa(from) {
				t.Fatalf("message %d is %q", from, text)
			}
			from++
		}
		if seq = got.Seq; got.Reset || len(got.Frames) > 1 && bytes > api.VisitorPortion {
			t.Fatalf("an answer has %d bytes in %d frames, reset: %v", bytes, len(got.Frames), got.Reset)
		}
	}
}

func TestWhatWasMissedComesInPortions(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 2)
	w.online("alice")
	vera, page := w.stranger().visit("https://shop.example/")
	wim, _ := w.stranger().visit("https://shop.example/")
	_, chat, _ := vera.request("Vera")
	_, other, _ := wim.request("Wim")
	vera.poll("/v1/visitor/sync", page.Epoch, page.Seq, 0) // from now on the first member has them in memory
	sent := 0
	for _, blanks := range []int{0, 5000, 16_380, 100, 9000} {
		w.sendNumbered(chat.ID, sent, sent+20, blanks)
		w.sendNumbered(other.ID, 0, 150, 0)
		sent += 20
	}
	for member := range 2 {
		wantNumbered(t, 0, sent, vera.at(member).polls(page.Epoch, page.Seq))
		wantNumbered(t, 0, sent, vera.at(member).dial("/v1/visitor/socket", fmt.Sprintf("?epoch=%s&since=%d", page.Epoch, page.Seq)).next)
	}
}

// deaf opens a visitor's socket, which is not read until listen is called.
func (a *actor) deaf() (listen func() *client) {
	t := a.w.t
	conn, _, err := a.dialRaw("/v1/visitor/socket", "")
	if err == nil {
		t.Cleanup(func() { conn.Close() })
		_, _, err = conn.ReadMessage()
	}
	if err != nil {
		t.Fatal(err)
	}
	return func() *client { return listenTo(t, conn) }
}

// The network takes some megabytes for who does not read. The rest is not kept for him, and he misses nothing for that.
func TestASlowClient(t *testing.T) {
	t.Parallel()
	const much = api.RingBytes/16_000 + 100
	w := newWorld(t, 1)
	w.online("alice")
	visitor, _ := w.stranger().visit("https://shop.example/")
	_, chat, _ := visitor.request("Vera")
	listen := visitor.deaf()
	w.sendNumbered(chat.ID, 0, much, 16_000)
	wantNumbered(t, 0, much, listen().next)
	if held := w.servers[0].InRing("shop"); held > api.RingBytes {
		t.Errorf("%d bytes of events are in memory", held)
	}
}

func TestAClientWhoIsTooSlowIsToldSo(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.online("alice")
	visitor, page := w.stranger().visit("https://shop.example/")
	_, chat, _ := visitor.request("Vera")
	listen := visitor.deaf()
	w.sendNumbered(chat.ID, 0, 600, 16_000)
	w.sendNumbered(chat.ID, 0, 2000, 0)
	visitor.poll("/v1/visitor/sync", page.Epoch, page.Seq, 0) // by then the member has handed all of them out
	listen().closedWith(4000)
}

// Strangers have filled the budget with answers that they do not read. Chats go on, and agents notice nothing.
func TestLongAnswersToStrangersShareABudget(t *testing.T) {
	t.Parallel()
	const sent = 100
	w := newWorld(t, 1)
	server, alice := w.servers[0], w.online("alice")
	vera, page := w.stranger().visit("https://shop.example/")
	_, chat, _ := vera.request("Vera")
	w.sendNumbered(chat.ID, 0, sent, 3500)
	pages := func() (n int) {
		for after := 0; after < sent; n++ {
			var got struct{ Messages []struct{ Seq int } }
			vera.do("GET", fmt.Sprint("/v1/visitor/chat?after=", after), nil).ok(&got)
			if len(got.Messages) == 0 || got.Messages[0].Seq != after+1 {
				t.Fatalf("after %d come %v", after, got.Messages)
			}
			after += len(got.Messages)
		}
		return n
	}
	if n := pages(); n != 2 {
		t.Errorf("with room the chat has %d pages", n)
	}
	eventually(t, "answers that were read to be given back", func() bool { return server.InAnswers() == 0 })

	deaf := w.say(strings.Repeat("GET /v1/visitor/chat HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer "+vera.token+"\r\n\r\n", 100))
	eventually(t, "an answer that is not read to count", func() bool { return server.InAnswers() > 0 })
	_ = deaf.Close()
	eventually(t, "it to be given back", func() bool { return server.InAnswers() == 0 })

	server.TakeOfAnswers(api.LongAnswers)
	if n := pages(); n != sent/2 {
		t.Errorf("without room the chat has %d pages", n)
	}
	wantNumbered(t, 0, sent, vera.polls(page.Epoch, page.Seq))
	alice.do("GET", "/v1/chats/"+chat.ID+"/messages", nil).ok()
	vera.do("POST", "/v1/visitor/chat/end", nil).ok()
}

// What cannot be cut into portions is refused while there is no room, and comes when there is.
func TestALongAnswerWithoutRoom(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	w.online("alice")
	vera, page := w.stranger().visit("https://shop.example/")
	w.run(core.ChatRequest{Visitor: page.Visitor.ID, Chat: "c", Prechat: []byte(`{"question":"` + strings.Repeat("<", 16_000) + `"}`)}.Args())
	from := fmt.Sprintf("?epoch=%s&since=%d", page.Epoch, page.Seq)

	w.servers[0].TakeOfAnswers(api.LongAnswers)
	vera.do("GET", "/v1/visitor/chat", nil).fails(503, "unavailable")
	vera.do("GET", "/v1/visitor/sync"+from, nil).fails(503, "unavailable")
	vera.do("POST", "/v1/visitor/chat/open", object{}).fails(504, "unknown_outcome")
	vera.dial("/v1/visitor/socket", from).closedWith(4002)

	const room = 20_000
	w.servers[0].TakeOfAnswers(-room)
	vera.do("GET", "/v1/visitor/chat", nil).ok()
	eventually(t, "that answer to be given back", func() bool { return w.servers[0].InAnswers() == api.LongAnswers-room })
	vera.dial("/v1/visitor/socket", from).frame("chat.assigned")
}

func TestRefusalsAreShortWhateverWasSent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1)
	vera, _ := w.stranger().visit("https://shop.example/")
	phone, long := vera.dial("/v1/visitor/socket", ""), strings.Repeat("x", 40_000)
	phone.next()
	phone.send(object{"op": "send", "client_id": long, "chat": long, "text": "hello"})
	if nack := phone.next().Nack; nack == nil || len(nack.ClientID)+len(nack.Message) > 2000 {
		t.Errorf("a nack is %.100v", nack)
	}
	for _, value := range []any{"of no field", 1} {
		prechat := object{}
		for i := range 1000 {
			prechat[strconv.Itoa(i)] = value
		}
		if p := vera.do("POST", "/v1/visitor/chat", object{"prechat": prechat}).fails(422, "invalid_request"); len(p.Errors) != 50 {
			t.Errorf("a problem names %d mistakes", len(p.Errors))
		}
	}
}
