package redis_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/parlorchat/parlor/testdata/long"
)

// One command may name a long string again and again: there need not be memory for all of
// them at once.
func TestBitopTakesOneStringAfterTheOther(t *testing.T) {
	long.Test(t)
	o := newOurs()
	o.do("SETBIT", "k", "64000000", "1") // 8 MB
	o.do("SETBIT", "short", "3", "1")
	args := []string{"BITOP", "XOR", "to", "short"}
	for range 61 {
		args = append(args, "k")
	}
	held := func() int64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return int64(m.HeapSys - m.HeapReleased)
	}
	debug.FreeOSMemory() // what earlier tests have left would have room for all of them
	before := held()
	if got := o.do(args...); got.Int != 8_000_001 {
		t.Fatalf("BITOP answers %s", show(got))
	}
	if grown := (held() - before) >> 20; grown > 250 {
		t.Errorf("the heap has grown by %d MB", grown)
	}
	play(t, o, `
		BITCOUNT to => 2
		BITOP AND to k short => 8000001
		BITCOUNT to => 0
		BITOP OR to short k short => 8000001
		BITCOUNT to => 2
	`)
}

// A long string is counted and searched piece by piece.
func TestBitsAreFoundAndCountedAcrossPieces(t *testing.T) {
	const piece, size = 64 << 10 * 8, 3*64<<10*8 + 40
	r := rand.New(rand.NewPCG(3, 3))
	near := func() int { return min(max(r.IntN(4)*piece+r.IntN(160)-80, 0), size-1) }
	for bit, others := range []string{"\xff", "\x00"} {
		o := newOurs()
		o.do("SET", "k", strings.Repeat(others, size/8))
		var places []int
		for range 8 {
			places = append(places, near())
			o.do("SETBIT", "k", strconv.Itoa(places[len(places)-1]), strconv.Itoa(bit))
		}
		slices.Sort(places)
		places = slices.Compact(places)
		for range 300 {
			from, to := near(), near()
			from, to = min(from, to), max(from, to)
			within := slices.DeleteFunc(slices.Clone(places), func(at int) bool { return at < from || at > to })
			first, ones := append(within, -1)[0], len(within)
			if bit == 0 {
				ones = to - from + 1 - ones
			}
			play(t, o, fmt.Sprintf("BITPOS k %d %d %d BIT => %d\nBITCOUNT k %d %d BIT => %d", bit, from, to, first, from, to, ones))
		}
	}
}
