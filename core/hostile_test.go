package core_test

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/core/coretest"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis/redistest"
)

// A command that panics does so on every node, and again after each start; what keeps the timers from
// being served does so for every site. So whatever is sent, in whatever order, is answered and leaves a
// state that can be read and goes on.

// hostile is a client who knows the grammar of all commands, uses the same few names for
// sites, people and chats, and now and then sends what is at the edge of being allowed.
type hostile struct {
	*coretest.Store
	*rand.Rand
	t      *testing.T
	values map[string][]string // by the names of arguments
	blames *regexp.Regexp      // errors without a code of their own that are the client's
	told   io.Writer           // gets a line for each command
	done   map[string]bool     // commands that have succeeded
}

func hostileValues(t *testing.T) map[string][]string {
	hash, err := core.HashPassword("long enough")
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(hash, "$") // the same in each run: without salt and key
	for i := len(parts) - 2; i < len(parts); i++ {
		parts[i] = strings.Repeat("A", len(parts[i]))
	}
	shas := []string{strings.Repeat("a", 64), strings.Repeat("b", 64)}
	documents := []string{
		`{}`, `{"message":"hi"}`, `{"name":"n","when":{}}`, `{"when":{},"to":{"agent":"a"}}`, `{"when":{},"to":{"department":"b"}}`,
		`{"chats_days":1,"visitors_days":1,"events_days":1}`, `["a","b"]`,
		`{"url":"https://hook.example/","secret":"whsec_` + strings.Repeat("A", 32) + `","events":["chat.created"],"enabled":true}`,
		`{"department":"a","agent":"b","priority":4}`, `{"Agent":"a","agent":"b"}`, `{"priority":1e0}`, `{"a":1e999,"a":-0.0}`,
		`{"a":"\ud800 \u0000 \u2028 <&>"}`, "{\"\u2029\": \"\ufffd\"}\n", `{"a":` + strings.Repeat("[", 9999) + strings.Repeat("]", 9999) + `}`,
	}
	return map[string][]string{
		"name": {"a", "b", "c"}, "integer": {"0", "1", "2", "3", "1000"},
		"sha256": shas, "setup-sha256": shas, "token-key": shas, "argon2id": {strings.Join(parts, "$")},
		"expires-at": {fmt.Sprint(int64(coretest.Epoch + 1e6)), fmt.Sprint(int64(coretest.Epoch + 1e11))},
		"kind":       core.ConfigKinds(), "id": {"a", "b", "c", "default"}, "ids": {"a", "a,b", "c,a,c"}, "type": {"text"},
		"status": {"online", "waiting", "chatting", "ended", "open"}, "cursor": {"0", "1-a", "ended:1-a"},
		"json": documents, "value": slices.Concat(documents, []string{"a", "b"}), "field": slices.Sorted(maps.Keys(core.VisitorFields())),
		"edge": {
			"", " ", "-1", "9223372036854775807", "-9223372036854775808", "9223372036854775", "4294967296", "1e3", "NaN", "null", "a:b", "a,", "*", "[",
			"\x00", "\xff", "\u2028", "\u0085", "İ", "ſ", "\U0001FAE9", "\uA7CB", "\uA7CE", "offline.a", "ID", "VAR",
			strings.Repeat("a", 64), strings.Repeat("é", 128), strings.Repeat("<", core.MaxText), strings.Repeat("a", 1<<16),
		},
	}
}

func (h hostile) pick(from []string) string { return from[h.IntN(len(from))] }

// words makes an argument up.
func (h hostile) words(a command.Arg) (words []string) {
	if a.Name == "password" || a.Optional && a.Name != "uuid" && h.IntN(3) > 0 { // hashing takes long, and ids that are made up differ
		return nil
	}
	if a.Token != "" {
		words = append(words, a.Token)
	}
	switch {
	case a.Type == "pure-token":
	case a.Type == "oneof":
		words = append(words, h.words(a.Args[h.IntN(len(a.Args))])...)
	case a.Type == "block":
		for _, part := range a.Args {
			words = append(words, h.words(part)...)
		}
	case h.IntN(25) == 0:
		words = append(words, h.pick(h.values["edge"]))
	case h.values[a.Name] != nil:
		words = append(words, h.pick(h.values[a.Name]))
	case a.Type == "integer":
		words = append(words, h.pick(h.values["integer"]))
	default:
		words = append(words, h.pick(h.values["name"]))
	}
	if a.Multiple && h.IntN(2) == 0 {
		words = append(words, h.words(a)...)
	}
	return words
}

