package resp

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/parlorchat/parlor/storage/redis/redistest"
	"github.com/parlorchat/parlor/testdata/long"
)

// TestDifferentialOverSockets runs random commands on a group of one and on a
// real server: one by one, in pipelines and in transactions, in both versions of
// the protocol, while keys and fields expire. PARLOR_DIFFERENTIAL sets how many
// commands.
func TestDifferentialOverSockets(t *testing.T) {
	t.Parallel()
	redistest.Each(t, differential)
}

func differential(t *testing.T, real *redistest.Conn) {
	total, seed := redistest.Game(t, long.Rounds(6000))
	srv := startServer(t, Config{}, startNode(t))
	mine := redistest.Dial(t, srv.Addr().Network(), srv.Addr().String())
	others := [2]*redistest.Conn{mine.Again(), real.Again()}

	play := real.Templates()
	m := real.Maker(rand.New(rand.NewPCG(seed, 1)))
	for round := 0; total > 0; round++ {
		d := &redistest.Duel{T: t, Ours: mine, Theirs: real, Proto: 2 + round%2}
		for _, c := range []*redistest.Conn{mine, real, others[0], others[1]} {
			c.Do("HELLO", strconv.Itoa(d.Proto))
		}
		mine.Do("FLUSHALL")
		real.Do("FLUSHALL")
		some := m.Some(play)
		for _, args := range m.Stock(some) {
			d.Run(args)
		}
		for left := min(total, 1000); left > 0; {
			n := 1 + m.R.IntN(40)
			switch m.R.IntN(8) {
			case 0, 1, 2:
				d.Transaction(m, some, min(n, 12), others)
			case 3:
				n = 1
				d.Run(m.Garbled(some))
			case 4:
				if n = 1; m.R.IntN(5) == 0 {
					d.Expire(m)
				}
			default:
				d.Pipeline(m, some, n)
			}
			left -= n
			total -= n
		}
		d.Settle()
	}
}
