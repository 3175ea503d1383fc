package redistest

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage/command"
)

// Side is a server, as its client reads it.
type Side interface {
	Do(args ...string) command.Reply
	// Unwaiting is Do, but commands that would wait do not.
	Unwaiting(args ...string) command.Reply
	Select(db string)
}

// Duel is the two servers with the same commands. It fails its test with the
// first reply that differs.
type Duel struct {
	T      testing.TB
	Ours   Side
	Theirs *Conn
	Proto  int // 2 or 3
	// Verify checks our side from the inside; nil: nobody does.
	Verify func() error
	log    []string
}

// Run runs a command on both sides.
func (d *Duel) Run(args []string) {
	d.log = append(d.log, fmt.Sprintf("%q", args))
	name := strings.ToUpper(args[0])
	if !d.comparable(args) {
		return
	}
	if key, ok := rangesByName(args); ok && !d.oneScore(key) && string(d.Theirs.Do("OBJECT", "ENCODING", key).Str) == "skiplist" {
		return // names are in order only where scores are equal, and large sets are searched otherwise
	}
	switch name {
	case "SELECT":
		if len(args) == 2 && (args[1] == "0" || args[1] == "3") {
			d.selectDB(args[1])
		}
	case "FLUSHDB", "FLUSHALL", "SWAPDB":
		if len(d.log)%8 == 0 { // or there would never be much
			d.compare(args, d.Ours.Do(args...), d.Theirs.Do(args...))
		}
	case "GEOSEARCH", "GEORADIUS", "GEORADIUS_RO", "GEORADIUSBYMEMBER", "GEORADIUSBYMEMBER_RO":
		d.search(args)
	case "DUMP":
		if len(args) == 3 { // from one key to another: payloads need not be equal
			d.restore([]string{"RESTORE", args[2], "0", args[1], "REPLACE"})
		}
	case "RESTORE":
		d.restore(args)
	case "SORT", "SORT_RO":
		d.sort(args)
	case "SPOP":
		d.pop(args)
	case "SRANDMEMBER", "HRANDFIELD", "ZRANDMEMBER", "RANDOMKEY":
		d.random(args)
	case "SCAN", "SSCAN", "HSCAN", "ZSCAN":
		d.scan(args)
	case "BLPOP", "BRPOP", "BLMOVE", "BRPOPLPUSH", "BLMPOP", "BZPOPMIN", "BZPOPMAX", "BZMPOP", "XREAD", "XREADGROUP":
		d.compare(args, d.Ours.Unwaiting(args...), d.Theirs.Unwaiting(args...))
	case "XADD":
		d.add(args)
	case "XSETID":
		if !d.goesBelowDeleted(args) { // 7.0 would trim no further than to what is left of that entry
			d.compare(args, d.Ours.Do(args...), d.Theirs.Do(args...))
		}
	default:
		d.compare(args, d.Ours.Do(args...), d.Theirs.Do(args...))
	}
}

// compare fails the test if replies differ that must not.
func (d *Duel) compare(args []string, mine, other command.Reply) {
	d.T.Helper()
	if mine.Kind == command.KindError && strings.Contains(string(mine.Str), "transient memory for LCS") {
		return // our limit is lower
	}
	mine = near(strings.ToUpper(args[0]), mine, other)
	a, b := Show(d.normal(args, mine)), Show(d.normal(args, other))
	if a == b {
		return
	}
	at := 0
	for at < min(len(a), len(b)) && a[at] == b[at] {
		at++
	}
	at = max(0, at-60)
	d.T.Fatalf("RESP%d\n%s\n%q differs:\nours:  %s\nRedis: %s", d.Proto, strings.Join(d.history(args), "\n"), args, a[at:], b[at:])
}

// history gives the last commands on the same keys.
func (d *Duel) history(args []string) []string {
	var out []string
	for i := len(d.log) - 1; i >= 0 && len(out) < 30; i-- {
		for _, a := range args[1:min(len(args), 8)] {
			if len(a) > 3 && strings.Contains(d.log[i], a) {
				out = append(out, d.log[i])
				break
			}
		}
	}
	slices.Reverse(out)
	return out
}

