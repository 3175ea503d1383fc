package link

import "testing"

// The network is back, and one connection comes about while an older one is given up.
func TestALossEndsTheConnectionsThatWereThere(t *testing.T) {
	members := guards(t, "one", "two")
	addr, dials := serve(t, members[0]), members[1]
	old := dials.Lifespan(addr)
	dials.Removed = func(string) bool { // asked during the handshake
		dials.Lifespan(addr).Lose()
		return false
	}
	conn, life, err := Dial(t.Context(), dials, ProtoRaft, "one", addr)
	must(t, err)
	defer conn.Close()
	if !old.Over() || life.Over() {
		t.Errorf("over is the old one: %v, the new one: %v", old.Over(), life.Over())
	}
}
