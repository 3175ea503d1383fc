package core_test

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"regexp"
	"testing"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/core/coretest"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis/redistest"
)

// A command that panics does so on every node, and again after each start; what keeps the timers from
// being served does so for every site. So whatever is sent, in whatever order, is answered and leaves a
// state that can be read and goes on.

// hostile is a client who sends whatever a coretest.Maker makes up.
type hostile struct {
	*coretest.Store
	*coretest.Maker
	t      *testing.T
	blames *regexp.Regexp  // errors without a code of their own that are the client's
	told   io.Writer       // gets a line for each command
	done   map[string]bool // commands that have succeeded
}

// play sends n commands while time passes.
func (h hostile) play(n int) {
	for range n {
		h.do(h.Command())
		h.Advance(h.Pause())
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
	for _, id := range coretest.Names() {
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
	h := hostile{t: t, Maker: coretest.NewMaker(t), told: redistest.Transcript(t), done: map[string]bool{}}
	h.blames = regexp.MustCompile("syntax error|number of arguments|is longer than")
	for ; total > 0; seed++ {
		h.Store, h.R = coretest.New(), rand.New(rand.NewPCG(seed, 2))
		for _, id := range coretest.Names()[:1+seed%2] { // with one site more fits together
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
