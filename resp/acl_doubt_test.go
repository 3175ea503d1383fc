package resp

import (
	"strings"
	"testing"
)

// A node is down while users are deleted or restricted. They log in there before it has caught up, and get nothing done.
func TestUsersOfANodeThatHasBeenAway(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ change, sends string }{
		"deleted, writes":     {"DELUSER old", "SET k evil"},
		"deleted, reads":      {"DELUSER old", "GET k"},
		"restricted, writes":  {"SETUSER old -set", "SET k evil"},
		"restricted, reads":   {"SETUSER old -get", "GET k"},
		"restricted, waits":   {"SETUSER old -xread", "XREAD BLOCK 0 STREAMS s 0"},
		"restricted, pipes":   {"SETUSER old -set", "STRLEN k\r\nSET k evil"},
		"restricted, commits": {"SETUSER old -set", "MULTI\r\nSET k evil\r\nEXEC"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			group := newFakeStore()
			admin := dial(t, startServer(t, Config{}, group).Addr())
			admin.want("+OK", "ACL", "SETUSER", "old", "on", ">pw", "~*", "+@all")
			admin.want("+OK", "SET", "k", "secret")
			admin.do("XADD", "s", "*", "f", "secret")
			away := &awayStore{fakeStore: group}
			old := dial(t, startServer(t, Config{}, away).Addr())
			admin.do(append([]string{"ACL"}, strings.Fields(c.change)...)...)

			old.want("+OK", "AUTH", "old", "pw")
			old.write(c.sends + "\r\nQUIT\r\n")
			if rest, _ := old.r.ReadString(0); strings.Contains(rest, "secret") {
				t.Errorf("he is told %q", rest)
			}
			admin.want(`"secret"`, "GET", "k")
		})
	}
}

// awayStore is of a node that has just started: it is not current, and has told nobody of changes yet.
type awayStore struct{ *fakeStore }

func (*awayStore) Leader() string                       { return "" }
func (*awayStore) Current() bool                        { return false }
func (*awayStore) Watch(func([]string)) (cancel func()) { return func() {} }

// The same at a node that was cut off, and for a user who has been connected all the time.
func TestUsersOfANodeThatWasStale(t *testing.T) {
	t.Parallel()
	group := newFakeStore()
	admin := dial(t, startServer(t, Config{}, group).Addr())
	admin.want("+OK", "ACL", "SETUSER", "old", "on", ">pw", "~*", "+@all")
	srv := startServer(t, Config{}, &awayStore{fakeStore: group})
	old := dial(t, srv.Addr())
	old.want("+OK", "AUTH", "old", "pw")
	old.want("+OK", "SET", "k", "allowed")

	admin.want(":1", "ACL", "DELUSER", "old")
	group.stale.Store(true)
	waitFor(t, "the node to doubt", srv.acl.doubted.Load)
	group.stale.Store(false)
	old.write(frame("SET", "k", "evil"))
	old.wantClosed()
	admin.want(`"allowed"`, "GET", "k")
}

// A password is replaced while a node is away. Somebody logs in there with the old one, or comes in without any,
// and keeps still until the node has caught up for another client.
func TestALoginAtANodeThatHasBeenAwayDoesNotLast(t *testing.T) {
	t.Parallel()
	group := newFakeStore()
	admin := dial(t, startServer(t, Config{}, group).Addr())
	admin.want("+OK", "ACL", "SETUSER", "shop", "on", ">leaked", "~*", "+@all")
	admin.want("+OK", "ACL", "SETUSER", "other", "on", ">pw", "~*", "+@all")
	away := startServer(t, Config{}, &awayStore{fakeStore: group})
	admin.want("+OK", "ACL", "SETUSER", "shop", "resetpass", ">new")
	admin.want("+OK", "ACL", "SETUSER", "default", ">new")

	thief, stranger, other := dial(t, away.Addr()), dial(t, away.Addr()), dial(t, away.Addr())
	thief.want("+OK", "AUTH", "shop", "leaked")
	stranger.want("+PONG", "PING")
	other.want("+OK", "AUTH", "other", "pw")
	other.want("+OK", "SET", "k", "secret")
	thief.wantClosed()
	stranger.wantClosed()
}

// A node that has only subscribers does not doubt for ever: they stay when their password is replaced later.
func TestDoubtEndsByItself(t *testing.T) {
	t.Parallel()
	group := newFakeStore()
	group.follower = true
	admin := dial(t, startServer(t, Config{}, group).Addr())
	srv := startServer(t, Config{}, group)
	listener := dial(t, srv.Addr())
	listener.do("SUBSCRIBE", "news")
	waitFor(t, "the doubt to end", func() bool { return !srv.acl.doubted.Load() })
	admin.want("+OK", "ACL", "SETUSER", "default", ">new")
	srv.loadACL(nil)
	listener.want(`["pong" ""]`, "PING")
}
