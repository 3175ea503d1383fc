package node

import (
	"slices"
	"strconv"
	"testing"

	"github.com/parlorchat/parlor/testdata/ports"
)

// Two followers do not reach each other for a while. What one says is heard by the other all the
// same, once and in its order, and goes straight again when it can.
func TestBroadcastsTakeADetour(t *testing.T) {
	g := form(t, 3, nil)
	followers := g.others(g.members[g.leader()])
	tells, other := followers[0], followers[1].NodeID()
	var ear heard
	followers[1].OnBroadcast("news", ear.take)
	followers[1].OnMissed("news", func() { t.Error("it has missed something") })
	var said []string
	say := func() {
		t.Helper()
		for range 500 {
			said = append(said, strconv.Itoa(len(said)))
			tells.Broadcast("news", []byte(said[len(said)-1]))
		}
		g.wait("the last word", func() bool { return ear.has(said[len(said)-1]) })
	}
	say()
	address := tells.book.Find(other)
	tells.book.Announce(other, ports.Free(t))
	say()
	g.wait("the detour to be kept", func() bool { return tells.broadcasts.detour(other) != "" })
	say()
	tells.book.Announce(other, address)
	g.wait("the detour to end", func() bool { return tells.broadcasts.detour(other) == "" })
	say()
	if !slices.Equal(ear.said, said) {
		t.Errorf("it heard %d of %d, or not in order", len(ear.said), len(said))
	}
}

// A batch that has arrived, although its sender never heard so, comes again by the detour.
func TestABroadcastThatComesBothWaysIsHeardOnce(t *testing.T) {
	g := form(t, 3, nil)
	tells, third, hears := g.members[0], g.members[1], g.members[2]
	var ear heard
	hears.OnBroadcast("news", ear.take)
	tells.broadcasts.queue(hears.NodeID(), note{"news", []byte("a word")})
	batch := tells.broadcasts.batch(hears.NodeID())
	if err := tells.sendBatch(t.Context(), hears.NodeID(), callBroadcast, batch); err != nil {
		t.Fatal(err)
	}
	if err := tells.relay(third.NodeID(), hears.NodeID(), batch); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(ear.said, []string{"a word"}) {
		t.Errorf("it heard %q", ear.said)
	}

	ofAnother := append(appendNote(nil, "somebody", []byte(hears.NodeID())), batch...)
	for _, body := range [][]byte{nil, {200}, ofAnother[:12], ofAnother} {
		if _, err := third.answerRelay(t.Context(), tells.NodeID(), body); err == nil {
			t.Errorf("%q was handed on", body)
		}
	}
}
