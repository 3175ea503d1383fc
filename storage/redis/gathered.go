package redis

import (
	"github.com/parlorchat/parlor/storage/command"
	"github.com/parlorchat/parlor/storage/keyspace"
)

const (
	// gatheredCost is what an element counts for besides its bytes.
	gatheredCost = 16
	// mostGathered is how many elements a read gathers: however short, they take about as much memory as the longest
	// reply. Those of a write count for the budget of its entry.
	mostGathered = 1 << 21
)

// gathered counts what is gathered for a reply before that is made.
type gathered struct {
	bytes, elements int
	tooMuch         bool
}

// add counts an element of so many bytes, and says whether there may be more.
func (g *gathered) add(c *command.Call, bytes int) (more bool) {
	g.bytes, g.elements = g.bytes+bytes+gatheredCost, g.elements+1
	g.tooMuch = g.tooMuch || g.bytes > keyspace.MaxReply || g.elements > mostGathered && !c.MayChange()
	return !g.tooMuch
}

// check gives err, or that it is too much.
func (g *gathered) check(err error) error {
	if err == nil && g.tooMuch {
		return command.ErrReplyTooLarge
	}
	return err
}
