package transport

import (
	"testing"
	"testing/synctest"
	"time"
)

// bookOf is a Book beside a raft configuration of one member, whose address the test changes.
func bookOf(t *testing.T, recorded *string) (b *Book, want func(addr string)) {
	b = NewBook("self", "here")
	b.Follow(func(string) string { return *recorded })
	return b, func(addr string) {
		t.Helper()
		if got := b.Find("m"); got != addr {
			t.Errorf("the member is looked for at %q, want %q", got, addr)
		}
	}
}

// Without a leader nothing is recorded, and members that have moved must find each other to elect one.
func TestAMemberIsWhereItKeepsSayingThatItIs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorded := "old"
		b, want := bookOf(t, &recorded)
		want("old")
		b.Tell("m", "rumoured")
		want("rumoured")
		for range 5 {
			b.Announce("m", "new")
			b.Tell("m", "rumoured")
			time.Sleep(hearsayTime - time.Second)
			want("new")
		}
	})
}

// This member was cut off when the other one moved and said so.
func TestWhoMissedAMoveHasItFromTheLog(t *testing.T) {
	recorded := "old"
	b, want := bookOf(t, &recorded)
	b.Announce("m", "old") // as at each start
	b.Tell("m", "old")
	recorded = "new"
	want("new")
	if got := b.Heard()["m"]; got != "new" {
		t.Errorf("others are sent to %q", got)
	}
}

// A copy of a member was taken for it here, was refused by the leader, and has ended.
func TestAnAddressThatIsNeverRecordedIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recorded := "original"
		b, want := bookOf(t, &recorded)
		b.Announce("m", "copy")
		b.Tell("m", "copy")
		time.Sleep(hearsayTime)
		want("original")
	})
}
