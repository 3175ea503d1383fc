package raftfsm

import (
	"fmt"
	"math/rand/v2"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// twins are one member twice: with its table in memory, and on the disk only.
type twins struct {
	warm, cold *member
	seq        uint64
	runs       int           // of commands, at the cold one more than at the other
	later      time.Duration // than a second for each entry
}

// queues is how many twins have in database 9. Each of their jobs lies on pages of its own.
const queues = 64

func newTwins(t *testing.T) *twins {
	w := &twins{warm: newMember(t, alice), cold: newMember(t, alice)}
	var fs unix.Statfs_t
	if err := unix.Statfs(w.cold.dir, &fs); err != nil || fs.Type == unix.TMPFS_MAGIC || unix.Getpagesize() != 4096 {
		t.Skip("needs a temporary folder on a disk, and pages of 4 KB")
	}
	for m, by := range map[*member]int{w.warm: -1, w.cold: 1} {
		for _, spec := range m.table.All() {
			run := spec.Run
			spec.Run = func(c *command.Call, args [][]byte) (command.Reply, error) {
				w.runs += by
				return run(c, args)
			}
		}
	}
	job := strings.Repeat("j", 3000)
	w.apply(onQueues(0, queues, "RPUSH #"+strings.Repeat(" "+job, 8)))
	w.chill(t)
	return w
}

// onQueues makes a request for each of some queues, whose name stands in the place of "#".
func onQueues(from, to int, line string) (requests []command.Request) {
	for i := from; i < to; i++ {
		args := cmd(strings.Fields(strings.ReplaceAll(line, "#", fmt.Sprint("queue", i)))...)
		requests = append(requests, command.Request{DB: 9, Commands: []command.Args{args}})
	}
	return requests
}

// chill starts the cold one again as after a start of its machine.
func (w *twins) chill(t *testing.T) {
	w.cold.mustSnapshot()
	w.cold.restart()
	f, err := os.Open(w.cold.db.Path())
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
}

// isCold says whether the cold one still takes its table for that. A command that finds thousands of rows in
// memory, such as a SORT with patterns, ends it, and from then on few commands notice that they wait.
func (w *twins) isCold() bool {
	b := w.cold.db.Begin()
	defer b.Abort()
	return b.Cold()
}

// apply has both carry an entry out, and fails unless all that they tell of it is the same.
func (w *twins) apply(requests []command.Request) {
	var items []Item
	for _, r := range requests {
		w.seq++
		items = append(items, Item{Origin: alice, Boot: 1, Seq: w.seq, Request: r})
	}
	l := laterEntry(w.later, w.warm.fsm.Applied()+1, items...)
	for _, m := range []*member{w.warm, w.cold} {
		m.results, m.touched = map[string]command.Result{}, nil
		m.apply(l)
	}
	for _, it := range items {
		key := resultKey(1, it.Seq)
		if warm, cold := fmt.Sprint(w.warm.results[key]), fmt.Sprint(w.cold.results[key]); warm != cold {
			w.cold.t.Fatalf("%.40q: %.300s on the cold table, %.300s on the other", it.Request.Commands, cold, warm)
		}
	}
	if w.warm.db.State() != w.cold.db.State() || !reflect.DeepEqual(w.warm.touched, w.cold.touched) {
		w.cold.t.Fatalf("the states differ after entry %d, or the keys that it has touched", l.Index)
	}
}

// Random commands of all kinds stand behind two that wait for the disk. PARLOR_DIFFERENTIAL sets how many.
func TestDifferentialOfAMemberThatRehearses(t *testing.T) {
	t.Parallel()
	total, seed := redistest.Game(t, long.Rounds(6000))
	w, maker := newTwins(t), redistest.Maker{R: rand.New(rand.NewPCG(seed, 0))}
	for left, queue := total, 0; left > 0; queue += 2 {
		if queue == queues || !w.isCold() {
			w.chill(t)
			queue = 0
		}
		requests := onQueues(queue, queue+2, "LINDEX # 4")
		for range 30 {
			var r command.Request
			for n := 1 + maker.R.IntN(3); len(r.Commands) < n; {
				args := maker.Command(maker.Pick(redistest.Templates...))
				if spec := w.warm.table.Find([]byte(args[0])); spec != nil && !strings.HasPrefix(spec.Name, "FLUSH") && spec.Name != "SWAPDB" {
					r.Commands = append(r.Commands, cmd(args...))
				}
			}
			requests, left = append(requests, r), left-len(r.Commands)
		}
		w.apply(requests)
	}
	if w.runs < total/2 {
		t.Errorf("%d of %d commands were rehearsed", w.runs, total)
	}
}

func TestNothingIsRehearsedWhereFewCommandsWait(t *testing.T) {
	t.Parallel()
	w := newTwins(t)
	var requests []command.Request
	for i := range queues {
		requests = append(append(requests, onQueues(i, i+1, "LPOP #")...), onQueues(0, nearWaits, "LLEN #")...)
	}
	if w.apply(requests); w.runs != 0 || w.cold.db.Stats().DiskWaits < queues/2 {
		t.Errorf("%d runs too many, with %d waits for the disk", w.runs, w.cold.db.Stats().DiskWaits)
	}
}

// Its transaction does not run, as the key that it watches has changed.
func TestACommandThatPanicsOnlyInARehearsalHaltsNobody(t *testing.T) {
	t.Parallel()
	w := newTwins(t)
	never := command.Request{Commands: []command.Args{cmd("T.PANIC", "k")}, Watches: []command.Watch{{Key: []byte("k"), Revision: 7}}}
	if w.apply(append(onQueues(0, queues-1, "LPOP #"), never)); w.runs == 0 {
		t.Error("nothing was rehearsed")
	}
}

func TestABacklogIsReadAheadOfItsWorkers(t *testing.T) {
	t.Parallel()
	const jobs = 128
	w, job := newTwins(t), strings.Repeat("j", 3000)
	w.apply(onQueues(0, 3*jobs, "RPUSH list "+job))
	w.apply(onQueues(0, jobs, "XADD stream * job "+job))
	w.apply(onQueues(0, 1, "XGROUP CREATE stream g 0"))
	for _, line := range []string{"LPOP list", "RPOP list", "XREADGROUP GROUP g worker COUNT 1 STREAMS stream >"} {
		w.chill(t)
		if w.apply(onQueues(0, jobs, line)); w.cold.db.Stats().DiskWaits > jobs/5 {
			t.Errorf("%s: %d waits for %d jobs", line, w.cold.db.Stats().DiskWaits, jobs)
		}
	}
}