// has says whether a word is among the arguments, in any case.
func has(args []string, word string) bool {
	return slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, word) })
}

// rangesByName says whether a command reads a sorted set by the names of its
// members, and which. The name of the command is first, the set second, but
// for ZRANGESTORE's.
func rangesByName(args []string) (key string, ok bool) {
	name := strings.ToUpper(args[0])
	if !strings.Contains(name, "LEX") && !has(args, "BYLEX") {
		return "", false
	}
	source := 1
	if name == "ZRANGESTORE" {
		source = 2
	}
	if len(args) <= source {
		return "", false
	}
	return args[source], true
}

// oneScore says whether all members of a sorted set have the same score.
func (d *Duel) oneScore(key string) bool {
	var scores []string
	for i, r := range d.Ours.Do("ZRANGE", key, "0", "-1", "WITHSCORES").Elems {
		if len(r.Elems) == 2 { // a pair, in RESP3
			scores = append(scores, Show(r.Elems[1]))
		} else if i%2 == 1 {
			scores = append(scores, Show(r))
		}
	}
	for _, s := range scores {
		if s != scores[0] {
			return false
		}
	}
	return true
}

// pop lets ours choose and Redis remove the same.
func (d *Duel) pop(args []string) {
	mine := d.Ours.Do(args...)
	if mine.Kind == command.KindError || mine.IsNull() || (mine.Kind != command.KindBulk && len(mine.Elems) == 0) {
		d.compare(args, mine, d.Theirs.Do(args...))
		return
	}
	members := mine.Elems
	if mine.Kind == command.KindBulk {
		members = []command.Reply{mine}
	}
	rem := []string{"SREM", args[1]}
	for _, m := range members {
		rem = append(rem, string(m.Str))
	}
	d.compare(rem, command.Int(int64(len(members))), d.Theirs.Do(rem...))
}

// random compares how much is chosen, and looks for that in Redis.
func (d *Duel) random(args []string) {
	mine, other := d.Ours.Do(args...), d.Theirs.Do(args...)
	if len(mine.Elems) > 0 || mine.Kind == command.KindBulk {
		d.chosen(args, flat(mine))
		blank := func(r command.Reply) command.Reply {
			return command.Array(command.Int(int64(r.Kind)), command.Int(int64(len(r.Elems))))
		}
		mine, other = blank(mine), blank(other)
	}
	d.compare(args, mine, other)
}

// chosen fails the test unless Redis has all these names, with these values if they were asked for. Only a negative count lets one come twice.
func (d *Duel) chosen(args []string, all []command.Reply) {
	ask := map[string]string{"SRANDMEMBER": "SISMEMBER", "HRANDFIELD": "HGET", "ZRANDMEMBER": "ZSCORE", "RANDOMKEY": "EXISTS"}[strings.ToUpper(args[0])]
	seen := map[string]bool{}
	for one := range slices.Chunk(all, 1+len(args)/4) {
		name := string(one[0].Str)
		question := slices.Concat([]string{ask}, args[1:min(len(args), 2)], []string{name})
		there := d.Theirs.Do(question...)
		if there.IsNull() || there.Kind == command.KindInt && there.Int == 0 || seen[name] && !strings.HasPrefix(args[2], "-") {
			d.T.Fatalf("%s\n%q chooses %q, twice or although Redis has it not", strings.Join(d.history(args), "\n"), args, name)
		}
		if seen[name] = true; len(one) == 2 {
			d.compare(question, one[1], there)
		}
	}
}

// flat gives what is in a reply and in its arrays.
func flat(r command.Reply) (all []command.Reply) {
	if len(r.Elems) == 0 {
		return []command.Reply{r}
	}
	for _, e := range r.Elems {
		all = append(all, flat(e)...)
	}
	return all
}

