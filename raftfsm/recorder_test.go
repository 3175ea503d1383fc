package raftfsm

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/parlorchat/parlor/core"
	"github.com/parlorchat/parlor/core/coretest"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis/redistest"
)

// TestRecordLogs adds a recording for TestRecordedLogsMeanWhatTheyDid, of the name in PARLOR_NEW_LOGS.
// Of the many random logs it keeps each up to the last entry that has reached code which none before has.
func TestRecordLogs(t *testing.T) {
	name := os.Getenv("PARLOR_NEW_LOGS")
	if name == "" {
		t.Skip("writes a file: see " + recordings + "/README.md")
	}
	path := filepath.Join(recordings, name+".zst")
	if _, err := os.Stat(path); err == nil {
		t.Fatalf("%s is there already: give another name", path)
	}
	if testing.CoverMode() == "" {
		t.Fatal("it cannot tell what code is reached: run it by make logs")
	}
	var text []byte
	random, server := rand.New(rand.NewPCG(uint64(crc32.ChecksumIEEE([]byte(name))), 0)), redistest.Start(t)
	for _, kind := range []struct {
		name  string
		logs  int
		whole bool
		play  func(r *recorder, n int)
	}{
		{"borders", 4, true, (*recorder).borders}, {"story", 28, true, (*recorder).story}, {"costly-entries", 1, true, (*recorder).costly},
		{"entries", 1500, false, (*recorder).entries}, {"chat", 300, false, (*recorder).chat},
	} {
		for i := range kind.logs {
			title := fmt.Sprint(kind.name, "-", i+1)
			t.Run(title, func(t *testing.T) {
				r := recorder{player: newPlayer(t), Rand: random, redis: server, pause: coretest.Epoch}
				r.send(cmd(command.LevelCommand().Name, fmt.Sprint(r.table.Levels().Newest)))
				if kind.play(&r, i); kind.whole {
					r.keep()
				}
				if r.kept > 0 {
					text = fmt.Appendf(text, "log %s %s\n%s", title, r.rows, r.lines.Bytes()[:r.kept])
				}
			})
		}
	}
	if t.Failed() {
		return
	}
	packer, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression)) // there is that level
	if err := os.WriteFile(path, packer.EncodeAll(text, nil), 0o644); err != nil {
		t.Fatal(err)
	}
}

// recorder makes one log up.
type recorder struct {
	*player
	*rand.Rand
	redis    *redistest.Conn // a real one, for payloads as it writes them
	pause    int64           // ms before the next entry
	selected uint8
	origins  *origins // nil: each command is an entry

	lines bytes.Buffer
	kept  int    // bytes of them
	rows  string // the digest there
}

func (r *recorder) wait(d time.Duration) { r.pause += d.Milliseconds() }

// send records what a node would put into the log for a client's command, if anything.
func (r *recorder) send(args command.Args) {
	spec := r.table.Find(args[0])
	if spec == nil || !spec.ArityOK(len(args)) || !spec.Is(command.Write) && r.origins == nil {
		return
	}
	if spec.Rewrite != nil {
		args = spec.Rewrite(args)
	}
	if spec.Prepare != nil {
		var err error
		if args, err = spec.Prepare(args); err != nil {
			return
		}
	}
	if r.origins != nil {
		r.gather(args, spec.Is(command.Write))
	} else {
		r.record(recordedEntry{db: r.selected, args: args})
	}
}

// record carries an entry out when the pause is over, and writes its line.
func (r *recorder) record(e recordedEntry) {
	e.after, r.pause = r.pause, 0
	covered := testing.Coverage()
	if _, work := r.play(e); e.whole != nil {
		fmt.Fprintf(&r.lines, "%04x %d of %d/%d> %+q", r.state(), work, e.budget.Work, e.budget.Memory, e.whole)
	} else {
		fmt.Fprintf(&r.lines, "%04x +%d %d>", r.state(), e.after, e.db)
	}
	for _, arg := range e.args {
		fmt.Fprintf(&r.lines, " %+q", arg)
	}
	r.lines.WriteByte('\n')
	if testing.Coverage() > covered {
		r.keep()
	}
}

// keep has the log go into the file as far as it has come.
func (r *recorder) keep() { r.kept, r.rows = r.lines.Len(), r.digest() }

// payload is that of a key, as a rule in the form that Redis gives it.
func (r *recorder) payload(key string) string {
	ours := r.read(cmd("DUMP", key))
	if r.IntN(4) == 0 || r.redis.Do("RESTORE", "key", "0", ours, "REPLACE").Err() != nil {
		return ours
	}
	return r.redis.Do("DUMP", "key").Text()
}

// tick is one that does little, so that its limit counts.
func (r *recorder) tick() { r.send(core.SystemTick{Limit: 1 + r.IntN(8)}.Args()) }

// incomparable are templates that are not played beside Redis, and values that count for many in a tick.
var incomparable = []string{
	"XTRIM $Q MAXLEN|MINID ~ $R [ LIMIT $i ]", "XADD $Q MAXLEN ~ $R * f v", "GEOSEARCHSTORE $p $p FROMLONLAT $x $y BYRADIUS $a km STOREDIST",
	"HSETEX $H EX $R000 FIELDS 2 $M $q $m $q", "HSET $H $M $q", "SET $f $q EX $R000", "PERSIST $f", "LSET $l $i $q", "DUMP $l $l",
}

