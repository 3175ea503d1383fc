package coretest

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage/command"
)

// Maker makes random commands. It knows the grammar of all, uses the same few names for sites,
// people and chats, and now and then puts in what is at the edge of being allowed.
type Maker struct {
	R      *rand.Rand // to be set before the first use
	specs  []command.Spec
	values map[string][]string // by the names of arguments
}

// NewMaker makes a Maker whose absolute times are after Epoch.
func NewMaker(t testing.TB) *Maker { return &Maker{specs: core.Commands(), values: values(t)} }

// Names are those that a Maker uses.
func Names() []string { return []string{"a", "b", "c"} }

// Command makes one up.
func (m *Maker) Command() []string {
	spec := &m.specs[m.R.IntN(len(m.specs))]
	if strings.HasSuffix(spec.Name, ".REMOVE") && m.R.IntN(4) > 0 { // or there would never be much
		return m.Command()
	}
	words := []string{spec.Name}
	for _, a := range spec.Args {
		words = append(words, m.words(a)...)
	}
	return words
}

// Pause is a time between two commands: a moment as a rule, and seldom days.
func (m *Maker) Pause() time.Duration {
	if m.R.IntN(1000) == 0 {
		return time.Duration(m.R.IntN(40*24)) * time.Hour
	}
	return time.Duration(m.R.IntN(200)) * time.Millisecond
}

func values(t testing.TB) map[string][]string {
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
		"name": Names(), "integer": {"0", "1", "2", "3", "1000"},
		"sha256": shas, "setup-sha256": shas, "token-key": shas, "argon2id": {strings.Join(parts, "$")},
		"expires-at": {fmt.Sprint(int64(Epoch + 1e6)), fmt.Sprint(int64(Epoch + 1e11))},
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

func (m *Maker) pick(from []string) string { return from[m.R.IntN(len(from))] }

// words makes an argument up.
func (m *Maker) words(a command.Arg) (words []string) {
	if a.Name == "password" || a.Optional && a.Name != "uuid" && m.R.IntN(3) > 0 { // hashing takes long, and ids that are made up differ
		return nil
	}
	if a.Token != "" {
		words = append(words, a.Token)
	}
	switch {
	case a.Type == "pure-token":
	case a.Type == "oneof":
		words = append(words, m.words(a.Args[m.R.IntN(len(a.Args))])...)
	case a.Type == "block":
		for _, part := range a.Args {
			words = append(words, m.words(part)...)
		}
	case m.R.IntN(25) == 0:
		words = append(words, m.pick(m.values["edge"]))
	case m.values[a.Name] != nil:
		words = append(words, m.pick(m.values[a.Name]))
	case a.Type == "integer":
		words = append(words, m.pick(m.values["integer"]))
	default:
		words = append(words, m.pick(m.values["name"]))
	}
	if a.Multiple && m.R.IntN(2) == 0 {
		words = append(words, m.words(a)...)
	}
	return words
}