// scan walks to the end on both.
func (d *Duel) scan(args []string) {
	at := 2 // of the cursor
	if strings.EqualFold(args[0], "SCAN") {
		at = 1
	}
	if len(args) <= at {
		d.compare(args, d.Ours.Do(args...), d.Theirs.Do(args...))
		return
	}
	if cursor := args[at]; cursor != "0" && strings.Trim(cursor, " +-0123456789") == "" {
		return // each has cursors of its own, and 7.0 takes more for one
	}
	all := func(do func(args ...string) command.Reply) command.Reply {
		out, q := command.Array(), slices.Clone(args)
		for range 10_000 {
			r := do(q...)
			if r.Kind == command.KindError {
				return r
			}
			out.Elems = append(out.Elems, r.Elems[1].Elems...)
			if q[at] = string(r.Elems[0].Str); q[at] == "0" {
				break
			}
		}
		size := 1
		if n := strings.ToUpper(args[0]); n == "HSCAN" && !has(args, "NOVALUES") || n == "ZSCAN" {
			size = 2
		}
		if strings.EqualFold(args[0], "ZSCAN") {
			sameDigits(out.Elems)
		}
		return distinct(Sorted(out, size), size)
	}
	d.compare(args, all(d.Ours.Do), all(d.Theirs.Do))
}

// distinct drops repetitions, which a walk in Redis may have.
func distinct(r command.Reply, size int) command.Reply {
	out := command.Array()
	last := ""
	for i := 0; i+size <= len(r.Elems); i += size {
		if s := Show(r.Elems[i]); s != last {
			out.Elems = append(out.Elems, r.Elems[i:i+size]...)
			last = s
		}
	}
	return out
}

// add lets ours choose the id.
func (d *Duel) add(args []string) {
	mine := d.Ours.Do(args...)
	theirs := append([]string{}, args...)
	for i, a := range theirs {
		if a == "*" && mine.Kind == command.KindBulk && i > 1 {
			theirs[i] = string(mine.Str)
			break
		}
	}
	d.compare(args, mine, d.Theirs.Do(theirs...))
}

// goesBelowDeleted says whether an XSETID names an id, as the last or the highest deleted one,
// that is below the highest one deleted from its stream.
func (d *Duel) goesBelowDeleted(args []string) bool {
	if len(args) < 3 {
		return false
	}
	info := d.Theirs.Do("XINFO", "STREAM", args[1]).Elems
	at := slices.IndexFunc(info, func(r command.Reply) bool { return string(r.Str) == "max-deleted-entry-id" })
	if at < 0 {
		return false
	}
	deleted, _ := idParts(string(info[at+1].Str))
	for i := 2; i < len(args); i++ {
		named := i == 2 || strings.EqualFold(args[i-1], "MAXDELETEDID")
		if id, ok := idParts(args[i]); named && ok && slices.Compare(id, deleted) < 0 {
			return true
		}
	}
	return false
}

// idParts gives milliseconds and sequence number of an entry's id, if it is one.
func idParts(id string) (parts []uint64, ok bool) {
	ms, seq, dashed := strings.Cut(id, "-")
	first, badFirst := strconv.ParseUint(ms, 10, 64)
	second, badSecond := strconv.ParseUint(seq, 10, 64)
	return []uint64{first, second}, badFirst == nil && (badSecond == nil || !dashed)
}

// Settle compares everything there is.
func (d *Duel) Settle() {
	if d.Verify != nil {
		if err := d.Verify(); err != nil {
			d.T.Fatalf("%s\n%v", strings.Join(d.log, "\n"), err)
		}
	}
	for _, db := range []string{"3", "0"} {
		d.selectDB(db)
		d.settleDB()
	}
}

func (d *Duel) selectDB(db string) {
	d.Ours.Select(db)
	d.Theirs.Select(db)
}

// search compares what a search of places answers, whose order is defined only
// if one is asked for.
func (d *Duel) search(args []string) {
	mine, other := d.Ours.Do(args...), d.Theirs.Do(args...)
	switch {
	case has(args, "ANY") && mine.Kind == command.KindArray && other.Kind == command.KindArray:
		mine, other = command.Int(int64(len(mine.Elems))), command.Int(int64(len(other.Elems)))
	case !has(args, "COUNT") && !has(args, "ASC") && !has(args, "DESC"):
		byShow := func(r command.Reply) command.Reply {
			slices.SortFunc(r.Elems, func(a, b command.Reply) int { return strings.Compare(Show(a), Show(b)) })
			return r
		}
		mine, other = byShow(mine), byShow(other)
	}
	d.compare(args, mine, other)
}

