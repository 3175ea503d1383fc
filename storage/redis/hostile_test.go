package redis_test

import (
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/storage"
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// A command that panics does so on every node, and again after each start. So
// whatever a client sends is answered, and leaves rows that agree.

// hostile is a client who sends the numbers at which arithmetic overflows, the
// longest names, and payloads that are nearly right.
type hostile struct {
	*ours
	*redistest.Maker
	t       *testing.T
	lengths map[string]int // that some names are brought to
	told    io.Writer      // gets a line for each command
}

func newHostile(t *testing.T, seed uint64) hostile {
	o := newOurs()
	h := hostile{o, &redistest.Maker{R: rand.New(rand.NewPCG(seed, 2)), Base: o.state.Now / 1000}, t, map[string]int{}, io.Discard}
	if seed%4 == 0 {
		for _, name := range []string{"string0", "hash0", "set0", "zset0", "list0", "stream0", "far0", "group0", "consumer0"} {
			h.lengths[name] = keyspace.MaxKey
		}
		h.lengths["m1"], h.lengths["m2"] = 2*keyspace.MaxKey, 2*keyspace.MaxKey+1
		h.lengths["set1"], h.lengths["group1"], h.lengths["consumer1"] = keyspace.MaxKey+1, storage.MaxKey, storage.MaxKey
	}
	return h
}

// do sends a command, with some names as long as they may be, or longer.
func (h hostile) do(args ...string) command.Reply {
	for i, name := range args {
		if n := h.lengths[name]; n > 0 {
			args[i] += strings.Repeat("\xff", n-len(name))
		}
	}
	reply := h.ours.do(args...)
	if h.told != io.Discard { // in ASCII: what else is printable depends on the version of Go
		fmt.Fprintf(h.told, "%+.40q: %+.80q, sum of the reply %x, state %s\n", args, reply.Str, crc32.ChecksumIEEE(fmt.Appendf(nil, "%x", reply)), h.state.Hash)
	}
	return reply
}

// play sends n commands while time passes.
func (h hostile) play(templates []string, n int) {
	for range n {
		h.state.Now += int64(h.R.IntN(3))
		switch args := h.Garbled(templates); {
		case strings.HasPrefix(strings.ToUpper(args[0]), "FLUSH"): // or there would never be much
		case h.R.IntN(8) == 0:
			h.tamper(h.Pick("stream0", "stream1", "pf0", "hash0", "zset0", "list0", "set0"))
		case h.R.IntN(2) == 0:
			h.do(h.AtEdges(args)...)
		default:
			h.do(args...)
		}
	}
}

// tamper restores a key with something else in the place of one byte of its payload.
func (h hostile) tamper(key string) {
	payload := string(h.do("DUMP", key).Str)
	if payload == "" {
		return
	}
	payload = payload[:len(payload)-10]
	at := h.R.IntN(len(payload))
	other := h.Pick("\x00", "\x01", "\x7f", "\x80", "\xff", string([]byte{byte(h.R.IntN(256))}),
		"\x81\x7f\xff\xff\xff\xff\xff\xff\xff", "\x81\xff\xff\xff\xff\xff\xff\xff\xff") // lengths
	h.do("RESTORE", key, "0", sealed(payload[:at]+other+payload[at+1:]), "REPLACE")
}

// check fails unless the rows agree and each key can be brought elsewhere.
func (h hostile) check() {
	if err := h.state.Verify(); err != nil {
		h.t.Fatal(err)
	}
	for _, key := range h.do("KEYS", "*").Elems {
		payload := string(h.do("DUMP", string(key.Str)).Str)
		if got := show(h.do("RESTORE", "copy", "0", payload, "REPLACE")); got != "+OK" {
			h.t.Fatalf("the payload of %q, %.200q: %s", key.Str, payload, got)
		}
	}
}

// PARLOR_DIFFERENTIAL sets how many commands. PARLOR_TRANSCRIPT names a file for what comes of each, which must be
// the same on every processor: see make portable.
func TestAHostileClientBreaksNothing(t *testing.T) {
	t.Parallel()
	total, seed := redistest.Game(t, long.Rounds(20_000))
	told := redistest.Transcript(t)
	for ; total > 0; seed++ {
		h := newHostile(t, seed)
		h.told = told
		some := h.Some(redistest.Templates)
		if h.R.IntN(6) == 0 { // each check copies all keys
			for _, args := range h.Stock(some) {
				h.do(args...)
			}
		}
		for range 20 {
			h.play(some, 100)
			h.check()
			total -= 100
		}
	}
}

// FuzzCommands gives any bytes to every command, among keys of all types.
func FuzzCommands(f *testing.F) {
	for i, template := range redistest.Templates {
		m := &redistest.Maker{R: rand.New(rand.NewPCG(uint64(i), 3)), Careful: true}
		f.Add(uint64(i), strings.Join(m.Command(template), "\n"))
	}
	f.Fuzz(func(t *testing.T, seed uint64, text string) {
		h := newHostile(t, seed)
		h.play(redistest.Templates, long.Rounds(100))
		h.do(strings.Split(text, "\n")...)
		h.check()
	})
}
