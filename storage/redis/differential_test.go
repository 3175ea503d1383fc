package redis_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/redis"
	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// side is ours at the time of the wall, as a client reads it.
type side struct {
	*ours
	proto int
}

func (s *side) Do(args ...string) command.Reply {
	s.state.Now = time.Now().UnixMilli()
	return redistest.Wire(s.do(args...), s.proto)
}

func (s *side) Unwaiting(args ...string) command.Reply { return s.Do(args...) }

func (s *side) Select(db string) { s.db = db[0] - '0' }

// TestDifferential runs random commands here and on a real server
// and compares each reply. PARLOR_DIFFERENTIAL sets how many.
func TestDifferential(t *testing.T) {
	t.Parallel()
	redistest.Each(t, differential)
}

func differential(t *testing.T, server *redistest.Conn) {
	total, seed := redistest.Game(t, long.Rounds(10_000))
	play := server.Templates()
	m := server.Maker(rand.New(rand.NewPCG(seed, 0)))
	for round := 0; total > 0; round++ {
		o := newOurs()
		d := &redistest.Duel{T: t, Ours: &side{o, 2 + round%2}, Theirs: server, Proto: 2 + round%2, Verify: o.state.Verify}
		server.Do("HELLO", strconv.Itoa(d.Proto))
		server.Do("FLUSHALL")
		some := m.Some(play)
		for _, args := range m.Stock(some) {
			d.Run(args)
		}
		for range min(total, 1000) {
			d.Run(m.Garbled(some))
			if m.R.IntN(1000) == 0 {
				d.Expire(m)
			}
		}
		d.Settle()
		total -= 1000
	}
}

// What no template makes is compared with nothing, however many commands are played.
func TestEveryOptionIsPlayed(t *testing.T) {
	played := map[string]bool{}
	for _, left := range []string{
		"OBJECT ENCODING|IDLETIME|REFCOUNT|HELP", "XGROUP HELP", "XINFO HELP", // are meant to differ
		"XADD ~|LIMIT", "XTRIM ~", "GEORADIUS STOREDIST", "GEORADIUSBYMEMBER STOREDIST", "GEOSEARCHSTORE STOREDIST|ANY", // likewise what they leave
		"EXPIRE GT", "PEXPIRE GT", "HPEXPIRE GT", // of two equal times the second is later, or in the same millisecond
	} {
		name, options, _ := strings.Cut(left, " ")
		for option := range strings.SplitSeq(options, "|") {
			played[name+" "+option] = true
		}
	}
	m := &redistest.Maker{R: rand.New(rand.NewPCG(1, 2)), Careful: true}
	for _, template := range slices.Repeat(redistest.Templates, 100) {
		words := m.Command(template)
		for _, word := range words {
			played[strings.ToUpper(words[0]+" "+word)] = true
		}
	}
	var check func(name string, args []command.Arg)
	check = func(name string, args []command.Arg) {
		for _, arg := range args {
			if arg.Token != "" && !played[name+" "+arg.Token] {
				t.Errorf("no template has %s … %s", name, arg.Token)
			}
			check(name, arg.Args)
		}
	}
	for _, spec := range redis.Commands() {
		check(spec.Name, append([]command.Arg{{Token: spec.Name}}, spec.Args...))
	}
}
