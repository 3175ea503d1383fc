package redis_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis"
)

// What the disk is asked for ahead of a command follows from how its arguments are described.
func TestWhatCommandsWillAskFor(t *testing.T) {
	table := command.NewTable(redis.Commands())
	for call, want := range map[string]string{
		"SET k v EX 5":      "k[]",
		"MSET a 1 b 2":      "a[] b[]",
		"DEL a b c":         "a[] b[] c[]",
		"HSET k f 1 g 2":    "k[f g]",
		"HINCRBY k f 1":     "k[f]",
		"HMGET k f g":       "k[f g]",
		"SADD k a b":        "k[a b]",
		"SMOVE from to a":   "from[a] to[]",
		"ZADD k NX 1 a 2 b": "k[NX a b]", // one page too many, and always the same
		"ZADD k 1 a 2 b":    "k[a b]",
		"ZINCRBY k 5 a":     "k[a]",
		"ZRANK k a":         "k[a]",
		"RPUSH k a":         "k[]",
		"HGET k":            "k[]",
		"HSET":              "",
		"DBSIZE":            "",
	} {
		args := command.New(strings.Fields(call)...)
		var got []string
		for _, w := range table.Find(args[0]).Wants(nil, 3, args) {
			if got = append(got, fmt.Sprintf("%s%s", w.Key, w.Elements)); w.DB != 3 {
				t.Errorf("%s: in database %d", call, w.DB)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s wants %s, not %s", call, got, want)
		}
	}
}

// Entries of the log are looked at before their commands are checked.
func TestAnyArgumentsMayBeAskedWhatTheyWant(t *testing.T) {
	for _, spec := range redis.Commands() {
		for n := range 6 {
			spec.Wants(nil, 0, command.New(spec.Name, "a", "b", "c", "d", "e")[:1+n])
		}
	}
}
