package raftfsm

import (
	"bufio"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/klauspost/compress/zstd"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis"
)

// recordings is where logs are kept with the states that they have led to; its README has the format.
const recordings = "../testdata/logs"

// During an upgrade two programs are in one group. If an entry leads them to different states, whoever is
// outvoted goes into quarantine. So this one comes to what those before it did.
func TestRecordedLogsMeanWhatTheyDid(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob(filepath.Join(recordings, "*.zst"))
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{} // commands that have changed something, and levels at which they have
	for _, file := range files {
		for _, l := range readRecording(t, file) {
			t.Run(filepath.Base(file)+"/"+l.name, func(t *testing.T) { l.replay(t, seen) })
		}
	}
	if t.Failed() {
		t.Fatal("what an entry does changes with a feature level only (storage/command/level.go); command.Spec.Rewrite mends a write without one")
	}
	table := realTable()
	wanted := []string{levelName(table.Levels().Newest)}
	for _, spec := range table.All() {
		if spec.Is(command.Write) && spec.Name != command.LevelCommand().Name {
			wanted = append(wanted, spec.Name)
		}
	}
	if missed := slices.DeleteFunc(wanted, func(name string) bool { return seen[name] }); len(missed) > 0 {
		t.Errorf("no log that was carried out has a change by %q: add one, as %s/README.md says", missed, recordings)
	}
}

func levelName(level int) string { return fmt.Sprint("a command of level ", level) }

// recordedLog begins at an empty table.
type recordedLog struct {
	name    string
	entries []recordedEntry
	rows    string // what keyspace.Digest has at the end; it sees the indexes, too
}

// recordedEntry is given whole, or by its single command.
type recordedEntry struct {
	state uint16 // short for the state hash after it

	whole  []byte        // as it stands in the log
	budget keyspace.Cost // in the place of the group's, which takes seconds to spend
	work   int64         // that Alice's requests have counted, who does not read

	after int64 // ms since the one before; of the first, since 1970
	db    uint8
	args  command.Args
}

// replay fails at the first entry that leads to another state than it did.
func (l *recordedLog) replay(t *testing.T, seen map[string]bool) {
	p := newPlayer(t)
	for i, e := range l.entries {
		items, work := p.play(e)
		if p.state() != e.state {
			t.Fatalf("entry %d leads to another state than it did:%s", i+1, p.describe(items))
		}
		if e.whole != nil && work != e.work {
			t.Fatalf("entry %d counts %d of work where it counted %d, so other requests fit a budget:%s", i+1, work, e.work, p.describe(items))
		}
		for _, it := range items {
			if commands := it.Request.Commands; len(commands) == 1 && p.resultOf(it).Changed {
				seen[p.table.Find(commands[0][0]).Name], seen[levelName(p.fsm.Level())] = true, true
			}
		}
	}
	if p.digest() != l.rows {
		t.Error("it ends with the same state hash as it did, but with other rows")
	}
}

// player is a member whose entries follow from recorded ones alone.
type player struct {
	*member
	index uint64
	now   int64
}

func newPlayer(t *testing.T) *player { return &player{member: newMemberWith(t, alice, realTable())} }

func realTable() *command.Table {
	return command.NewTable(redis.Commands(), core.Commands(), []command.Spec{command.LevelCommand()})
}

// play carries an entry out. It gives its requests, and the work that those of Alice have counted.
func (p *player) play(e recordedEntry) (items []Item, work int64) {
	p.index, p.now = p.index+1, p.now+e.after
	data := e.whole
	p.fsm.budgetOf = func(*keyspace.Tx) keyspace.Cost { return e.budget }
	if data == nil {
		it := request(alice, 1, p.index, e.args)
		it.Request.DB = e.db
		data, p.fsm.budgetOf = EncodeEntry(nil, &Entry{LeaderTime: p.now, Seed: p.index, Items: []Item{it}}), command.BudgetOf
	}
	clear(p.results)
	p.apply(&raft.Log{Index: p.index, Term: 1, Data: data})
	for _, result := range p.results {
		work += result.Work
	}
	decoded, _ := DecodeEntry(data) // or it would have halted
	return decoded.Items, work
}

// resultOf a request of the last entry is empty unless it is Alice's, and has run.
func (p *player) resultOf(it Item) command.Result {
	if it.Origin != alice {
		return command.Result{}
	}
	return p.results[resultKey(it.Boot, it.Seq)]
}

// describe has a line for each request of the last entry.
func (p *player) describe(items []Item) (text string) {
	for _, it := range items {
		result := p.resultOf(it)
		text += fmt.Sprintf("\n%c %d/%d %.40q:", it.Origin[0], it.Boot, it.Seq, it.Request.Commands)
		if result.Err != nil {
			result.Replies = []command.Reply{command.Fail(result.Err)}
		}
		for _, reply := range result.Replies {
			text += fmt.Sprintf(" %.60q", reply.Text())
		}
	}
	return text
}

// state is short because a difference stays: if it hides from one entry, it shows at the next.
func (p *player) state() uint16 {
	h := p.db.State().Hash
	return uint16(crc32.ChecksumIEEE(fmt.Append(nil, h.Hi, h.Lo)))
}

func (p *player) digest() (sum string) {
	err := p.db.View(func(r storage.Reader, _ storage.State) error {
		all, err := keyspace.Digest(r, nil, math.MaxInt64, func(int64) error { return nil })
		sum = fmt.Sprintf("%016x%016x", all.Hash.Hi, all.Hash.Lo)
		return err
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return sum
}

func readRecording(t *testing.T, file string) (logs []recordedLog) {
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	text, err := zstd.NewReader(f)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	defer text.Close()
	lines := bufio.NewScanner(text)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var l recordedLog
		if _, err := fmt.Sscanf(lines.Text(), "log %s %s", &l.name, &l.rows); err == nil {
			logs = append(logs, l)
			continue
		}
		e, err := parseRecorded(lines.Text())
		if err != nil || len(logs) == 0 {
			t.Fatalf("%s: %.80q is no entry of a log: %v", file, lines.Text(), err)
		}
		last := &logs[len(logs)-1]
		last.entries = append(last.entries, e)
	}
	if err := lines.Err(); err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return logs
}

func parseRecorded(line string) (e recordedEntry, err error) {
	numbers, rest, _ := strings.Cut(line, ">")
	if !strings.Contains(numbers, "+") {
		_, err = fmt.Sscanf(line, "%x %d of %d/%d> %q", &e.state, &e.work, &e.budget.Work, &e.budget.Memory, &e.whole)
		return e, err
	}
	if _, err := fmt.Sscanf(numbers, "%x +%d %d", &e.state, &e.after, &e.db); err != nil {
		return e, err
	}
	for rest != "" {
		quoted, err := strconv.QuotedPrefix(rest[1:])
		if err != nil {
			return e, err
		}
		arg, _ := strconv.Unquote(quoted) // it is quoted
		e.args, rest = append(e.args, []byte(arg)), rest[1+len(quoted):]
	}
	return e, nil
}
