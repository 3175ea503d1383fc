package resp

import (
	"bytes"
	"fmt"
	"maps"
	"testing"

	"pgregory.net/rapid"

	"github.com/parlorchat/parlor/node"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

// rulesAt gives the users that a server goes by, without a default that nobody has defined.
func rulesAt(srv *Server) map[string]string {
	rules := map[string]string{}
	for name, u := range *srv.acl.users.Load() {
		if u != srv.implied {
			rules[name] = u.rules()
		}
	}
	return rules
}

// putUser defines a user as another node would, or deletes him if there are no rules.
func putUser(name, rules string) []command.Args {
	write := command.New("SET", string(aclKey(name)), rules)
	if rules == "" {
		write = command.New("DEL", string(aclKey(name)))
	}
	return []command.Args{write, announceUser(name, "admin")}
}

// putCrowd defines so many users in one step.
func putCrowd(n int) (commands []command.Args) {
	for i := range n {
		commands = append(commands, putUser(fmt.Sprint("crowd", i), "off -@all")...)
	}
	return commands
}

func commit(t testing.TB, store Store, commands ...command.Args) {
	t.Helper()
	if err := failureOf(store.Propose(t.Context(), []command.Request{{Commands: commands}})[0]); err != nil {
		t.Fatal(err)
	}
}

// However many changes a node has missed, also more than the group remembers, it then has the users that there are.
func TestWhoReadsChangesHasAllUsers(t *testing.T) {
	t.Parallel()
	group := newFakeStore()
	srv := startServer(t, Config{}, &awayStore{fakeStore: group})
	var known userTexts
	want := map[string]string{}
	rapid.Check(t, func(rt *rapid.T) {
		for range rapid.IntRange(0, 5).Draw(rt, "changes") {
			name := rapid.SampledFrom([]string{defaultUser, "shop", "shop2", "user"}).Draw(rt, "name")
			rules := rapid.SampledFrom([]string{"", "on +get", "off"}).Draw(rt, "rules")
			commit(t, group, putUser(name, rules)...)
			if want[name] = rules; rules == "" {
				delete(want, name)
			}
		}
		if keep := rapid.IntRange(1, 10).Draw(rt, "remembered"); keep <= 5 {
			commit(t, group, command.New("XTRIM", aclChanges, "MAXLEN", fmt.Sprint(keep)))
		}
		var err error
		if known, err = srv.readTexts(known); err != nil || !maps.Equal(known.rules, want) {
			rt.Fatalf("it has %v, not %v: %v", known.rules, want, err)
		}
	})
}

func TestAChangeAmongManyUsersReadsFew(t *testing.T) {
	t.Parallel()
	store := newFakeStore()
	commit(t, store, putCrowd(2*shortWalk)...)
	admin := dial(t, startServer(t, Config{}, store).Addr())
	walks := func() int {
		store.mu.RLock()
		defer store.mu.RUnlock()
		return store.walks
	}
	before := walks()
	admin.want("+OK", "ACL", "SETUSER", "bob", "on", ">pw", "+ping")
	admin.want(":1", "ACL", "DELUSER", "crowd7")
	admin.want("+OK", "AUTH", "bob", "pw")
	if n := walks() - before; n > 0 {
		t.Errorf("all users were read %d times", n)
	}
}

// While the group's clock stands still, a change after a restore may get the id of one that the restore has undone.
func TestUsersOfAnotherHistory(t *testing.T) {
	t.Parallel()
	for name, tell := range map[string]func(*Server){
		"the store tells": func(srv *Server) { srv.changed(nil) },
		"a doubt ends":    func(srv *Server) { _ = srv.endDoubt() },
	} {
		t.Run(name, func(t *testing.T) {
			group := newFakeStore()
			commit(t, group, putUser("undone", "on nopass")...)
			srv := startServer(t, Config{}, &deafStore{group})
			var id keyspace.StreamID
			_ = group.View(func(tx *keyspace.Tx) (err error) {
				id, err = tx.XLast([]byte(aclChanges))
				return err
			})
			commit(t, group,
				command.New("DEL", aclChanges, string(aclKey("undone"))),
				command.New("SET", string(aclKey("other")), "on nopass"),
				command.New("XADD", aclChanges, id.String(), "user", "other", "by", "admin"))
			tell(srv)
			waitFor(t, "the users that there are", func() bool { return srv.user("undone") == nil && srv.user("other") != nil })
		})
	}
}

// deafStore tells nobody of changes.
type deafStore struct{ *fakeStore }

func (*deafStore) Watch(func([]string)) (cancel func()) { return func() {} }

// A restore brings the backup's users back on every node, and who was made since loses his connection.
func TestUsersAfterARestore(t *testing.T) {
	t.Parallel()
	nodes := startNodes(t, 2)
	srvs := []*Server{startServer(t, Config{}, nodes[0]), startServer(t, Config{}, nodes[1])}
	admin := dial(t, srvs[0].Addr())
	admin.want("+OK", "ACL", "SETUSER", "changed", "on", ">pw", "+get")
	admin.want("+OK", "ACL", "SETUSER", "deleted", "on", ">pw")
	want := rulesAt(srvs[0])
	var backup bytes.Buffer
	if _, err := nodes[0].Backup(t.Context(), &backup, node.BackupOptions{}); err != nil {
		t.Fatal(err)
	}
	admin.want("+OK", "ACL", "SETUSER", "changed", "+@all")
	admin.want(":1", "ACL", "DELUSER", "deleted")
	admin.want("+OK", "ACL", "SETUSER", "made", "on", ">pw")
	waitFor(t, "the other node to know him", func() bool { return srvs[1].user("made") != nil })
	made := dial(t, srvs[1].Addr())
	made.want("+OK", "AUTH", "made", "pw")

	if _, err := nodes[0].Restore(t.Context(), &backup, node.RestoreOptions{}); err != nil {
		t.Fatal(err)
	}
	made.wantClosed()
	for _, srv := range srvs {
		waitFor(t, "the users of the backup", func() bool { return maps.Equal(rulesAt(srv), want) })
	}
}

// BenchmarkSetUser measures a change of one user beside others, in a store in memory.
func BenchmarkSetUser(b *testing.B) {
	for _, others := range []int{10, 1500} {
		b.Run(fmt.Sprint(others), func(b *testing.B) {
			store := newFakeStore()
			commit(b, store, putCrowd(others)...)
			admin := dial(b, startServer(b, Config{}, store).Addr())
			for i := 0; b.Loop(); i++ {
				admin.want("+OK", "ACL", "SETUSER", "bob", "reset", fmt.Sprint("~", i), "+@read", "+@write", "-@dangerous")
			}
		})
	}
}
