package raftfsm

import (
	"strconv"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis"
)

// eagerMember is Alice's, and she wants to be told in the middle of entries.
func eagerMember(t *testing.T) *member {
	m := newMember(t, alice)
	m.fsm.cfg.Eager = func() bool { return true }
	return m
}

// longEntry has requests of Alice's: first, INCR n until two windows are full, and last.
func longEntry(first, last command.Args) *raft.Log {
	items := []Item{request(alice, 1, 1, first)}
	for len(items) < 2*windowCommands {
		items = append(items, request(alice, 1, uint64(len(items)+1), cmd("INCR", "n")))
	}
	return entry(1, append(items, request(alice, 1, uint64(len(items)+1), last))...)
}

// readAtTheFirstAnswer has another goroutine read n from then on, and gives what it has read.
func (m *member) readAtTheFirstAnswer() <-chan string {
	read := make(chan string, 1)
	m.fsm.cfg.Waiter = waiterFunc(func(_ [16]byte, _, seq uint64, _ command.Result) {
		if seq == 1 {
			go func() { read <- m.get("n") }()
		}
	})
	return read
}

func TestTheFirstOfAnEntryAreAnsweredBeforeTheLastRuns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first   command.Args
		prepare func(*FSM)
		told    int
	}{
		"as a rule":                       {set("k", 1), func(*FSM) {}, 2 * windowCommands},
		"not if nobody is eager":          {set("k", 1), func(f *FSM) { f.cfg.Eager = func() bool { return false } }, 0},
		"not if Field would be behind":    {cmd("HSET", marksKey, "a", "1"), func(*FSM) {}, 0},
		"not if Level would be behind":    {cmd("T.RAISE"), func(f *FSM) { f.call.Level--; f.level.Add(-1) }, 0},
		"not before its effects are told": {set("k", 1), func(f *FSM) { f.cfg.Effects = func(uint64, []command.Effect) {}; f.Record(true) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			m, told := eagerMember(t), -1
			m.fsm.cfg.Table = command.NewTable(redis.Commands(), []command.Spec{
				{Name: "T.RAISE", Arity: 1, Flags: command.Write, Run: func(c *command.Call, _ [][]byte) (command.Reply, error) {
					c.Level++
					return command.OK, nil
				}},
				{Name: "T.LOOK", Arity: 1, Flags: command.Write, Run: func(*command.Call, [][]byte) (command.Reply, error) {
					told = len(m.results)
					return command.OK, nil
				}},
			})
			c.prepare(m.fsm)
			m.apply(longEntry(c.first, cmd("T.LOOK")))
			if told != c.told || len(m.results) != 2*windowCommands+1 {
				t.Fatalf("%d were answered before the last one ran, not %d; %d in the end", told, c.told, len(m.results))
			}
			for seq := uint64(2); seq <= 2*windowCommands; seq++ {
				if r := m.results[resultKey(1, seq)]; r.Index != 1 || r.Replies[0].Int != int64(seq-1) {
					t.Errorf("request %d got %+v", seq, r)
				}
			}
		})
	}
}

func TestWhoIsAnsweredEarlyReadsTheWholeEntry(t *testing.T) {
	t.Parallel()
	m := eagerMember(t)
	read := m.readAtTheFirstAnswer()
	m.apply(longEntry(set("n", 1), cmd("INCR", "n")))
	if got := <-read; got != strconv.Itoa(2*windowCommands+1) {
		t.Errorf("she reads %q", got)
	}
}

// Her write is in the log, and undone here. The process must have ended before she can see that.
func TestWhoIsAnsweredEarlyDoesNotReadAnEntryThatHalts(t *testing.T) {
	t.Parallel()
	m := eagerMember(t)
	read, ended := m.readAtTheFirstAnswer(), 0
	m.fsm.cfg.Fatal = func(error) {
		ended++
		select {
		case got := <-read:
			t.Fatalf("she has read %q before the end", got)
		case <-time.After(50 * time.Millisecond): // for what must not happen
		}
	}
	m.fsm.ApplyBatch([]*raft.Log{longEntry(set("n", 1), cmd("T.PANIC", "x"))})
	if <-read; ended != 1 {
		t.Errorf("the process was ended %d times", ended)
	}
}

func TestAnEarlyAnswerAddsNothingToTheTimeOfTheNextRequest(t *testing.T) {
	t.Parallel()
	m, now := eagerMember(t), time.Hour
	m.fsm.cfg.Stopwatch = func() time.Duration { return now }
	m.fsm.cfg.Waiter = waiterFunc(func(_ [16]byte, _, seq uint64, r command.Result) {
		if now += time.Second; r.Took != 0 {
			t.Errorf("request %d took %v", seq, r.Took)
		}
	})
	m.apply(longEntry(set("k", 1), set("k", 2)))
}
