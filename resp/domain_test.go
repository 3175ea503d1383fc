package resp

import (
	"slices"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
	"github.com/parlorchat/parlor/testdata/long"
)

// domainSpecs stands in for the commands of the domain.
func domainSpecs() []command.Spec {
	return []command.Spec{
		{
			Name: "VISITOR.CREATE", Arity: -3, Flags: command.Write | command.Module, Summary: "Makes a visitor known.", Group: "module",
			Since: "0.1.0", Categories: []string{"write", "visitor", "slow"}, First: 1, Last: 1, Step: 1, KeyPrefix: "visitor:",
			Args: []command.Arg{{Name: "id", Type: "string"}, {Name: "site", Type: "string"}},
			Run: func(c *command.Call, args [][]byte) (command.Reply, error) {
				_, err := c.HSet(append([]byte("visitor:"), args[1]...), []byte("site"), args[2])
				return command.OK, err
			},
		},
		{
			Name: "AGENT.CREATE", Arity: 3, Flags: command.Write | command.Module, Summary: "Makes an agent.", Group: "module",
			Since: "0.1.0", Categories: []string{"write", "agent", "slow"}, First: 1, Last: 1, Step: 1, KeyPrefix: "agent:",
			Prepare: func(args [][]byte) ([][]byte, error) {
				if len(args[2]) < 8 {
					return nil, command.Errorf("INVALID", "password is shorter than 8 characters")
				}
				return [][]byte{args[0], args[1], []byte("hash-of-it")}, nil
			},
			Run: func(c *command.Call, args [][]byte) (command.Reply, error) {
				c.Set(append([]byte("secret:agent:"), args[1]...), args[2])
				return command.Bulk(args[2]), nil
			},
		},
		{
			Name: "SYSTEM.TICK", Arity: 2, Flags: command.Write | command.Module | command.Internal, Summary: "What time has come for.",
			Group: "module", Since: "0.1.0", Categories: []string{"write", "system", "slow"},
			Run: func(*command.Call, [][]byte) (command.Reply, error) { return command.OK, nil },
		},
	}
}

func panickingSpec() command.Spec {
	return command.Spec{
		Name: "PANIC", Arity: 1, Flags: command.ReadOnly | command.Fast, Categories: []string{"read"},
		Run: func(*command.Call, [][]byte) (command.Reply, error) { panic("as the test wants") },
	}
}

// No generic command names its keys in a way that the check of domain keys
// does not see.
func TestKeysOfAllGenericCommandsAreFound(t *testing.T) {
	without := map[string]bool{"RANDOMKEY": true, "KEYS": true, "SCAN": true, "DBSIZE": true, "FLUSHDB": true, "FLUSHALL": true, "SWAPDB": true}
	for _, spec := range redis.Commands() {
		if spec.First == 0 && movableKeys(spec.Name) == nil && !without[spec.Name] {
			t.Errorf("nobody can tell the keys of %s: clients could reach the domain's through it", spec.Name)
		}
	}
	srv := startServer(t, Config{}, newFakeStore())
	c := dial(t, srv.Addr())
	for _, args := range [][]string{
		{"XREAD", "COUNT", "1", "STREAMS", "a", "secret:x", "0", "0"},
		{"XREADGROUP", "GROUP", "g", "c", "STREAMS", "secret:x", ">"},
		{"SINTERCARD", "2", "a", "secret:x"}, {"ZUNION", "2", "a", "secret:x", "WITHSCORES"}, {"ZMPOP", "1", "secret:x", "MIN"},
		{"ZUNIONSTORE", "free", "2", "a", "secret:x"}, {"ZUNIONSTORE", "secret:x", "1", "a"}, {"ZUNIONSTORE", "site:x:visitors", "1", "a"},
		{"SINTERSTORE", "free", "a", "secret:x"}, {"SMOVE", "free", "agent:x:chats", "m"}, {"COPY", "secret:x", "free"}, {"MGET", "a", "secret:x"},
		{"MSET", "a", "1", "site:x", "2"}, {"OBJECT", "ENCODING", "secret:x"}, {"XGROUP", "CREATE", "site:x:events", "g", "$", "MKSTREAM"},
		{"XINFO", "STREAM", "secret:x"}, {"RENAME", "a", "secret:x"}, {"WATCH", "a", "secret:x"}, {"MEMORY", "USAGE", "secret:x"},
		{"SORT", "a", "STORE", "site:x:list"}, {"SORT", "secret:x"}, {"GEORADIUS", "a", "1", "1", "1", "m", "STORE", "site:x:list"}, {"GEORADIUSBYMEMBER", "a", "m", "1", "m", "STOREDIST", "secret:x"},
	} {
		if got := c.do(args...); len(got) < 7 || got[:7] != "-DENIED" {
			t.Errorf("%s answers %s", args, got)
		}
	}
}

// Where options say which arguments are keys, the command and who guards keys each read them. No words in any place
// make the two disagree so that a secret is changed or told.
func TestNoOptionsHideAKey(t *testing.T) {
	long.Test(t)
	t.Parallel()
	store := newFakeStore()
	c := dial(t, startServer(t, Config{}, store).Addr())
	c.want(":1", "GEOADD", "places", "1", "1", "1")
	c.want("+OK", "XGROUP", "CREATE", "stream", "1", "0", "MKSTREAM")
	store.Propose(t.Context(), []command.Request{{Commands: []command.Args{
		command.New("XADD", "secret:k", "1-1", "f", "hidden"), command.New("XGROUP", "CREATE", "secret:k", "1", "0")}}})
	words := strings.Fields("secret:k none 1 km STORE STOREDIST ſtorediſt BY GET LIMIT COUNT ANY STREAMS ſtreamſ GROUP NOACK")
	for _, call := range []string{
		"SORT places STORE secret:k", "GEORADIUS places 1 1 1 km STORE secret:k", "GEORADIUSBYMEMBER places 1 1 km STOREDIST secret:k",
		"XREAD STREAMS stream secret:k 0 0", "XREADGROUP GROUP 1 1 STREAMS secret:k >",
	} {
		for _, once := range oneWordOff(strings.Fields(call), words) {
			calls, pipeline := oneWordOff(once, words), strings.Builder{}
			for _, args := range calls {
				pipeline.WriteString(frame(args...))
			}
			c.write(pipeline.String())
			for _, args := range calls {
				if strings.Contains(c.read(), "hidden") {
					t.Fatalf("%q tells the secret", args)
				}
			}
			_ = store.View(func(tx *keyspace.Tx) error {
				if tx.Type([]byte("secret:k")) != keyspace.Stream {
					t.Fatalf("a call that is one word off %q has changed the secret", once)
				}
				return nil
			})
		}
	}
}

// oneWordOff gives a call with each of some words in the place of each argument, and before it.
func oneWordOff(args, words []string) (calls [][]string) {
	for i := 1; i < len(args); i++ {
		for _, word := range words {
			calls = append(calls, slices.Concat(args[:i], []string{word}, args[i+1:]), slices.Concat(args[:i], []string{word}, args[i:]))
		}
	}
	return calls
}
