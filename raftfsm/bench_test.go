package raftfsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis"
)

// BenchmarkApply measures what a command costs inside the state machine, in
// entries of 1 to 512 commands, from decoding to commit. The table is empty
// (all in memory) or has a million rows in the data file.
func BenchmarkApply(b *testing.B) {
	table := command.NewTable(redis.Commands())
	for _, cold := range []int{0, 500_000} {
		for _, size := range []int{1, 32, 512} {
			for name, cmd := range map[string]func(i int) command.Args{
				"SET": func(i int) command.Args {
					return command.New("SET", fmt.Sprintf("key:%08d", i*7919%1_000_000), "some value of a usual size, 50 bytes or thereabouts")
				},
				"INCR": func(i int) command.Args { return command.New("INCR", fmt.Sprintf("counter:%03d", i%1000)) },
				"XADD": func(int) command.Args {
					return command.New("XADD", "stream", "*", "field", "some value of a usual size, 50 bytes or thereabouts")
				},
				"HSET": func(i int) command.Args {
					return command.New("HSET", fmt.Sprintf("visitor:%05d", i*7919%50_000), "page_url", "https://example.com/pricing", "last_seen", "1795410000123")
				},
			} {
				b.Run(fmt.Sprintf("%s/cold=%d/batch=%d", name, cold, size), func(b *testing.B) {
					f := benchFSM(b, table, cold)
					logs := benchLogs(b.N, size, 2, uint64(cold)+1, cmd)
					b.ReportAllocs()
					b.ResetTimer()
					for i := 0; i < len(logs); i += 64 {
						f.ApplyBatch(logs[i:min(i+64, len(logs))])
					}
				})
			}
		}
	}
}

func benchLogs(n, size int, boot, first uint64, cmd func(int) command.Args) []*raft.Log {
	var logs []*raft.Log
	for i := 0; i < n; i += size {
		e := Entry{LeaderTime: 1795410000000 + int64(i)/100, Seed: uint64(i)}
		for j := i; j < min(i+size, n); j++ {
			e.Items = append(e.Items, Item{Boot: boot, Seq: uint64(j), DoneBelow: uint64(i), Request: command.Request{Commands: []command.Args{cmd(j)}}})
		}
		logs = append(logs, &raft.Log{Index: first + uint64(len(logs)), Term: 1, Data: EncodeEntry(nil, &e)})
	}
	return logs
}

type discard struct{}

func (discard) Done([16]byte, uint64, uint64, command.Result) {}

func benchFSM(b *testing.B, table *command.Table, rows int) *FSM {
	db, err := storage.Open(b.TempDir(), storage.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = db.Close() })
	f := New(Config{DB: db, Table: table, Waiter: discard{}})
	if rows > 0 {
		f.ApplyBatch(benchLogs(rows, 512, 1, 1, func(i int) command.Args {
			return command.New("SET", fmt.Sprintf("key:%08d", i*2), "some value of a usual size, 50 bytes or thereabouts")
		}))
		defer db.Hurry()() // nobody writes for whom it would rest
		c, err := db.Freeze()
		if err != nil {
			b.Fatal(err)
		}
		if err := c.Write(storage.Meta{Index: c.State().Index, Term: 1}); err != nil {
			b.Fatal(err)
		}
		c.Release()
	}
	return f
}

// What comparing the members costs an entry: its head's sum, when it is stored,
// and a step of the trail, when it is applied.
func BenchmarkComparing(b *testing.B) {
	l := entry(1, request(bob, 1, 1, set("k", 1)))
	var t trail
	s := storage.State{}
	for b.Loop() {
		l.Extensions = sumOf(l)
		s.Index++
		t.add(s)
	}
}

// BenchmarkRewrite measures a SET of one of 100 000 keys that are all in memory, but
// hardly ever in that of the processor.
func BenchmarkRewrite(b *testing.B) {
	f := benchFSM(b, command.NewTable(redis.Commands()), 0)
	value, random := strings.Repeat("v", 100), rand.New(rand.NewPCG(1, 2))
	set := func(int) command.Args {
		return command.New("SET", fmt.Sprintf("key:%012d", random.IntN(100_000)), value)
	}
	f.ApplyBatch(benchLogs(300_000, 320, 2, 1, set))
	logs := benchLogs(b.N, 320, 3, 1000, set)
	b.ReportAllocs()
	b.ResetTimer()
	for i := range logs {
		f.ApplyBatch(logs[i : i+1])
	}
}

// BenchmarkQueues measures a command of those who add at one place and take at another, so that all that
// is written has to be in order at once. Some 200 000 rows wait, in memory.
func BenchmarkQueues(b *testing.B) {
	const waiting = 200_000
	for name, next := range map[string]func(i int) command.Args{
		"MAXLEN": func(int) command.Args {
			return command.New("XADD", fmt.Sprint("feed:", rand.IntN(waiting/100)), "MAXLEN", "100", "*", "v", "value")
		},
		"ZPOPMIN": func(i int) command.Args {
			if i > waiting/2 && i%2 == 0 {
				return command.New("ZPOPMIN", "due")
			}
			return command.New("ZADD", "due", fmt.Sprint(i+rand.IntN(waiting)), fmt.Sprint("job:", i))
		},
		"SPOP": func(i int) command.Args {
			if i > waiting && i%2 == 0 {
				return command.New("SPOP", "waiting")
			}
			return command.New("SADD", "waiting", fmt.Sprint("job:", i))
		},
		"XREADGROUP": func(i int) command.Args {
			step := max(i-waiting, 0)
			switch done := fmt.Sprint("0-", step/4+1); {
			case i == 0:
				return command.New("XGROUP", "CREATE", "jobs", "workers", "0", "MKSTREAM")
			case step%4 == 1:
				return command.New("XREADGROUP", "GROUP", "workers", "one", "COUNT", "1", "STREAMS", "jobs", ">")
			case step%4 == 2:
				return command.New("XACK", "jobs", "workers", done)
			case step%4 == 3:
				return command.New("XDEL", "jobs", done)
			}
			return command.New("XADD", "jobs", "0-*", "v", "value")
		},
		"limits": func(i int) command.Args { // 2000 users, of whom each has some 50 calls in his window
			user := fmt.Sprint("user:", i/2*7919%2000)
			if i%2 == 0 {
				return command.New("ZREMRANGEBYSCORE", user, "0", fmt.Sprint(i-waiting))
			}
			return command.New("ZADD", user, fmt.Sprint(i), fmt.Sprint("call:", i))
		},
		"LMOVE": func(i int) command.Args {
			switch step := max(i-waiting, 0); step % 3 {
			case 1:
				return command.New("LMOVE", "waiting", "taken", "RIGHT", "LEFT")
			case 2:
				return command.New("LREM", "taken", "1", "job")
			}
			return command.New("LPUSH", "waiting", "job")
		},
	} {
		b.Run(name, func(b *testing.B) {
			const size, before = 200, 2 * waiting
			f := benchFSM(b, command.NewTable(redis.Commands()), 0)
			logs := benchLogs(before+b.N, size, 2, 1, next)
			f.ApplyBatch(logs[:before/size])
			b.ReportAllocs()
			b.ResetTimer()
			f.ApplyBatch(logs[before/size:])
		})
	}
}