// play sends n commands while time passes.
func (h hostile) play(n int) {
	specs := core.Commands()
	for range n {
		spec := specs[h.IntN(len(specs))]
		if strings.HasSuffix(spec.Name, ".REMOVE") && h.IntN(4) > 0 { // or there would never be much
			continue
		}
		words := []string{spec.Name}
		for _, a := range spec.Args {
			words = append(words, h.words(a)...)
		}
		h.do(words)
		h.Advance(time.Duration(h.IntN(200)) * time.Millisecond)
		if h.IntN(1000) == 0 {
			h.Advance(time.Duration(h.IntN(40*24)) * time.Hour)
		}
	}
}

func (h hostile) do(words []string) {
	before := h.State.Hash
	reply := h.Do(command.New(words...))
	switch err := reply.Err(); {
	case err == nil:
		h.done[words[0]] = true
	case h.State.Hash != before:
		h.t.Fatalf("%.80q failed with %v and changed something", words, err)
	case core.CodeOf(err) == "ERR" && !h.blames.MatchString(err.Error()):
		h.t.Fatalf("%.80q is answered as if the state were damaged: %v", words, err)
	}
	if reply.Err() != nil { // its text is in no state, and is partly Go's
		reply = command.BulkString(core.CodeOf(reply.Err()))
	}
	fmt.Fprintf(h.told, "%+.40q: sum of the reply %x, state %s\n", words, crc32.ChecksumIEEE(fmt.Appendf(nil, "%x", reply)), h.State.Hash)
}

// check fails unless the timers can be served, the rows agree, and all events can be told.
func (h hostile) check() {
	if err := h.Tick(); err != nil {
		h.t.Fatal(err)
	}
	if err := h.State.Verify(); err != nil {
		h.t.Fatal(err)
	}
	for _, id := range h.values["name"] {
		events, err := h.Events(id, 0)
		if err == nil {
			_, err = json.Marshal(events)
		}
		if err != nil {
			h.t.Fatalf("the events of site %s: %v", id, err)
		}
		h.checkChat(id)
	}
}

// checkChat fails if a chat that goes on is between people of different sites.
func (h hostile) checkChat(id string) {
	chat, there, err := core.GetChat(h.View(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	if !there || chat.Status == core.ChatEnded {
		return
	}
	if visitor, _, err := core.GetVisitor(h.View(), chat.Visitor); err != nil || visitor.Site != chat.Site {
		h.t.Fatalf("%+v is of %+v: %v", chat, visitor, err)
	}
	if agent, _, err := core.GetAgent(h.View(), chat.Agent); err != nil || chat.Agent != "" && agent.Site != chat.Site {
		h.t.Fatalf("%+v is with %+v: %v", chat, agent, err)
	}
}

// PARLOR_DIFFERENTIAL sets how many commands. What comes of each must be the same on every processor: see make portable.
func TestAHostileClientBreaksNothing(t *testing.T) {
	t.Parallel()
	total, seed := redistest.Game(t, 20_000)
	h := hostile{t: t, values: hostileValues(t), told: redistest.Transcript(t), done: map[string]bool{}}
	h.blames = regexp.MustCompile("syntax error|number of arguments|is longer than")
	for ; total > 0; seed++ {
		h.Store, h.Rand = coretest.New(), rand.New(rand.NewPCG(seed, 2))
		for _, id := range h.values["name"][:1+seed%2] { // with one site more fits together
			h.do([]string{"SITE.CREATE", id})
		}
		for range 40 {
			h.play(100)
			h.check()
			total -= 100
		}
	}
	for _, spec := range core.Commands() {
		if !h.done[spec.Name] {
			t.Errorf("%s has never succeeded: the client lacks values for it", spec.Name)
		}
	}
}