// entries is a log of the commands of Redis, as a rule of those about one type, while keys and fields expire.
// They come several at a time, from two members.
func (r *recorder) entries(int) {
	m := &redistest.Maker{R: r.Rand}
	templates := append(m.Some(slices.Concat(redistest.Templates, incomparable)), "DEL $A")
	few := &redistest.Maker{R: rand.New(rand.NewPCG(r.Uint64N(4), 0))} // what comes again takes no room in the file
	for _, words := range few.Stock(templates) {
		r.send(cmd(words...))
	}
	r.origins = newOrigins()
	for end := r.index + 60; r.index < end; {
		m.Base = (r.now + r.pause) / 1000
		switch words := m.Garbled(templates); {
		case strings.EqualFold(words[0], "SELECT"):
			r.selected = uint8(3 * r.IntN(2))
		case strings.HasPrefix(strings.ToUpper(words[0]), "FLUSH") && r.IntN(3) > 0: // or there would never be much
		case strings.EqualFold(words[0], "DUMP") && len(words) == 3:
			r.send(cmd("RESTORE", words[2], "0", r.payload(words[1]), "REPLACE"))
		case r.IntN(30) == 0:
			r.wait(time.Duration(r.IntN(1<<r.IntN(16))) * time.Second)
			r.tick()
		case r.IntN(10) == 0:
			r.send(cmd(m.AtEdges(words)...))
		default:
			r.send(cmd(words...))
		}
	}
}

// costly is a log of entries whose budgets are spent before their ends, where requests of all sizes ask for what is left.
func (r *recorder) costly(int) {
	const sizes = 40
	for i := range sizes {
		r.send(cmd("SET", fmt.Sprint("string", i), strings.Repeat("v", 2000*i)))
		r.send(cmd(slices.Concat([]string{"RPUSH", fmt.Sprint("list", i)}, make([]string, 65+i))...))
	}
	r.origins = newOrigins()
	for range 30 {
		var items []Item
		for range 100 {
			it, i := r.nextNames(), r.IntN(sizes)
			it.Request.Commands = []command.Args{cmd("COPY", fmt.Sprint("string", i), "copy", "REPLACE")}
			if r.index%2 == 0 {
				it.Request.Commands = slices.Repeat([]command.Args{cmd("LREM", fmt.Sprint("list", i), "1", "absent")}, 1+r.IntN(2)*r.IntN(40))
			}
			items = append(items, it)
		}
		r.record(recordedEntry{whole: EncodeEntry(nil, &Entry{Items: items}), budget: keyspace.Cost{Memory: 2 << 20, Work: 80_000 + r.Int64N(40_000)}})
	}
}

// chat is a log of the domain's commands.
func (r *recorder) chat(int) {
	m := coretest.NewMaker(r.t)
	m.R = r.Rand
	for r.send(cmd("SITE.CREATE", "a")); r.index < 600; r.wait(m.Pause()) {
		if r.send(cmd(m.Command()...)); r.IntN(300) == 0 { // for what is kept for days
			r.wait(48 * time.Hour)
		}
	}
}

// borders is a log in which a key of each type grows by one element at a time, beyond its meta row, and shrinks
// to nothing. Elements are the longer the later the log, so that their bytes decide in some and their number in others.
func (r *recorder) borders(n int) {
	padding := strings.Repeat("-", 14*n)
	for _, lines := range [][2]string{
		{"HSET hash # v", "HDEL hash #"}, {"HSETEX timed EX 9 FIELDS 1 # v", "HDEL timed #"}, {"SADD set #", "SREM set #"},
		{"ZADD zset 1 #", "ZREM zset #"}, {"RPUSH list #", "LPOP list"},
	} {
		for _, line := range lines {
			for i := range 70 {
				r.send(cmd(strings.Fields(strings.ReplaceAll(line, "#", fmt.Sprint(i, padding)))...))
			}
		}
	}
	for i := range 40 {
		r.send(cmd("APPEND", "string", strings.Repeat("v", 500+n)))
		counted := cmd("PFADD", "count")
		for j := range 50 {
			counted = append(counted, fmt.Append(nil, 50*i+j))
		}
		r.send(counted)
	}
	r.send(cmd("PFMERGE", "merged", "count"))
}

// story is a log of the beginning of a scenario, after which all people fall silent for a year.
func (r *recorder) story(n int) {
	files, err := filepath.Glob("../testdata/core/*.txt")
	if err != nil {
		r.t.Fatal(err)
	}
	script, err := os.ReadFile(files[n%len(files)])
	if err != nil {
		r.t.Fatal(err)
	}
	lines := strings.Split(string(script), "\n")
	for _, line := range lines[:len(lines)-r.IntN(2*len(lines)/3)] {
		if words, ok := strings.CutPrefix(line, "> "); ok {
			r.send(cmd(coretest.Words(r.t, words)...))
		} else if d, err := time.ParseDuration(line); err == nil && line[0] == '+' {
			r.wait(d)
			r.send(core.SystemTick{Limit: 100}.Args())
		}
	}
	for silent := 10 * time.Second; silent < 365*24*time.Hour; silent += silent / 5 {
		r.wait(silent / 5)
		r.tick()
	}
}
