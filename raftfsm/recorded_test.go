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

// recordedEntry is one of a single command.
type recordedEntry struct {
	state uint16 // short for the state hash after it
	after int64  // ms since the one before; of the first, since 1970
	db    uint8
	args  command.Args
}

// replay fails at the first entry that leads to another state than it did.
func (l *recordedLog) replay(t *testing.T, seen map[string]bool) {
	p := newPlayer(t)
	for i, e := range l.entries {
		result := p.play(e)
		if p.state() != e.state {
			t.Fatalf("entry %d, %.60q, leads to another state than it did (it answers %.80q)", i+1, e.args, result.Replies[0].Text())
		}
		if result.Changed {
			seen[p.table.Find(e.args[0]).Name], seen[levelName(p.fsm.Level())] = true, true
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

func (p *player) play(e recordedEntry) command.Result {
	p.index, p.now = p.index+1, p.now+e.after
	it := request(alice, 1, p.index, e.args)
	it.Request.DB = e.db
	clear(p.results)
	p.apply(&raft.Log{Index: p.index, Term: 1, Data: EncodeEntry(nil, &Entry{LeaderTime: p.now, Seed: p.index, Items: []Item{it}})})
	return p.results[resultKey(1, p.index)]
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
