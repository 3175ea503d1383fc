package redis_test

import (
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
)

// A short read holds up writers, and is ended when it has looked at too many rows. Some
// commands can work for seconds on one or two.
func TestReadsThatWorkLongOnFewRowsAreNotShort(t *testing.T) {
	o := newOurs()
	long := strings.Repeat("a", 2000)
	for _, w := range [][]string{
		{"SADD", "set", "a", "b", long}, {"HSET", "hash", long, "v"}, {"ZADD", "zset", "1", long},
		{"MSET", "long", long, "short", "abc", long, "v"}, {"PFADD", "sparse", "a"},
		{"SET", "dense", "HYLL" + strings.Repeat("\x00", 12+12288)},
	} {
		if r := o.do(w...); r.Err() != nil {
			t.Fatal(r.Err())
		}
	}
	for line, short := range map[string]bool{
		"LCS short short":                        true,
		"LCS long long":                          false,
		"SRANDMEMBER set -10":                    true,
		"SRANDMEMBER set -10000":                 false,
		"HRANDFIELD hash -10000":                 false,
		"ZRANDMEMBER zset -10000":                false,
		"KEYS *b":                                true,
		"KEYS *" + long + "b":                    false,
		"SCAN 0 COUNT 100 MATCH *" + long + "b":  false,
		"SSCAN set 0 MATCH *" + long + "b":       false,
		"HSCAN hash 0 MATCH *" + long + "b":      false,
		"ZSCAN zset 0 MATCH *" + long + "b":      false,
		"PFCOUNT dense sparse":                   true,
		"PFCOUNT" + strings.Repeat(" dense", 10): false,
	} {
		args, tx := command.New(strings.Fields(line)...), o.state.Read()
		done := tx.Within(1000, func() {
			if _, err := o.table.Find(args[0]).Run(&command.Call{Tx: tx, Rand: o.rand}, args); err != nil {
				t.Errorf("%.40s: %v", line, err)
			}
		})
		if done != short {
			t.Errorf("%.40s: done %v", line, done)
		}
	}
}
