package redis_test

import (
	"fmt"
	"strings"
	"testing"
)

// BenchmarkCommands runs each command as a log entry of its own.
func BenchmarkCommands(b *testing.B) {
	for _, cmd := range []string{
		"SET key:$ value", "GET key:$", "INCR counter", "HSET visitor:$ status chatting last_seen 1700000000000", "HGETALL visitor:$",
		"SADD members $", "ZADD seen $ $", "ZRANGE seen 0 9 WITHSCORES", "XADD events * type chat.open chat 1", "XREAD COUNT 10 STREAMS events 0",
	} {
		b.Run(strings.Fields(cmd)[0], func(b *testing.B) {
			o := newOurs()
			o.do("HSET", "visitor:1", "id", "1", "status", "browsing")
			b.ReportAllocs()
			for i := range b.N {
				if r := o.do(strings.Fields(strings.ReplaceAll(cmd, "$", fmt.Sprint(i%10_000)))...); r.Err() != nil {
					b.Fatal(r.Err())
				}
			}
		})
	}
}

// BenchmarkSummaries runs commands that go over all of a string: HyperLogLogs of 500 and
// of 100 000 elements, bitmaps of 100 KB.
func BenchmarkSummaries(b *testing.B) {
	o := newOurs()
	for key, n := range map[string]int{"few": 500, "many": 100_000, "others": 100_000} {
		add := []string{"PFADD", key}
		for i := range n {
			add = append(add, fmt.Sprint(key, i))
		}
		o.do(add...)
	}
	o.do("SET", "a", strings.Repeat("a", 100<<10))
	o.do("SET", "b", strings.Repeat("b", 100<<10))
	for _, cmd := range []string{
		"PFADD many many1", "PFCOUNT few", "PFCOUNT many", "PFCOUNT many others", "PFMERGE all many others", "BITOP AND c a b", "BITOP NOT c a",
	} {
		b.Run(cmd, func(b *testing.B) {
			for b.Loop() {
				if r := o.do(strings.Fields(cmd)...); r.Err() != nil {
					b.Fatal(r.Err())
				}
			}
		})
	}
}