// restore takes the payload for the name of a key, and gives each server what the other has dumped of that.
func (d *Duel) restore(args []string) {
	ours, theirs := slices.Clone(args), slices.Clone(args)
	if len(args) > 3 {
		mine, other := d.Ours.Do("DUMP", args[3]), d.Theirs.Do("DUMP", args[3])
		if mine.Kind != command.KindBulk || other.Kind != command.KindBulk {
			d.compare([]string{"DUMP", args[3]}, mine, other)
			return
		}
		if d.Theirs.Valkey() && d.Ours.Do("TYPE", args[3]).Text() == "hash" {
			mine = other // it does not read fields that expire as Redis writes them
		}
		ours[3], theirs[3] = string(other.Str), string(mine.Str)
		d.log = append(d.log, fmt.Sprintf("%q", ours))
	}
	d.compare(ours, d.Ours.Do(ours...), d.Theirs.Do(theirs...))
}

// sort compares what SORT answers, as far as its order is defined.
func (d *Duel) sort(args []string) {
	if has(args, "ALPHA") {
		d.sortedTexts(args)
	}
	set := len(args) > 1 && d.Ours.Do("TYPE", args[1]).Text() == "set"
	if (has(args, "ALPHA") && has(args, "BY")) || (has(args, "ALPHA") && !has(args, "STORE")) || (has(args, "BY") && set && !has(args, "STORE")) {
		if has(args, "LIMIT") || has(args, "STORE") {
			return // equal texts, text after zero bytes and sets are in any order
		}
		mine, other := d.Ours.Do(args...), d.Theirs.Do(args...)
		d.compare(args, Sorted(mine, 1), Sorted(other, 1))
		return
	}
	d.compare(args, d.Ours.Do(args...), d.Theirs.Do(args...))
}

// sortedTexts asks for the texts that a SORT goes by instead of its elements: their order is defined, up to a zero byte.
func (d *Duel) sortedTexts(args []string) {
	probe, by := slices.Clone(args[:2]), "#"
	for rest := args[2:]; len(rest) > 0; rest = rest[1:] {
		switch option := strings.ToUpper(rest[0]); {
		case len(rest) == 1 || option != "BY" && option != "GET" && option != "STORE":
			probe = append(probe, rest[0])
			continue
		case option == "BY" && !strings.Contains(rest[1], "*"):
			return // it does not sort
		case option == "BY":
			probe, by = append(probe, rest[:2]...), rest[1]
		}
		rest = rest[1:]
	}
	probe = slices.Insert(probe, 2, "GET", by)
	texts := func(side Side) command.Reply {
		r := side.Do(probe...)
		for i := range r.Elems {
			r.Elems[i].Str, _, _ = bytes.Cut(r.Elems[i].Str, []byte{0})
		}
		return r
	}
	d.compare(probe, texts(d.Ours), texts(d.Theirs))
}

func (d *Duel) settleDB() {
	keys := d.Ours.Do("KEYS", "*")
	d.compare([]string{"KEYS", "*"}, keys, d.Theirs.Do("KEYS", "*"))
	for _, k := range keys.Elems {
		key := string(k.Str)
		d.Run([]string{"PEXPIRETIME", key})
		switch d.Ours.Do("TYPE", key).Text() {
		case "string":
			d.Run([]string{"GET", key})
		case "hash":
			d.Run([]string{"HGETALL", key})
			times := []string{"HPEXPIRETIME", key, "FIELDS", ""}
			for i, f := range d.Ours.Do("HKEYS", key).Elems {
				times = append(times, string(f.Str))
				times[3] = strconv.Itoa(i + 1)
			}
			d.Run(times)
		case "set":
			d.Run([]string{"SMEMBERS", key})
		case "zset":
			d.Run([]string{"ZRANGE", key, "0", "-1", "WITHSCORES"})
		case "list":
			d.Run([]string{"LRANGE", key, "0", "-1"})
		case "stream":
			d.Run([]string{"XINFO", "STREAM", key, "FULL", "COUNT", "0"})
		}
	}
}
