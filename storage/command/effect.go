package command

import "github.com/parlorchat/parlor/storage/keyspace"

// Effect is what one command of the log did to keys.
type Effect struct {
	Args    Args
	Changes []keyspace.Change // in order; at least one
	// Request is the number of the request, as in its Result, if this node
	// took it since it started. Else it is 0.
	Request uint64
}

// Size is roughly how many bytes it keeps in memory.
func (e *Effect) Size() int {
	const effectBytes, argBytes, changeBytes = 64, 32, 48
	n := effectBytes
	for _, arg := range e.Args {
		n += argBytes + len(arg)
	}
	for i := range e.Changes {
		n += changeBytes + len(e.Changes[i].Key)
	}
	return n
}
